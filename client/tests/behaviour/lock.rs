//! Locks whose responses arrive late, twice or not at all, and whose keys are deleted.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use keystead_client::{Compare, Kind, Loss, Outcome, Put, SessionState, Txn};
use keystead_proto::etcdserverpb::compare::TargetUnion;
use keystead_proto::etcdserverpb::request_op::Request;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{
    DeleteRangeRequest, LeaseGrantResponse, LeaseRevokeResponse, LeaseTimeToLiveResponse,
    PutResponse, RangeResponse, ResponseHeader, ResponseOp, TxnRequest, TxnResponse, WatchResponse,
};
use keystead_proto::mvccpb::event::EventType;
use keystead_proto::mvccpb::{Event, KeyValue};

use crate::grpc::framed;
use crate::member::{Call, Member, Reply, eventually, say, say_all};
use crate::watch_server::LIMIT;

/// The id of the granted lease, and the lock key that contains it.
const LEASE: i64 = 0x2a;
const KEY: &[u8] = b"locks/x/2a";
/// The key of another client.
const CONTENDER: &[u8] = b"locks/x/1";

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision,
        ..Default::default()
    })
}

/// The result of a range with one key of this create revision, or without keys.
fn range_result(created: Option<i64>) -> ResponseOp {
    let kvs = created.map(|create_revision| KeyValue {
        key: Bytes::from_static(CONTENDER),
        create_revision,
        ..Default::default()
    });
    ResponseOp {
        response: Some(Response::ResponseRange(RangeResponse {
            kvs: kvs.into_iter().collect(),
            ..Default::default()
        })),
    }
}

fn put_result() -> ResponseOp {
    ResponseOp {
        response: Some(Response::ResponsePut(PutResponse::default())),
    }
}

/// The response to a release. `was_there` says whether the key existed.
fn release_result(was_there: bool) -> Reply {
    let deleted = ResponseOp {
        response: Some(Response::ResponseDeleteRange(Default::default())),
    };
    say(&txn(
        was_there,
        9,
        was_there.then_some(deleted).into_iter().collect(),
    ))
}

fn txn(succeeded: bool, revision: i64, responses: Vec<ResponseOp>) -> TxnResponse {
    TxnResponse {
        header: header(revision),
        succeeded,
        responses,
    }
}

/// Responds to the creation of a watch, followed by `then`. Other requests on the stream get no
/// response.
fn confirm_watch(call: &Call, then: impl IntoIterator<Item = WatchResponse>) -> Reply {
    let Some(create) = call.watch() else {
        return Reply::Silence;
    };
    // The watch asks for no history, because etcd sends that late. It covers the whole queue, also
    // the waiter's own key, and reports only deletions.
    assert_eq!((create.start_revision, &create.filters[..]), (0, &[0][..]));
    assert_eq!(
        (&create.key[..], &create.range_end[..]),
        (&b"locks/x/"[..], &b"locks/x0"[..])
    );
    let mut said = vec![WatchResponse {
        header: header(8),
        created: true,
        ..Default::default()
    }];
    said.extend(then);
    for message in &mut said {
        message.watch_id = create.watch_id;
    }
    say_all(&said)
}

/// The deletion of a key.
fn deletion(key: &'static [u8], mod_revision: i64) -> WatchResponse {
    WatchResponse {
        header: header(mod_revision),
        events: vec![Event {
            r#type: EventType::Delete.into(),
            kv: Some(KeyValue {
                key: Bytes::from_static(key),
                mod_revision,
                ..Default::default()
            }),
            prev_kv: None,
        }],
        ..Default::default()
    }
}

/// The key was created at revision 7. The oldest key in the queue was created at `owner`.
fn key_created(owner: i64) -> TxnResponse {
    txn(true, 7, vec![put_result(), range_result(Some(owner))])
}

