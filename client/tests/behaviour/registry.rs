//! Registrations whose writes have unknown outcomes or are cancelled, and the removal of their
//! keys.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use keystead_client::serde_json::{Value, json};
use keystead_client::{Check, Endpoint, KeyValue, Kind, Loss, Register, RegistrationState};
use keystead_proto::etcdserverpb::compare::TargetUnion;
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{
    LeaseGrantResponse, LeaseRevokeResponse, RangeResponse, RequestOp, ResponseHeader, ResponseOp,
    TxnRequest, TxnResponse,
};
use tokio::time::timeout;

use crate::member::{Member, Reply, eventually, say};
use crate::watch_server::LIMIT;

const LEASE: i64 = 0x2a;
const KEY: &str = "services/api/10.0.0.1:80";
const UNKNOWN_OUTCOME: Reply = Reply::Fail(14, "etcdserver: leader changed");

/// Runs transactions that compare mod revisions of single keys.
#[derive(Clone, Default)]
struct Store(Arc<Mutex<BTreeMap<Bytes, KeyValue>>>, Arc<AtomicUsize>);

impl Store {
    fn run(&self, txn: TxnRequest) -> Reply {
        let mut kvs = self.kvs();
        let revision = self.1.fetch_add(1, Ordering::Relaxed) as i64 + 7;
        let succeeded = txn.compare.iter().all(|compare| {
            let stored = kvs.get(&compare.key).map_or(0, |kv| kv.mod_revision);
            compare.target_union == Some(TargetUnion::ModRevision(stored))
        });
        let run = |op: RequestOp| match op.request {
            Some(Request::RequestRange(range)) => Response::ResponseRange(RangeResponse {
                kvs: kvs.get(&range.key).cloned().into_iter().collect(),
                ..Default::default()
            }),
            Some(Request::RequestPut(put)) => {
                let kv = KeyValue {
                    key: put.key.clone(),
                    value: put.value,
                    lease: put.lease,
                    mod_revision: revision,
                    ..Default::default()
                };
                kvs.insert(put.key, kv);
                Response::ResponsePut(Default::default())
            }
            Some(Request::RequestDeleteRange(delete)) => {
                kvs.remove(&delete.key);
                Response::ResponseDeleteRange(Default::default())
            }
            other => panic!("{other:?}"),
        };
        let ops = if succeeded { txn.success } else { txn.failure };
        let responses = ops
            .into_iter()
            .map(run)
            .map(|it| ResponseOp { response: Some(it) });
        say(&TxnResponse {
            header: header(revision),
            succeeded,
            responses: responses.collect(),
        })
    }

    fn kvs(&self) -> MutexGuard<'_, BTreeMap<Bytes, KeyValue>> {
        self.0.lock().expect("no thread panicked")
    }

    /// The keys with their leases.
    fn leases(&self) -> Vec<(Bytes, i64)> {
        self.kvs()
            .values()
            .map(|kv| (kv.key.clone(), kv.lease))
            .collect()
    }

    async fn becomes_empty(&self) {
        eventually("no keys", async || self.kvs().is_empty().then_some(())).await;
    }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision,
        ..Default::default()
    })
}

/// Grants a lease with a long TTL. `first` responds to the first transaction, and the store all
/// others.
async fn member(
    first: impl Fn(&Store, TxnRequest) -> Reply + Send + Sync + 'static,
) -> (Member, Store) {
    let (store, txns) = (Store::default(), AtomicUsize::new(0));
    let served = store.clone();
    let member = Member::start(move |call| match call.method.as_str() {
        "LeaseGrant" => say(&LeaseGrantResponse {
            header: header(1),
            id: LEASE,
            ttl: 600,
            error: String::new(),
        }),
        "LeaseRevoke" => say(&LeaseRevokeResponse { header: header(1) }),
        "Txn" if txns.fetch_add(1, Ordering::Relaxed) == 0 => first(&served, call.read()),
        "Txn" => served.run(call.read()),
        _ => Reply::Silence,
    });
    (member.await, store)
}

