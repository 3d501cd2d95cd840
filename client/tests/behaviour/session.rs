//! Sessions whose renewals get a response late, wrongly or not at all.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use keystead_client::{Client, Kind, Loss, SessionState};
use keystead_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseRevokeRequest, LeaseRevokeResponse, MemberListResponse, ResponseHeader,
};

use crate::grpc::framed;
use crate::member::{Call, Member, Reply, eventually, say};
use crate::time_limit::with_enough_time;

const CLUSTER: ResponseHeader = ResponseHeader {
    cluster_id: 1,
    member_id: 2,
    revision: 3,
    raft_term: 4,
};

/// Grants and revokes leases. `keepalive` responds to renewals.
async fn member(keepalive: impl Fn(&Call) -> Reply + Send + Sync + 'static) -> Member {
    let next = AtomicI64::new(100);
    Member::start(move |call| match call.method.as_str() {
        "LeaseGrant" => say(&LeaseGrantResponse {
            header: Some(CLUSTER),
            id: next.fetch_add(1, Ordering::Relaxed),
            ttl: call.read::<LeaseGrantRequest>().ttl,
            error: String::new(),
        }),
        "LeaseRevoke" => say(&LeaseRevokeResponse {
            header: Some(CLUSTER),
        }),
        "LeaseKeepAlive" => keepalive(call),
        // The header tells the client that this is not etcd's gRPC proxy.
        "MemberList" => say(&MemberListResponse {
            header: Some(CLUSTER),
            members: Vec::new(),
        }),
        method => unreachable!("a session does not call {method}"),
    })
    .await
}

/// The response to a renewal.
fn alive(call: &Call, ttl: i64, header: ResponseHeader) -> LeaseKeepAliveResponse {
    LeaseKeepAliveResponse {
        header: Some(header),
        id: call.read::<LeaseKeepAliveRequest>().id,
        ttl,
    }
}

const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

/// Why a new session is lost. A busy machine may pause this process until the session is lost; then
/// it tries another one.
async fn loss(client: &Client, ttl: Duration) -> Loss {
    for _ in 0..10 {
        let session = client.session(ttl).await.expect("granted");
        let loss = session.lost().await;
        assert_eq!(session.state(), SessionState::Lost(loss));
        if loss != Loss::Paused {
            return loss;
        }
    }
    panic!("ten sessions in a row were lost by a pause");
}

#[tokio::test]
async fn a_session_renews_its_lease_every_third_of_the_ttl() {
    let member = member(|call| say(&alive(call, 9, CLUSTER))).await;
    let begin = Instant::now();
    let session = member.client().session(secs(9)).await.expect("granted");
    let calls = member.asked("LeaseKeepAlive", 2).await;
    assert_eq!(session.state().loss(), None);
    let ids: HashSet<i64> = calls
        .iter()
        .map(|call| call.read::<LeaseKeepAliveRequest>().id)
        .collect();
    assert_eq!(ids, HashSet::from([session.lease()]));
    assert!(
        calls[1].at - begin >= secs(5),
        "two intervals of a third, each up to a tenth shorter"
    );
    assert!(session.remaining() <= Duration::from_millis(8_100));
    assert_eq!(member.asked("MemberList", 1).await.len(), 1);
}

/// Responds to the first `late` grants after their TTL of a second has passed. Later leases last
/// for a minute.
async fn member_with_late_grants(late: i64) -> Member {
    let grants = AtomicI64::new(0);
    Member::start(move |call| {
        if call.method != "LeaseGrant" {
            return Reply::Silence;
        }
        let id = grants.fetch_add(1, Ordering::Relaxed) + 1;
        let granted = |ttl| LeaseGrantResponse {
            header: Some(CLUSTER),
            id,
            ttl,
            error: String::new(),
        };
        match id <= late {
            true => Reply::Late(secs(1), framed(&granted(1))),
            false => say(&granted(60)),
        }
    })
    .await
}

#[tokio::test]
async fn a_session_replaces_a_lease_that_was_granted_late() {
    let member = member_with_late_grants(1).await;
    let session = member.client().session(secs(1)).await.expect("granted");
    assert_eq!(
        (session.lease(), session.state()),
        (2, SessionState::Active)
    );
}

#[tokio::test]
async fn a_session_fails_to_start_when_every_grant_is_late() {
    let member = member_with_late_grants(i64::MAX).await;
    let failed = member.client().session(secs(1)).await.err();
    let error = failed.expect("no lease is valid when it arrives");
    assert_eq!(error.kind, Kind::DeadlineExceeded);
    assert!(error.message.contains("use a longer TTL"), "{error}");
}

#[tokio::test]
async fn a_session_without_responses_becomes_suspect_and_then_lost() {
    let member = member(|_| Reply::Silence).await;
    let session = member.client().session(secs(2)).await.expect("granted");
    assert_eq!(session.state(), SessionState::Active);
    let next = session.changed(SessionState::Active).await;
    let loss = session.lost().await;
    // On a busy machine the client may not have run in time, which counts as a pause.
    if loss != Loss::Paused {
        assert_eq!((next, loss), (SessionState::Suspect, Loss::Expired));
    }
    assert_eq!(session.remaining(), Duration::ZERO);
    let error = session
        .put_ephemeral("k", "v")
        .await
        .expect_err("it is lost");
    assert_eq!(error.kind, Kind::LeaseNotFound);
}

