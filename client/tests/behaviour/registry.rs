//! Registrations whose writes have unknown outcomes or are cancelled, and the removal of their keys.

use std::sync::atomic::{AtomicUsize, Ordering};

use keystead_client::{Endpoint, Kind, Loss, RegistrationState};
use keystead_proto::etcdserverpb::compare::TargetUnion;
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{
    LeaseGrantResponse, LeaseRevokeResponse, PutRequest, PutResponse, ResponseHeader, ResponseOp,
    TxnRequest, TxnResponse,
};
use tokio::time::timeout;

use crate::member::{Member, Reply, say};
use crate::watch_server::LIMIT;

const LEASE: i64 = 0x2a;
const KEY: &[u8] = b"services/api/10.0.0.1:80";

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision,
        ..Default::default()
    })
}

/// Grants a lease with a long TTL and confirms removals. `put` answers writes by their number from 0.
async fn member(put: impl Fn(usize) -> Reply + Send + Sync + 'static) -> Member {
    let puts = AtomicUsize::new(0);
    Member::start(move |call| match call.method.as_str() {
        "LeaseGrant" => say(&LeaseGrantResponse {
            header: header(1),
            id: LEASE,
            ttl: 600,
            error: String::new(),
        }),
        "LeaseRevoke" => say(&LeaseRevokeResponse { header: header(1) }),
        "Put" => put(puts.fetch_add(1, Ordering::Relaxed)),
        "Txn" => say(&TxnResponse {
            header: header(9),
            succeeded: true,
            responses: vec![ResponseOp {
                response: Some(Response::ResponseDeleteRange(Default::default())),
            }],
        }),
        _ => Reply::Silence,
    })
    .await
}

fn done() -> Reply {
    say(&PutResponse {
        header: header(7),
        prev_kv: None,
    })
}

/// Waits for the removal of the key, and returns its condition.
async fn removal(member: &Member) -> Option<TargetUnion> {
    let calls = member.asked("Txn", 1).await;
    let txn: TxnRequest = calls[0].read();
    let [compare] = &txn.compare[..] else {
        panic!("{txn:?}");
    };
    let [op] = &txn.success[..] else {
        panic!("{txn:?}");
    };
    assert_eq!(compare.key, KEY);
    assert!(matches!(&op.request, Some(Request::RequestDeleteRange(delete)) if delete.key == KEY));
    compare.target_union.clone()
}

fn endpoint() -> Endpoint {
    Endpoint::new("10.0.0.1:80")
}

#[tokio::test]
async fn withdrawing_removes_the_key_only_if_it_has_not_changed() {
    let member = member(|_| done()).await;
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    let registration = registered.expect("registered");
    let state = RegistrationState::Registered {
        revision: 7,
        after: None,
    };
    assert_eq!(registration.state(), state);
    let put: PutRequest = member.calls("Put")[0].read();
    assert_eq!((&put.key[..], put.lease), (KEY, LEASE));
    registration.withdraw().await.expect("withdrawn");
    assert_eq!(removal(&member).await, Some(TargetUnion::ModRevision(7)));
}

#[tokio::test]
async fn a_registration_with_an_unknown_outcome_is_repeated_and_removed_by_lease() {
    let member = member(|count| match count {
        0 => Reply::Fail(14, "etcdserver: leader changed"),
        _ => done(),
    })
    .await;
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    drop(registered.expect("registered"));
    assert_eq!(member.calls("Put").len(), 2);
    // The first write may still be applied, at an unknown revision.
    assert_eq!(removal(&member).await, Some(TargetUnion::Lease(LEASE)));
}

#[tokio::test]
async fn a_registration_dropped_before_its_response_removes_its_key() {
    let member = member(|_| Reply::Silence).await;
    let client = member.client();
    tokio::select! {
        _ = client.register("services/api", endpoint()) => panic!("the server does not answer"),
        _ = member.asked("Put", 1) => {}
    }
    assert_eq!(removal(&member).await, Some(TargetUnion::Lease(LEASE)));
}

#[tokio::test]
async fn a_registration_is_not_repeated_after_the_client_has_ended_its_sessions() {
    let member = member(|_| done()).await;
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    let registration = registered.expect("registered");
    client.end_sessions().await.expect("they end");
    let mut state = registration.state();
    let over = async {
        loop {
            match registration.changed(state).await {
                Ok(changed) => state = changed,
                Err(error) => return error,
            }
        }
    };
    let over = timeout(LIMIT, over).await.expect("it comes to an end");
    assert_eq!(
        (over.kind, state),
        (Kind::Closed, RegistrationState::Lost(Loss::Revoked))
    );
    assert_eq!(member.calls("Put").len(), 1);
}

#[tokio::test]
async fn a_refused_registration_fails_without_a_retry() {
    let member = member(|_| Reply::Fail(7, "etcdserver: permission denied")).await;
    let client = member.client();
    let refused = client.register("services/api", endpoint()).await;
    let error = refused.err().expect("it is refused");
    assert_eq!(error.kind, Kind::PermissionDenied);
    assert_eq!(
        (member.calls("Put").len(), member.calls("Txn").len()),
        (1, 0)
    );
}

#[tokio::test]
async fn the_lease_of_a_lost_session_is_revoked_only_after_the_key_has_a_new_one() {
    const FAILED_PUTS: usize = 3;
    let (grants, puts) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let (revoked, mut puts_before_revoke) = tokio::sync::mpsc::unbounded_channel();
    // Keepalives get no answer, so the client gives up the first lease while the server still has it.
    let member = Member::start(move |call| match call.method.as_str() {
        "LeaseGrant" => {
            let earlier = grants.fetch_add(1, Ordering::Relaxed);
            say(&LeaseGrantResponse {
                header: header(1),
                id: LEASE + earlier as i64,
                ttl: if earlier == 0 { 3 } else { 600 },
                error: String::new(),
            })
        }
        "Put" if call.read::<PutRequest>().lease == LEASE => done(),
        "Put" if puts.fetch_add(1, Ordering::Relaxed) < FAILED_PUTS => {
            Reply::Fail(14, "etcdserver: leader changed")
        }
        "Put" => done(),
        "LeaseRevoke" => {
            revoked.send(puts.load(Ordering::Relaxed)).ok();
            say(&LeaseRevokeResponse { header: header(1) })
        }
        _ => Reply::Silence,
    })
    .await;
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    let _registration = registered.expect("registered");
    let puts = timeout(LIMIT, puts_before_revoke.recv()).await;
    assert_eq!(puts.expect("in time"), Some(FAILED_PUTS + 1));
}