fn endpoint() -> Endpoint {
    Endpoint::new("10.0.0.1:80")
}

#[tokio::test]
async fn registering_and_withdrawing_take_one_transaction_each() {
    let (member, store) = member(Store::run).await;
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    let registration = registered.expect("registered");
    let state = RegistrationState::Registered {
        revision: 7,
        after: None,
    };
    assert_eq!(registration.state(), state);
    assert_eq!(store.leases(), [(KEY.into(), LEASE)]);
    registration.withdraw().await.expect("withdrawn");
    assert_eq!((store.leases(), member.calls("Txn").len()), (vec![], 2));
    assert_eq!(registration.state(), RegistrationState::Withdrawn);

    let again = registration.withdraw().await.expect_err("nothing is left");
    assert_eq!(
        (again.kind, &*again.message),
        (Kind::Closed, "the endpoint was already withdrawn")
    );
    let end = registration.changed(RegistrationState::Withdrawn).await;
    assert_eq!(
        end.expect_err("it is final").message,
        "the registration was withdrawn"
    );
}

#[tokio::test]
async fn an_endpoint_in_maintenance_is_never_offered() {
    let (member, store) = member(Store::run).await;
    let mark = json!({"Op": "maintenance", "Host": "10.0.0.1", "Reason": "kernel", "Since": 7});
    let mark = KeyValue {
        key: "services/#maintenance/10.0.0.1".into(),
        value: mark.to_string().into(),
        mod_revision: 2,
        ..Default::default()
    };
    store.kvs().insert(mark.key.clone(), mark);
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    let registration = registered.expect("registered");
    assert!(!store.kvs().contains_key(KEY.as_bytes()));
    let failure = registration.failure().expect("it is out of rotation");
    assert_eq!(
        (failure.maintenance, &*failure.reason),
        (true, "in maintenance: kernel")
    );
}

#[tokio::test]
async fn withdrawing_spares_a_key_that_was_replaced_unnoticed() {
    let (member, store) = member(Store::run).await;
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    let registration = registered.expect("registered");
    for kv in store.kvs().values_mut() {
        (kv.lease, kv.mod_revision) = (1, 8);
    }
    registration.withdraw().await.expect("withdrawn");
    assert_eq!(store.leases(), [(KEY.into(), 1)]);
}

#[tokio::test]
async fn a_write_with_an_unknown_outcome_is_repeated_and_leaves_one_key() {
    for applied in [false, true] {
        let (member, store) = member(move |store, txn| {
            if applied {
                store.run(txn);
            }
            UNKNOWN_OUTCOME
        })
        .await;
        let client = member.client();
        let registered = client.register("services/api", endpoint()).await;
        let registration = registered.expect("registered");
        assert_eq!(store.leases(), [(KEY.into(), LEASE)]);
        drop(registration);
        store.becomes_empty().await;
    }
}

#[tokio::test]
async fn a_key_that_is_written_after_its_withdrawal_is_removed_too() {
    let (member, store) = member(|_, _| UNKNOWN_OUTCOME).await;
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    registered
        .expect("registered")
        .withdraw()
        .await
        .expect("withdrawn");
    store.run(member.calls("Txn")[0].read());
    assert_eq!(store.leases(), [(KEY.into(), LEASE)]);
    store.becomes_empty().await;
}

#[tokio::test]
async fn a_registration_dropped_before_its_response_removes_its_key() {
    let (member, store) = member(|store, txn| {
        store.run(txn);
        Reply::Silence
    })
    .await;
    let client = member.client();
    tokio::select! {
        _ = client.register("services/api", endpoint()) => panic!("the server does not answer"),
        () = eventually("the key", async || (!store.kvs().is_empty()).then_some(())) => {}
    }
    store.becomes_empty().await;
}