#[tokio::test]
async fn a_session_is_lost_immediately_when_the_server_does_not_know_its_lease() {
    let restored = ResponseHeader {
        raft_term: 1,
        ..CLUSTER
    };
    let another = ResponseHeader {
        cluster_id: 9,
        ..CLUSTER
    };
    let wiped = ResponseHeader {
        revision: 1,
        ..CLUSTER
    };
    for (header, expected) in [
        (CLUSTER, Loss::Revoked),
        (restored, Loss::Forgotten),
        (another, Loss::Forgotten),
        (wiped, Loss::Forgotten),
    ] {
        let member = member(move |call| say(&alive(call, 0, header))).await;
        assert_eq!(loss(&member.client(), secs(6)).await, expected);
    }
}

#[tokio::test]
async fn a_session_survives_broken_and_silent_streams() {
    let streams = Arc::new(AtomicUsize::new(0));
    let member = member({
        let streams = streams.clone();
        move |call| match streams.fetch_add(1, Ordering::Relaxed) {
            0 => Reply::Reset,
            1 => Reply::Silence,
            _ => say(&alive(call, 15, CLUSTER)),
        }
    })
    .await;
    let session = member.client().session(secs(15)).await.expect("granted");
    let calls = member.asked("LeaseKeepAlive", 3).await;
    let used: HashSet<usize> = calls.iter().map(|call| call.stream).collect();
    assert_eq!(used.len(), 3, "each on a stream of its own");
    eventually("the renewal", async || {
        (session.remaining() > secs(8)).then_some(())
    })
    .await;
    assert_eq!(session.state().loss(), None);
}

#[tokio::test]
async fn rejected_renewals_are_reported_as_the_reason_of_the_loss() {
    let member = member(|_| Reply::Fail(7, "etcdserver: permission denied")).await;
    assert_eq!(loss(&member.client(), secs(4)).await, Loss::AuthFailed);
}

#[tokio::test]
async fn dropping_or_closing_a_session_revokes_its_lease() {
    let member = member(|call| say(&alive(call, 30, CLUSTER))).await;
    let client = member.client();
    let dropped = client.session(secs(30)).await.expect("granted");
    let (first, copy) = (dropped.lease(), dropped.clone());
    drop(dropped);
    drop(copy);
    let calls = member.asked("LeaseRevoke", 1).await;
    assert_eq!(calls[0].read::<LeaseRevokeRequest>().id, first);

    let closed = client.session(secs(30)).await.expect("granted");
    closed.clone().close().await.expect("revoked");
    assert_eq!(closed.state(), SessionState::Lost(Loss::Revoked));
    assert_eq!(closed.lost().await, Loss::Revoked);
    let calls = member.asked("LeaseRevoke", 2).await;
    assert_eq!(calls[1].read::<LeaseRevokeRequest>().id, closed.lease());
}

#[tokio::test]
async fn closing_a_session_again_repeats_a_revocation_that_failed() {
    let revocations = AtomicUsize::new(0);
    let member = Member::start(move |call| match call.method.as_str() {
        "LeaseGrant" => say(&LeaseGrantResponse {
            id: 100,
            ttl: 600,
            ..LeaseGrantResponse::default()
        }),
        "LeaseRevoke" if revocations.fetch_add(1, Ordering::Relaxed) == 0 => {
            Reply::Fail(7, "etcdserver: permission denied")
        }
        "LeaseRevoke" => say(&LeaseRevokeResponse::default()),
        _ => say(&alive(call, 600, ResponseHeader::default())),
    })
    .await;
    let session = member.client().session(secs(600)).await.expect("granted");
    session.close().await.expect_err("it is refused");
    session.close().await.expect("revoked");
    session.close().await.expect("it is gone");
    assert_eq!(member.calls("LeaseRevoke").len(), 2);
}

#[tokio::test]
async fn five_hundred_sessions_share_a_stream() {
    let calls = with_enough_time(secs(6), async |ttl| {
        let member = member(|call| say(&alive(call, 600, CLUSTER))).await;
        let client = member.client().with_deadline(secs(60));
        let sessions = try_join_all((0..501).map(|_| client.session(ttl))).await;
        let sessions = sessions.expect("granted");
        for session in &sessions {
            let is_renewed = eventually("a renewal or the loss", async || {
                let remaining = session.remaining();
                (remaining > ttl || remaining.is_zero()).then_some(remaining > ttl)
            });
            if !is_renewed.await {
                return Err("a session was lost".to_owned());
            }
        }
        // A renewal that gets a response late is repeated on a new stream.
        let calls = member.calls("LeaseKeepAlive");
        if calls.len() > sessions.len() {
            return Err("a renewal was repeated".to_owned());
        }
        Ok(calls)
    })
    .await;
    let streams: HashSet<usize> = calls.iter().map(|call| call.stream).collect();
    assert_eq!(streams.len(), 2);
}

#[tokio::test]
async fn a_lease_granted_after_its_caller_has_gone_is_revoked() {
    let member = Member::start(|call| match call.method.as_str() {
        "LeaseGrant" => {
            let granted = LeaseGrantResponse {
                header: Some(CLUSTER),
                id: 7,
                ttl: 600,
                error: String::new(),
            };
            Reply::Late(Duration::from_millis(200), framed(&granted))
        }
        "LeaseRevoke" => say(&LeaseRevokeResponse {
            header: Some(CLUSTER),
        }),
        _ => Reply::Silence,
    })
    .await;
    let client = member.client();
    tokio::select! {
        _ = client.session(secs(600)) => panic!("it is not granted yet"),
        _ = member.asked("LeaseGrant", 1) => {}
    }
    let calls = member.asked("LeaseRevoke", 1).await;
    assert_eq!(calls[0].read::<LeaseRevokeRequest>().id, 7);
}