/// Grants a lease with a long TTL. `script` responds to transactions by their number from 0, and
/// watches with `usize::MAX`.
async fn member(script: impl Fn(usize, &Call) -> Reply + Send + Sync + 'static) -> Member {
    let txns = AtomicUsize::new(0);
    Member::start(move |call| match call.method.as_str() {
        "LeaseGrant" => say(&LeaseGrantResponse {
            header: header(1),
            id: LEASE,
            ttl: 600,
            error: String::new(),
        }),
        "LeaseRevoke" => say(&LeaseRevokeResponse { header: header(1) }),
        "Txn" => script(txns.fetch_add(1, Ordering::Relaxed), call),
        "Watch" => script(usize::MAX, call),
        _ => Reply::Silence,
    })
    .await
}

/// Whether the call deletes the client's own key, on condition that it was created at revision 7.
fn is_release(call: &Call) -> bool {
    let txn: TxnRequest = call.read();
    let (Some(compare), Some(op)) = (txn.compare.first(), txn.success.first()) else {
        return false;
    };
    matches!(&op.request, Some(Request::RequestDeleteRange(delete)) if delete.key == KEY)
        && compare.key == KEY
        && compare.target_union == Some(TargetUnion::CreateRevision(7))
        && (txn.compare.len(), txn.success.len(), txn.failure.len()) == (1, 1, 0)
}

