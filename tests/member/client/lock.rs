//! Locks: only one client holds a lock, a holder learns that it lost the lock, and no key is left
//! behind.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures::future::try_join_all;
use keystead_client::{
    Call, Client, Compare, ConnectOptions, KeyRange, Kind, Op, Outcome, Put, Range, Telemetry,
    TelemetrySink, Txn,
};
use tokio::time::timeout;

use super::{client as connect, eventually, increment, keys_below, number, on_each};

async fn wait_until_empty(client: &Client, prefix: &'static str) {
    eventually("all keys to be removed", async || {
        (keys_below(client, prefix).await == 0).then_some(())
    })
    .await;
}

#[tokio::test]
async fn tasks_of_one_client_and_of_others_exclude_each_other() {
    const ROUNDS: usize = 10;
    on_each(async |server| {
        let client = connect(server);
        // The first two share a session, so their keys differ only in the suffix.
        let clients = [
            client.clone(),
            client.clone(),
            connect(server),
            connect(server),
        ];
        let workers = clients.len();
        let rounds = clients.map(|client| async move {
            let lock = client.lock("locks/counter");
            for _ in 0..ROUNDS {
                let guard = lock.lock().await?;
                increment(&client, "counter").await;
                guard.unlock().await?;
            }
            Ok::<_, keystead_client::Error>(())
        });
        try_join_all(rounds)
            .await
            .expect("every worker gets the lock");
        assert_eq!(number(&client, "counter").await, (workers * ROUNDS) as u64);
        assert_eq!(keys_below(&client, "locks/").await, 0);
    })
    .await;
}

#[tokio::test]
async fn fencing_tokens_increase_and_a_held_lock_cannot_be_acquired() {
    on_each(async |server| {
        let client = connect(server);
        let other = connect(server);
        let guard = client.lock("locks/x").lock().await.expect("free");
        let lock = other.lock("locks/x");
        assert!(lock.try_lock().await.expect("a response").is_none());
        let late = lock.lock_within(Duration::from_millis(200)).await;
        let error = late.expect_err("the lock is held by the other client");
        assert_eq!(
            (error.kind, error.outcome),
            (Kind::DeadlineExceeded, Outcome::NotApplied)
        );
        let token = guard.fencing_token();
        guard.unlock().await.expect("the lock was held");
        // The key of the cancelled acquisition may exist for another moment.
        let next = eventually("the lock", async || {
            lock.try_lock().await.expect("a response")
        })
        .await;
        assert!(next.fencing_token() > token);
    })
    .await;
}

#[tokio::test]
async fn after_losing_the_lock_a_guard_can_neither_write_nor_unlock() {
    on_each(async |server| {
        let client = connect(server);
        let other = connect(server);
        let session = client
            .session(Duration::from_secs(30))
            .await
            .expect("granted");
        let stale = client.lock("locks/x").with_session(&session);
        let stale = stale.lock().await.expect("free");
        stale.put("data", "1").await.expect("the lock is held");
        // The session stays alive, and the holder does not watch its key yet.
        other.delete(stale.key().clone()).await.expect("deleted");
        let holder = other.lock("locks/x").lock().await.expect("free");
        let write = || Op::Put(Put::new("data", "2"));
        let both = Txn::when([Compare::missing("data")])
            .then([write()])
            .otherwise([write()]);
        let error = stale.txn(both).await.expect_err("the lock is lost");
        assert_eq!(
            (error.kind, error.outcome),
            (Kind::LockLost, Outcome::NotApplied)
        );
        assert!(!stale.held());
        assert_eq!(
            stale.unlock().await.expect_err("the lock is lost").kind,
            Kind::LockLost
        );
        let data = client
            .get("data")
            .await
            .expect("a read")
            .expect("it exists");
        assert_eq!(data.value, "1");
        holder
            .put("data", "3")
            .await
            .expect("the lock is still held");
        holder.unlock().await.expect("the lock was held");
    })
    .await;
}

#[tokio::test]
async fn a_guarded_txn_allows_127_operations_and_reports_a_failed_compare_as_such() {
    on_each(async |server| {
        let client = connect(server);
        let guard = client.lock("locks/x").lock().await.expect("free");
        let many = |count| (0..count).map(|n| Op::Put(Put::new(format!("many/{n}"), "v")));
        let done = guard
            .txn(Txn::when([]).then(many(127)))
            .await
            .expect("the lock is held");
        assert!(done.succeeded && done.results.len() == 127 && done.header.revision > 0);
        let error = guard
            .txn(Txn::when([]).then(many(128)))
            .await
            .expect_err("too many");
        assert_eq!(error.kind, Kind::InvalidArgument);
        let failed = Txn::when([Compare::missing("many/0")])
            .then([Op::Put(Put::new("a", "v"))])
            .otherwise([Op::Range(Range::new(KeyRange::key("many/0")))]);
        let done = guard.txn(failed).await.expect("the lock is held");
        assert!(!done.succeeded && done.results.len() == 1);
        assert!(guard.held());
    })
    .await;
}

