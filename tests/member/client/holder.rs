//! A holder is told when its key is deleted or an operator takes its lock away, and a lock is busy
//! only while another client holds it.

use std::num::NonZeroU32;
use std::ops::Deref;
use std::time::{Duration, Instant};

use keystead_client::{Client, Guard, Handover, Kind, Loss, Put};
use tokio::time::timeout;

use super::{TIMEOUT, client as connect, eventually, keys_below, on_each};

const HOUR: Duration = Duration::from_secs(3600);

type AnyGuard = Box<dyn Deref<Target = Guard>>;

/// Holds one lock of each kind below `locks/`.
async fn hold_each_kind(client: &Client) -> Vec<AnyGuard> {
    let semaphore = client.semaphore("locks/s", NonZeroU32::MIN);
    let election = client.election("locks/e");
    vec![
        Box::new(client.lock("locks/x").lock().await.expect("free")),
        Box::new(client.rwlock("locks/r").read().await.expect("free")),
        Box::new(client.rwlock("locks/w").write().await.expect("free")),
        Box::new(semaphore.acquire().await.expect("free")),
        Box::new(election.campaign("a").await.expect("free")),
    ]
}

/// Begins to take away all locks below `locks/`.
async fn take_away(operator: &Client, grace: Option<Duration>) -> Vec<Handover> {
    let mut handovers = Vec::new();
    for lock in operator.locks("locks/").await.expect("a list") {
        let handover = operator.take_away(&lock.holders[0], grace).await;
        handovers.push(handover.expect("a response").expect("it is held"));
    }
    handovers
}

async fn finish(handover: &Handover) {
    let done = timeout(TIMEOUT, handover.wait()).await;
    done.expect("it ends").expect("a response");
}

/// Holds `locks/x` as Go's mutex does, which never looks at its key. Returns the key and its lease.
async fn hold_as_in_go(client: &Client) -> Put {
    let lease = client.grant(HOUR).await.expect("granted").lease;
    let put = Put {
        lease,
        ..Put::new(format!("locks/x/{lease:x}"), "")
    };
    client.put_with(put.clone()).await.expect("written");
    put
}

#[tokio::test]
async fn every_kind_of_holder_notices_that_its_key_was_deleted() {
    on_each(async |server| {
        let (client, operator) = (connect(server), connect(server));
        let run = client
            .job("report", HOUR)
            .start()
            .await
            .expect("a response");
        let run = run.expect("it has not run yet");
        // The first key goes before its holder watches it, and the others afterwards.
        for guard in hold_each_kind(&client).await {
            assert!(guard.held());
            operator.delete(guard.key().clone()).await.expect("deleted");
            assert_eq!(timeout(TIMEOUT, guard.lost()).await, Ok(Loss::Revoked));
            assert_eq!((guard.held(), guard.time_left()), (false, Duration::ZERO));
        }
        assert!(run.held());
        operator.delete("__jobs/report").await.expect("deleted");
        assert_eq!(timeout(TIMEOUT, run.lost()).await, Ok(Loss::Revoked));
    })
    .await;
}

#[tokio::test]
async fn a_lock_that_is_taken_away_changes_hands_when_its_holder_lets_go() {
    on_each(async |server| {
        let (client, operator) = (connect(server), connect(server));
        let guards = hold_each_kind(&client).await;
        let handovers = take_away(&operator, Some(HOUR)).await;
        assert_eq!(handovers.len(), guards.len());
        for guard in &guards {
            assert_eq!(timeout(TIMEOUT, guard.lost()).await, Ok(Loss::Revoked));
            assert!(!guard.time_left().is_zero());
            let refused = guard.put("data", "late").await.expect_err("it was told");
            assert_eq!(refused.kind, Kind::LockLost);
        }
        let next = operator.lock("locks/x").try_lock().await;
        assert!(next.expect("a response").is_none());
        let leader = operator.election("locks/e").leader().await.expect("a read");
        assert_eq!(leader.expect("it still leads").value, "a");
        // A second operator joins the handovers, and does not shorten them.
        let joined = take_away(&operator, Some(Duration::from_secs(2))).await;
        assert!(joined.iter().all(|handover| handover.grace() > HOUR / 2));
        drop(guards);
        for handover in handovers.iter().chain(&joined) {
            finish(handover).await;
        }
        assert_eq!(keys_below(&operator, "locks/").await, 0);
    })
    .await;
}

#[tokio::test]
async fn a_holder_has_no_time_left_when_its_key_is_deleted_during_a_release() {
    on_each(async |server| {
        let (client, operator) = (connect(server), connect(server));
        let lock = client.lock("locks/x").with_ttl(HOUR);
        let guard = lock.lock().await.expect("free");
        take_away(&operator, Some(HOUR)).await;
        assert_eq!(timeout(TIMEOUT, guard.lost()).await, Ok(Loss::Revoked));
        assert!(guard.time_left() > HOUR / 2);
        operator.delete(guard.key().clone()).await.expect("deleted");
        eventually("the end of the grace period", async || {
            guard.time_left().is_zero().then_some(())
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn a_holder_that_does_not_let_go_loses_the_lock_when_its_time_is_up() {
    on_each(async |server| {
        let client = connect(server);
        let grace = Some(Duration::from_secs(2));
        // The server ends the handover of an operator that has gone.
        hold_as_in_go(&client).await;
        take_away(&client, grace).await;
        let next = client.lock("locks/x").lock_within(TIMEOUT).await;
        next.expect("it is free").unlock().await.expect("held");

        // A leader in Go that proclaims a value moves its key back to its own lease.
        let proclaim = hold_as_in_go(&client).await;
        let handovers = take_away(&client, grace).await;
        client.put_with(proclaim).await.expect("written");
        finish(&handovers[0]).await;
        assert_eq!(keys_below(&client, "locks/").await, 0);

        // A holder whose session has ended needs no more time.
        let holder = hold_as_in_go(&client).await;
        let handovers = take_away(&client, None).await;
        assert_eq!(handovers[0].grace(), 2 * HOUR);
        client.revoke(holder.lease).await.expect("revoked");
        finish(&handovers[0]).await;
        assert_eq!(keys_below(&client, "locks/").await, 0);
    })
    .await;
}

#[tokio::test]
async fn an_outage_that_begins_in_the_queue_is_not_reported_as_busy() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let _guard = client.lock("locks/x").lock().await.expect("free");
        let lock = other.lock("locks/x").with_ttl(HOUR);
        let (limit, begin) = (Duration::from_secs(2), Instant::now());
        let waiting = tokio::spawn(async move { lock.lock_within(limit).await.map(drop) });
        eventually("the second in the queue", async || {
            let is_queued = keys_below(&client, "locks/x/").await == 2;
            (is_queued || waiting.is_finished()).then_some(())
        })
        .await;
        server.kill();
        let is_late = begin.elapsed() >= limit;
        let error = waiting.await.expect("no panic").expect_err("it is held");
        // On a busy machine the limit may pass before the outage.
        assert!(error.kind == Kind::Unavailable || is_late, "{error}");
    })
    .await;
}