async fn wait_for_release(member: &Member) {
    eventually("the release", async || {
        let calls = member.calls("Txn");
        calls.last().is_some_and(is_release).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_free_lock_is_acquired_in_one_call_with_the_same_key_as_in_go() {
    let member = member(|_, _| say(&key_created(7))).await;
    let client = member.client();
    let guard = client
        .lock("locks/x")
        .lock()
        .await
        .expect("the lock is free");
    assert_eq!((guard.fencing_token(), &guard.key()[..]), (7, KEY));
    assert!(guard.held());
    let calls = member.calls("Txn");
    assert_eq!(calls.len(), 1);
    let entry: TxnRequest = calls[0].read();
    let Some(Request::RequestPut(put)) = &entry.success[0].request else {
        panic!("{entry:?}");
    };
    assert_eq!((&put.key[..], put.lease), (KEY, LEASE));
    let holder = keystead_client::Process::of(&put.value).expect("the value names the process");
    assert_eq!(holder.pid, std::process::id());
}

#[tokio::test]
async fn an_acquisition_dropped_before_its_response_removes_its_key() {
    let member = member(|count, _| match count {
        0 => Reply::Late(Duration::from_millis(300), framed(&key_created(5))),
        _ => release_result(true),
    })
    .await;
    let client = member.client();
    {
        let lock = client.lock("locks/x");
        let mut waiting = Box::pin(lock.lock());
        tokio::select! {
            _ = &mut waiting => panic!("another client holds the lock"),
            _ = member.asked("Txn", 1) => {}
        }
    }
    wait_for_release(&member).await;
}

#[tokio::test]
async fn an_acquisition_dropped_while_it_waits_removes_its_key() {
    let member = member(|count, _| match count {
        0 => say(&key_created(5)),
        1 => say(&txn(
            true,
            8,
            vec![range_result(Some(7)), range_result(Some(5))],
        )),
        usize::MAX => Reply::Silence,
        _ => release_result(true),
    })
    .await;
    let lock = member.client().lock("locks/x");
    let waited = tokio::select! {
        _ = lock.lock() => false,
        _ = member.asked("Watch", 1) => true,
    };
    assert!(waited);
    wait_for_release(&member).await;
}

#[tokio::test]
async fn a_guard_releases_its_lock_when_it_is_dropped_or_unlocked() {
    for was_there in [true, false] {
        let member = member(move |count, _| match count {
            0 => say(&key_created(7)),
            _ => release_result(was_there),
        })
        .await;
        let client = member.client();
        let guard = client
            .lock("locks/x")
            .lock()
            .await
            .expect("the lock is free");
        match guard.unlock().await {
            Ok(()) => assert!(was_there),
            Err(error) => assert_eq!((error.kind, was_there), (Kind::LockLost, false)),
        }
        wait_for_release(&member).await;
    }
    let member = member(|count, _| match count {
        0 => say(&key_created(7)),
        _ => release_result(true),
    })
    .await;
    let client = member.client();
    drop(
        client
            .lock("locks/x")
            .lock()
            .await
            .expect("the lock is free"),
    );
    wait_for_release(&member).await;
}

#[tokio::test]
async fn a_release_with_an_unknown_outcome_is_repeated() {
    let member = member(|count, _| match count {
        0 => say(&key_created(7)),
        1 => Reply::Fail(14, "etcdserver: request timed out"),
        _ => release_result(false),
    })
    .await;
    let client = member.client();
    let guard = client
        .lock("locks/x")
        .lock()
        .await
        .expect("the lock is free");
    // The first request deleted the key, but its response was lost.
    guard.unlock().await.expect("it was unlocked");
    assert_eq!(member.calls("Txn").len(), 3);
}

#[tokio::test]
async fn an_acquisition_with_an_unknown_outcome_is_repeated_and_finds_its_key() {
    let member = member(|count, _| match count {
        0 => Reply::Fail(14, "etcdserver: leader changed"),
        _ => say(&txn(
            false,
            9,
            vec![range_result(Some(7)), range_result(Some(7))],
        )),
    })
    .await;
    let client = member.client();
    let guard = client
        .lock("locks/x")
        .lock()
        .await
        .expect("the lock is free");
    assert_eq!(guard.fencing_token(), 7);
}

#[tokio::test]
async fn a_full_store_ends_an_acquisition_and_its_key_is_removed() {
    let member = member(|_, _| Reply::Fail(8, "etcdserver: mvcc: database space exceeded")).await;
    let client = member.client();
    let failed = tokio::time::timeout(LIMIT, client.lock("locks/x").lock()).await;
    let failed = failed.expect("the acquisition ends");
    let error = failed.expect_err("the store is full");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::NoSpace, Outcome::Unknown)
    );
    assert_eq!(member.calls("Txn").len(), 1, "the request is not repeated");
    eventually("the deletion of the key", async || {
        let calls = member.calls("DeleteRange");
        let deletion: DeleteRangeRequest = calls.first()?.read();
        (deletion.key == KEY && deletion.range_end.is_empty()).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_waiter_whose_key_was_deleted_never_gets_the_lock() {
    let member = member(|count, call| match count {
        0 => say(&key_created(5)),
        1 => say(&txn(
            true,
            8,
            vec![range_result(Some(7)), range_result(Some(5))],
        )),
        // The waiter's own key is deleted, because its lease ended, and then that of the contender.
        usize::MAX => confirm_watch(call, [deletion(KEY, 9), deletion(CONTENDER, 10)]),
        2 => say(&txn(true, 9, vec![range_result(None), range_result(None)])),
        _ => release_result(false),
    })
    .await;
    let client = member.client();
    let error = client
        .lock("locks/x")
        .lock()
        .await
        .expect_err("it is not there");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::LockLost, Outcome::NotApplied)
    );
}

#[tokio::test]
async fn a_waiter_survives_a_broken_stream_and_a_compaction() {
    let broken: fn(usize, &Call) -> Reply = |watches, call| match watches {
        0 => Reply::Reset,
        _ => confirm_watch(call, [deletion(CONTENDER, 9)]),
    };
    let compacted: fn(usize, &Call) -> Reply = |_, call| {
        let gone = WatchResponse {
            header: header(20),
            canceled: true,
            compact_revision: 15,
            ..Default::default()
        };
        confirm_watch(call, [gone])
    };
    // After a compaction the deletions are not known, so the waiter reads the queue again.
    for (watch, txns) in [(broken, 2), (compacted, 3)] {
        let watches = AtomicUsize::new(0);
        let member = member(move |count, call| match count {
            0 => say(&key_created(5)),
            1 => say(&txn(
                true,
                8,
                vec![range_result(Some(7)), range_result(Some(5))],
            )),
            usize::MAX => watch(watches.fetch_add(1, Ordering::Relaxed), call),
            2 => say(&txn(
                true,
                20,
                vec![range_result(Some(7)), range_result(None)],
            )),
            _ => release_result(true),
        })
        .await;
        let client = member.client();
        let guard = client
            .lock("locks/x")
            .lock()
            .await
            .expect("the lock is free after the deletion");
        assert_eq!(
            (guard.fencing_token(), member.calls("Txn").len()),
            (7, txns)
        );
    }
}

#[tokio::test]
async fn waiters_share_one_watch_stream() {
    const WAITING: usize = 20;
    let member = member(|count, call| match count {
        usize::MAX => Reply::Silence,
        _ if call.read::<TxnRequest>().compare.is_empty() => say(&txn(
            true,
            8,
            vec![range_result(Some(7)), range_result(Some(5))],
        )),
        _ => say(&key_created(5)),
    })
    .await;
    let client = member.client();
    let waiting = (0..WAITING).map(|n| {
        let lock = client.lock(format!("locks/{n}"));
        async move { lock.lock().await.map(|_| ()) }
    });
    let calls = tokio::select! {
        _ = futures::future::join_all(waiting) => panic!("all locks are held"),
        calls = member.asked("Watch", WAITING) => calls,
    };
    assert!(calls.iter().all(|call| call.stream == calls[0].stream));
}

#[tokio::test]
async fn try_lock_and_lock_within_fail_while_the_lock_is_held() {
    let member = member(|count, call| match count {
        0 => {
            // The key is created only if the queue is empty.
            let entry: TxnRequest = call.read();
            let all = entry
                .compare
                .get(1)
                .map(|all| (&all.key[..], &all.range_end[..]));
            assert_eq!(all, Some((&b"locks/x/"[..], &b"locks/x0"[..])));
            say(&txn(
                false,
                6,
                vec![range_result(None), range_result(Some(5))],
            ))
        }
        1 => say(&key_created(5)),
        2 => say(&txn(
            true,
            8,
            vec![range_result(Some(7)), range_result(Some(5))],
        )),
        usize::MAX => Reply::Silence,
        _ => release_result(true),
    })
    .await;
    let lock = member.client().lock("locks/x");
    assert!(lock.try_lock().await.expect("a response").is_none());
    let error = lock.lock_within(Duration::from_millis(200)).await;
    let error = error.expect_err("another client holds the lock");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::DeadlineExceeded, Outcome::NotApplied)
    );
}