#[tokio::test]
async fn a_waiting_client_whose_lease_ends_never_gets_the_lock() {
    on_each(async |server| {
        let client = connect(server);
        let other = connect(server);
        let holder = client.lock("locks/x").lock().await.expect("free");
        let session = other
            .session(Duration::from_secs(30))
            .await
            .expect("granted");
        let lock = other.lock("locks/x").with_session(&session);
        let waiting = tokio::spawn(async move { lock.lock().await.map(|_| ()) });
        eventually("the second in the queue", async || {
            (keys_below(&client, "locks/x/").await == 2).then_some(())
        })
        .await;
        client.revoke(session.lease()).await.expect("revoked");
        holder.unlock().await.expect("the lock was held");
        let error = waiting
            .await
            .expect("no panic")
            .expect_err("its lease was revoked");
        assert!(
            matches!(error.kind, Kind::LockLost | Kind::LeaseNotFound),
            "{error}"
        );
        assert_eq!(keys_below(&client, "locks/").await, 0);
    })
    .await;
}

#[tokio::test]
async fn an_acquisition_cancelled_at_any_moment_leaves_no_key() {
    on_each(async |server| {
        let client = connect(server);
        let other = connect(server);
        let lock = other.lock("locks/x");
        let holder = client.lock("locks/x").lock().await.expect("free");
        for micros in (0..6_000).step_by(100) {
            let cancelled = timeout(Duration::from_micros(micros), lock.lock()).await;
            assert!(cancelled.is_err(), "the other client holds the lock");
        }
        holder.unlock().await.expect("the lock was held");
        wait_until_empty(&client, "locks/").await;
        for micros in (0..6_000).step_by(100) {
            // The lock is free now. The guard is dropped whether or not the acquisition finishes in
            // time.
            let _ = timeout(Duration::from_micros(micros), lock.lock()).await;
        }
        wait_until_empty(&client, "locks/").await;
        drop((lock, other));
        // Only the shared session of the first client is left.
        eventually(
            "the lease of the dropped client to be revoked",
            async || (client.leases().await.expect("a list").len() == 1).then_some(()),
        )
        .await;
    })
    .await;
}

#[tokio::test]
async fn a_lock_survives_a_kill_of_the_server_and_passes_to_the_next_client() {
    on_each(async |server| {
        let client = connect(server);
        let other = connect(server);
        let guard = client.lock("locks/x").lock().await.expect("free");
        let waiting = tokio::spawn(async move {
            other
                .lock("locks/x")
                .lock()
                .await
                .map(|guard| (other, guard))
        });
        eventually("the second in the queue", async || {
            (keys_below(&client, "locks/x/").await == 2).then_some(())
        })
        .await;
        server.kill();
        server.restart().await;
        guard.put("data", "1").await.expect("the lock is held");
        let token = guard.fencing_token();
        drop(guard);
        let (_other, next) = waiting
            .await
            .expect("no panic")
            .expect("the waiting client gets the lock");
        assert!(next.fencing_token() > token);
        next.put("data", "2").await.expect("the lock is held");
    })
    .await;
}

/// Counts the transactions of a client.
#[derive(Clone, Default)]
struct Transactions(Arc<AtomicUsize>);

impl Telemetry for Transactions {
    fn call(&self, call: &Call<'_>) {
        if call.rpc.ends_with("/Txn") {
            self.0.fetch_add(1, Relaxed);
        }
    }
}

#[tokio::test]
async fn a_lock_that_changes_hands_costs_two_requests() {
    const ROUNDS: usize = 10;
    on_each(async |server| {
        let client = connect(server);
        let transactions = Transactions::default();
        let counted = Client::lazy(ConnectOptions {
            telemetry: Some(TelemetrySink::new(transactions.clone())),
            ..ConnectOptions::new([format!("http://{}", server.address())])
        });
        let counted = counted.expect("an address is an endpoint");
        for _ in 0..ROUNDS {
            let holder = client.lock("locks/x").lock().await.expect("free");
            let lock = counted.lock("locks/x");
            let waiting = tokio::spawn(async move { lock.lock().await });
            eventually("the second in the queue", async || {
                (keys_below(&client, "locks/x/").await == 2).then_some(())
            })
            .await;
            holder.unlock().await.expect("the lock was held");
            let guard = waiting.await.expect("no panic").expect("the lock is free");
            guard.unlock().await.expect("the lock was held");
        }
        // One creates the key and one removes it. Only the first wait may have to read the queue,
        // after its watch began.
        let sent = transactions.0.load(Relaxed);
        assert!(sent <= 2 * ROUNDS + 1, "{sent} transactions");
    })
    .await;
}