#[tokio::test]
async fn a_withdrawal_does_not_overtake_an_unanswered_write_by_only_reading() {
    let (member, _) = member(|_, _| Reply::Silence).await;
    let client = member.client();
    let txn = async |number: usize| {
        let sent = async || Some(member.calls("Txn").get(number)?.read::<TxnRequest>());
        eventually("a transaction", sent).await
    };
    tokio::select! {
        _ = client.register("services/api", endpoint()) => panic!("the server does not answer"),
        _ = txn(0) => {}
    }
    let first_op = txn(1).await.success.remove(0).request;
    assert!(
        matches!(&first_op, Some(Request::RequestDeleteRange(delete)) if delete.key == KEY),
        "{first_op:?}"
    );
}

#[tokio::test]
async fn a_registration_is_not_repeated_after_the_client_has_ended_its_sessions() {
    let (member, _) = member(Store::run).await;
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
    assert_eq!(member.calls("Txn").len(), 1);
}

#[tokio::test]
async fn a_refused_registration_fails_without_a_retry() {
    let (member, _) = member(|_, _| Reply::Fail(3, "etcdserver: request is too large")).await;
    let client = member.client();
    let refused = client.register("services/api", endpoint()).await;
    assert_eq!(refused.expect_err("it is refused").kind, Kind::TooLarge);
    assert_eq!(member.calls("Txn").len(), 1);
}

#[tokio::test]
async fn an_unusable_endpoint_or_check_is_refused_before_any_request() {
    let (member, _) = member(Store::run).await;
    let client = member.client();
    let deep = Endpoint {
        metadata: (0..200).fold(Value::Null, |inner, _| json!([inner])),
        ..endpoint()
    };
    let check = Check::new(|| async { Ok(()) });
    let interval = Duration::ZERO;
    for (endpoint, check, message) in [
        (
            Endpoint::new(""),
            check.clone(),
            "an endpoint's address must not be empty",
        ),
        (
            Endpoint::new("postgres://app:secret@db/shop"),
            check.clone(),
            "an endpoint's address must not contain a password, because every reader of the registry gets it; \
             store it under a key that only the callers may read",
        ),
        (
            deep,
            check.clone(),
            "an endpoint's metadata is nested too deeply",
        ),
        (
            endpoint(),
            Check { interval, ..check },
            "a check's interval must be greater than 0",
        ),
    ] {
        let refused = client
            .register_checked(Register::new("services/api", endpoint), check)
            .await;
        let error = refused.expect_err("it is refused");
        assert_eq!(
            (error.kind, &*error.message),
            (Kind::InvalidArgument, message)
        );
    }
    assert!(member.calls("LeaseGrant").is_empty());
}

#[tokio::test]
async fn the_lease_of_a_lost_session_is_revoked_only_after_the_key_has_a_new_one() {
    const FAILED_TXNS: usize = 3;
    let (store, grants, later_txns) = (Store::default(), AtomicUsize::new(0), AtomicUsize::new(0));
    let (revoked, mut keys_at_revoke) = tokio::sync::mpsc::unbounded_channel();
    // Keepalives get no response, so the client gives up the first lease while the server still has
    // it.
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
        "Txn"
            if grants.load(Ordering::Relaxed) > 1
                && later_txns.fetch_add(1, Ordering::Relaxed) < FAILED_TXNS =>
        {
            UNKNOWN_OUTCOME
        }
        "Txn" => store.run(call.read()),
        "LeaseRevoke" => {
            revoked.send(store.leases()).ok();
            say(&LeaseRevokeResponse { header: header(1) })
        }
        _ => Reply::Silence,
    })
    .await;
    let client = member.client();
    let registered = client.register("services/api", endpoint()).await;
    let _registration = registered.expect("registered");
    let keys = timeout(LIMIT, keys_at_revoke.recv()).await;
    assert_eq!(keys.expect("in time"), Some(vec![(KEY.into(), LEASE + 1)]));
}