#[tokio::test]
async fn a_lock_is_busy_only_if_the_cluster_says_so_at_the_end_of_the_limit() {
    let waited = async |first: Reply, later: Reply| {
        let member = member(move |count, _| match count {
            0 => first.clone(),
            usize::MAX => Reply::Silence,
            _ => later.clone(),
        })
        .await;
        let lock = member.client().lock("locks/x");
        let waited = lock.try_lock_for(Duration::from_millis(10)).await;
        waited.map(|guard| guard.is_some()).map_err(|it| it.kind)
    };
    let queue = |older| {
        say(&txn(
            true,
            8,
            vec![range_result(Some(7)), range_result(older)],
        ))
    };
    let behind = || say(&key_created(5));
    let slow = Reply::Late(Duration::from_millis(100), framed(&key_created(7)));
    let no_leader = Reply::Fail(14, "etcdserver: no leader");
    let (held, freed, slow, silent, cut_off, leaderless) = tokio::join!(
        waited(behind(), queue(Some(5))),
        waited(behind(), queue(None)),
        waited(slow, Reply::Silence),
        waited(Reply::Silence, Reply::Silence),
        waited(behind(), Reply::Silence),
        waited(behind(), no_leader),
    );
    assert_eq!([held, freed, slow], [Ok(false), Ok(true), Ok(true)]);
    assert_eq!([silent, cut_off, leaderless], [Err(Kind::Unavailable); 3]);
}