#[tokio::test]
async fn a_lock_with_a_long_queue_is_granted_in_order() {
    const WAITING: usize = 20;
    on_each(async |server| {
        let client = connect(server);
        let holder = client.lock("locks/x").lock().await.expect("free");
        let mut waiting = Vec::new();
        for count in 2..2 + WAITING as i64 {
            let other = connect(server);
            waiting.push(tokio::spawn(async move {
                let guard = other.lock("locks/x").lock().await?;
                guard.unlock().await?;
                Ok::<_, keystead_client::Error>(guard.fencing_token())
            }));
            eventually("the next in the queue", async || {
                (keys_below(&client, "locks/x/").await == count).then_some(())
            })
            .await;
        }
        let mut last = holder.fencing_token();
        holder.unlock().await.expect("the lock was held");
        for waiting in waiting {
            let token = waiting.await.expect("no panic").expect("the lock is free");
            assert!(token > last);
            last = token;
        }
        assert_eq!(keys_below(&client, "locks/").await, 0);
    })
    .await;
}

#[tokio::test]
async fn a_namespace_applies_to_locks() {
    on_each(async |server| {
        let client = connect(server);
        let tenant = client.namespace("tenant/");
        let guard = tenant.lock("locks/x").lock().await.expect("free");
        assert!(guard.key().starts_with(b"locks/x/"));
        assert_eq!(keys_below(&client, "tenant/locks/x/").await, 1);
        guard.put("data", "v").await.expect("the lock is held");
        assert_eq!(keys_below(&client, "tenant/data").await, 1);
        // A lock with the same name in another namespace is a different lock.
        let free = client.namespace("other/").lock("locks/x").try_lock().await;
        assert!(free.expect("a response").is_some());
        drop(guard);
        wait_until_empty(&client, "tenant/locks/").await;
    })
    .await;
}

#[tokio::test]
async fn a_waiter_behind_another_key_is_listed_with_that_key() {
    on_each(async |server| {
        let client = connect(server);
        client.put("report/last-run", "").await.expect("written");
        let election = client.election("report");
        let listed = eventually("the candidate", async || {
            client.locks("report").await.ok()?.pop()
        });
        let listed = tokio::select! {
            _ = election.campaign("me") => panic!("it is blocked"),
            listed = listed => listed,
        };
        assert_eq!(listed.holders, []);
        assert_eq!(listed.blockers, ["report/last-run"]);
        assert_eq!(listed.waiters[0].value, "me");
    })
    .await;
}

#[tokio::test]
async fn a_lock_shows_its_holders_and_waiting_clients_in_order() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let holder = client.lock("locks/x").lock().await.expect("free");
        let waiting = tokio::spawn(async move { other.lock("locks/x").lock().await });
        let semaphore = client.semaphore("locks/s", NonZeroU32::new(2).expect("two is not zero"));
        let permits = [semaphore.acquire().await, semaphore.acquire().await];
        let readers = [
            client.rwlock("locks/t").read().await,
            client.rwlock("locks/t").read().await,
        ];
        let election = client.election("locks/e");
        let leadership = election.campaign("10.0.0.1:80").await.expect("elected");
        eventually("the second in the queue", async || {
            (keys_below(&client, "locks/x/").await == 2).then_some(())
        })
        .await;
        // Only now, because any older key below the lock's name would block the waiting client.
        client
            .put("locks/x/note", "no lock")
            .await
            .expect("written");
        let locks = client.locks("locks/").await.expect("a list");
        let counts = locks.iter().map(|lock| {
            let name = String::from_utf8_lossy(&lock.name).into_owned();
            (name, lock.holders.len(), lock.waiters.len())
        });
        let expected = [("e", 1, 0), ("s", 2, 0), ("t", 2, 0), ("x", 1, 1)];
        let expected = expected.map(|(name, held, waits)| (format!("locks/{name}"), held, waits));
        assert_eq!(counts.collect::<Vec<_>>(), expected);
        let [first] = &locks[3].holders[..] else {
            panic!("one client holds the lock");
        };
        assert_eq!(first.fencing_token, holder.fencing_token());
        assert_eq!((&first.key, first.lease), (holder.key(), holder.lease()));
        let process = first.process.as_ref().expect("the client names it");
        assert_eq!(process.pid, std::process::id());
        assert!(process.program.starts_with("member"), "{}", process.program);
        // A candidate's value is its own.
        assert_eq!(locks[0].holders[0].process, None);
        let leader = election
            .leader()
            .await
            .expect("a read")
            .expect("there is one");
        assert_eq!(leader.value, "10.0.0.1:80");
        drop((permits, readers, leadership, holder));
        let _ = waiting.await.expect("no panic").expect("it is acquired");
    })
    .await;
}