#[tokio::test]
async fn a_holder_is_told_of_an_operators_release_and_keeps_its_key_until_it_lets_go() {
    let member = Member::start(|call| match call.method.as_str() {
        "LeaseGrant" => say(&LeaseGrantResponse {
            id: LEASE,
            ttl: 600,
            ..Default::default()
        }),
        "Txn" if is_release(call) => release_result(true),
        "Txn" => say(&key_created(7)),
        "Watch" => call.watch().map_or(Reply::Silence, |create| {
            say(&WatchResponse {
                header: header(8),
                created: true,
                watch_id: create.watch_id,
                ..Default::default()
            })
        }),
        "Range" => say(&RangeResponse {
            header: header(8),
            kvs: vec![KeyValue {
                key: Bytes::from_static(KEY),
                create_revision: 7,
                lease: 0x7e1e_a5ed_0000_0007,
                ..Default::default()
            }],
            count: 1,
            ..Default::default()
        }),
        "LeaseTimeToLive" => say(&LeaseTimeToLiveResponse {
            ttl: 200,
            granted_ttl: 200,
            ..Default::default()
        }),
        _ => Reply::Silence,
    })
    .await;
    let guard = member.client().lock("locks/x").lock().await;
    let guard = guard.expect("the lock is free");
    let loss = tokio::time::timeout(LIMIT, guard.lost()).await;
    assert_eq!((loss, guard.held()), (Ok(Loss::Revoked), false));
    eventually("the time of the handover", async || {
        let left = guard.time_left().as_secs();
        (1..200).contains(&left).then_some(())
    })
    .await;
    assert_eq!(member.calls("Txn").len(), 1);
    let error = guard.unlock().await.expect_err("it was taken away");
    assert_eq!(error.kind, Kind::LockLost);
    wait_for_release(&member).await;
}

#[tokio::test]
async fn a_guard_is_released_only_once() {
    let member = member(|count, _| match count {
        0 => say(&key_created(7)),
        _ => release_result(true),
    })
    .await;
    let guard = member.client().lock("locks/x").lock().await;
    let guard = guard.expect("the lock is free");
    guard.unlock().await.expect("the lock was held");
    let error = guard.unlock().await.expect_err("it was released");
    assert_eq!((error.kind, member.calls("Txn").len()), (Kind::LockLost, 2));
}

#[tokio::test]
async fn a_key_whose_release_is_refused_is_deleted_later_and_its_session_is_no_longer_shared() {
    let (txns, deletions) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let member = Member::start(move |call| match call.method.as_str() {
        "LeaseGrant" => say(&LeaseGrantResponse {
            id: LEASE,
            ttl: 600,
            ..Default::default()
        }),
        "Txn" if txns.fetch_add(1, Ordering::Relaxed) == 0 => say(&key_created(7)),
        "Txn" => Reply::Fail(7, "etcdserver: permission denied"),
        "DeleteRange" if deletions.fetch_add(1, Ordering::Relaxed) < 3 => {
            Reply::Fail(14, "etcdserver: request timed out")
        }
        _ => Reply::Silence,
    })
    .await;
    let client = member.client();
    let guard = client.lock("locks/x").lock().await;
    let guard = guard.expect("the lock is free");
    let error = guard.unlock().await.expect_err("it is refused");
    assert_eq!(error.kind, Kind::PermissionDenied);
    member.asked("DeleteRange", 4).await;
    drop(guard);
    member.asked("LeaseRevoke", 1).await;
}

#[tokio::test]
async fn a_stale_holder_runs_neither_branch_of_a_guarded_transaction() {
    let user = || {
        Txn::when([Compare::missing("a")])
            .then([keystead_client::Op::Put(Put::new("a", "1"))])
            .otherwise([keystead_client::Op::Put(Put::new("b", "2"))])
    };
    let inner = |succeeded| ResponseOp {
        response: Some(Response::ResponseTxn(txn(succeeded, 9, vec![put_result()]))),
    };
    let member = member(move |count, _| match count {
        0 => say(&key_created(7)),
        1 => say(&txn(true, 9, vec![inner(false)])),
        _ => say(&txn(false, 10, vec![range_result(None)])),
    })
    .await;
    let client = member.client();
    let guard = client
        .lock("locks/x")
        .lock()
        .await
        .expect("the lock is free");
    // A failed compare in the user's transaction is not a lost lock.
    let done = guard.txn(user()).await.expect("it is held");
    assert_eq!(
        (done.succeeded, done.header.revision, done.results.len()),
        (false, 9, 1)
    );
    assert!(guard.held());
    let sent: TxnRequest = member.calls("Txn")[1].read();
    assert_eq!(
        (sent.compare.len(), sent.success.len(), sent.failure.len()),
        (1, 1, 1)
    );
    assert_eq!(sent.compare[0].key, KEY);
    assert!(matches!(
        sent.success[0].request,
        Some(Request::RequestTxn(_))
    ));
    assert!(matches!(&sent.failure[0].request, Some(Request::RequestRange(own)) if own.key == KEY));

    let error = guard.txn(user()).await.expect_err("the key is gone");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::LockLost, Outcome::NotApplied)
    );
    assert!(!guard.held());
    assert_eq!(guard.state(), SessionState::Lost(Loss::Revoked));
    assert_eq!(guard.lost().await, Loss::Revoked);
    // Once the loss is known, guarded calls are not sent.
    let error = guard
        .put("a", "2")
        .await
        .expect_err("it is known to be lost");
    assert_eq!((error.kind, member.calls("Txn").len()), (Kind::LockLost, 3));
}

#[tokio::test]
async fn a_guarded_transaction_may_have_at_most_127_compares() {
    let member = member(|_, _| say(&key_created(7))).await;
    let client = member.client();
    let guard = client
        .lock("locks/x")
        .lock()
        .await
        .expect("the lock is free");
    let many = (0..128).map(|n| Compare::missing(format!("{n}")));
    let error = guard.txn(Txn::when(many)).await.expect_err("too many");
    assert_eq!(
        (error.kind, member.calls("Txn").len()),
        (Kind::InvalidArgument, 1)
    );
}

#[tokio::test]
async fn two_guards_of_one_lock_and_session_have_different_keys() {
    let member = member(|count, _| match count {
        0 => say(&key_created(7)),
        1 => say(&txn(true, 9, vec![put_result(), range_result(Some(7))])),
        2 => say(&txn(
            true,
            9,
            vec![range_result(Some(9)), range_result(Some(7))],
        )),
        usize::MAX => Reply::Silence,
        _ => release_result(true),
    })
    .await;
    let client = member.client();
    let lock = client.lock("locks/x");
    let _first = lock.lock().await.expect("the lock is free");
    tokio::select! {
        _ = lock.lock() => panic!("it is taken"),
        _ = member.asked("Txn", 2) => {}
    }
    let entry: TxnRequest = member.calls("Txn")[1].read();
    assert_eq!(entry.compare[0].key, &b"locks/x/2a-1"[..]);
    assert_eq!(member.calls("LeaseGrant").len(), 1, "one session for both");
}

#[tokio::test]
async fn closing_a_session_loses_its_locks_immediately() {
    let member = member(|_, _| say(&key_created(7))).await;
    let client = member.client();
    let session = client
        .session(Duration::from_secs(600))
        .await
        .expect("granted");
    let lock = client.lock("locks/x").with_session(&session);
    let guard = lock.lock().await.expect("the lock is free");
    session.close().await.expect("revoked");
    assert!(!guard.held());
    assert_eq!(guard.lost().await, Loss::Revoked);
    let error = lock.lock().await.expect_err("the session is over");
    assert_eq!(error.kind, Kind::LeaseNotFound);
    let error = guard.unlock().await.expect_err("it was lost");
    assert_eq!(error.kind, Kind::LockLost);
}
