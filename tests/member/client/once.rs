//! `once` runs a transaction exactly once, although responses are lost and members are killed. If
//! the lease of its slot ends before the response arrives, the client reports an unknown outcome.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures::future::{join, join_all};
use keystead_client::{Client, Compare, KeyRange, Kind, Op, OpResult, Outcome, Put, Range, Txn};
use keystead_tests::{Link, Relay};
use tokio::time::timeout;

use super::{TIMEOUT, client, client_of, eventually, keys_below, on_each};

/// A write that can be counted: the version of its key is the number of times that it was applied.
fn mark(key: &'static str) -> Txn {
    Txn::when([]).then([Op::Put(Put::new(key, "once"))])
}

async fn version(client: &Client, key: &'static str) -> i64 {
    let kv = client.get(key).await.expect("a read");
    kv.map_or(0, |kv| kv.version)
}

/// A relay to `server`, and a client with a long deadline that uses it.
async fn connect_through_relay(server: &keystead_tests::Server) -> (Relay, Client) {
    // With a second connection, its late failure could make the client dial while responses are
    // discarded.
    keystead_client::background::use_runtime_of_this_thread();
    let relay = Relay::before(server.address()).await;
    let client_of_relay = client_of([relay.address()]).with_deadline(TIMEOUT);
    (relay, client_of_relay)
}

#[tokio::test]
async fn fifty_transactions_with_lost_responses_are_applied_fifty_times() {
    const TIMES: i64 = 50;
    on_each(async |server| {
        let direct = client(server);
        let (relay, client_of_relay) = connect_through_relay(server).await;
        for time in 1..=TIMES {
            let holds = time % 2 == 1;
            let compare = if holds {
                Compare::missing("never")
            } else {
                Compare::present("never")
            };
            let txn = Txn {
                otherwise: mark("k").then,
                ..Txn::when([compare]).then(mark("k").then)
            };
            let once = client_of_relay.once(txn);
            // Creates the slot and the connection, so that only the response of the next
            // transaction is lost.
            client_of_relay.once(mark("other")).run().await.expect("it succeeds");
            relay.set_each(Link::Open, Link::Discard);
            let lose = async {
                eventually("the transaction to be applied", async || {
                    (version(&direct, "k").await >= time).then_some(())
                })
                .await;
                relay.set(Link::Open);
                relay.break_connections();
            };
            let (ran, ()) = join(once.run(), lose).await;
            let ran = ran.expect("the client finds the result");
            let now = direct.get("k").await.expect("a read").expect("written");
            assert_eq!(
                (ran.header.revision, ran.succeeded, now.version),
                (now.mod_revision, holds, time),
            );
            let results = ran.results.expect("the results of a put are known");
            assert!(
                matches!(&results[..], [OpResult::Put(put)] if put.header.revision == now.mod_revision),
                "{results:?}"
            );
            assert_eq!(once.run().await.expect("the result is known").header, ran.header);
        }
        assert_eq!(version(&direct, "k").await, TIMES);
        // Sequential transactions share one slot.
        assert_eq!(keys_below(&direct, "__once/").await, 1);
    })
    .await;
}

#[tokio::test]
async fn without_faults_the_response_is_that_of_an_ordinary_transaction() {
    on_each(async |server| {
        let client = client(server).namespace("app/");
        client.put("a", "1").await.expect("a put");
        let txn = Txn::when([Compare::present("a")])
            .then([
                Op::Range(Range::new(KeyRange::key("a"))),
                Op::Put(Put {
                    prev_kv: true,
                    ..Put::new("a", "2")
                }),
            ])
            .otherwise([]);
        let ran = client.once(txn).run().await.expect("it succeeds");
        let results = ran.results.expect("the response has arrived");
        let [OpResult::Range(read), OpResult::Put(put)] = &results[..] else {
            panic!("{results:?}");
        };
        assert_eq!(read.kvs[0].value, "1");
        assert_eq!(put.prev_kv.as_ref().expect("the key existed").key, "a");
        let written = client.get("a").await.expect("a read").expect("it exists");
        assert_eq!(
            (&written.value[..], written.mod_revision),
            (&b"2"[..], ran.header.revision)
        );

        let too_many = vec![Op::Range(Range::new(KeyRange::key("a"))); 127];
        let refused = client.once(Txn::when([]).then(too_many)).run().await;
        assert_eq!(refused.expect_err("too many").kind, Kind::InvalidArgument);
        let most = vec![Op::Range(Range::new(KeyRange::key("a"))); 126];
        let ran = client.once(Txn::when([]).then(most)).run().await;
        assert_eq!(
            ran.expect("126 operations are allowed")
                .results
                .expect("the response has arrived")
                .len(),
            126
        );
        let twice = Txn::when([]).then([mark("k").then, mark("k").then].concat());
        let refused = client.once(twice).run().await.expect_err("one key twice");
        assert_eq!(
            (refused.kind, refused.outcome),
            (Kind::InvalidArgument, Outcome::NotApplied)
        );
    })
    .await;
}

#[tokio::test]
async fn more_transactions_than_slots_all_run_and_the_slots_are_removed() {
    const ALL: i64 = 300;
    on_each(async |server| {
        let direct = client(server);
        let another = client(server).with_deadline(TIMEOUT);
        let runs = (0..ALL).map(|_| async { another.once(mark("k")).run().await });
        let revisions = join_all(runs).await.into_iter();
        let revisions = revisions.map(|ran| ran.expect("it succeeds").header.revision);
        let distinct: std::collections::BTreeSet<i64> = revisions.collect();
        assert_eq!(distinct.len() as i64, ALL, "each has its own revision");
        assert_eq!(version(&direct, "k").await, ALL);
        assert!((1..=64).contains(&keys_below(&direct, "__once/").await));
        drop(another);
        eventually("the slots to be removed with their client", async || {
            (keys_below(&direct, "__once/").await == 0).then_some(())
        })
        .await;
        assert_eq!(direct.leases().await.expect("a list"), [0; 0]);
    })
    .await;
}

#[tokio::test]
async fn after_the_slot_is_lost_the_outcome_is_unknown_and_the_transaction_never_runs_again() {
    on_each(async |server| {
        let direct = client(server);
        let (relay, client_of_relay) = connect_through_relay(server).await;
        client_of_relay
            .once(mark("other"))
            .run()
            .await
            .expect("it succeeds");
        let revoke = async || {
            for lease in direct.leases().await.expect("a list") {
                direct.revoke(lease).await.expect("it exists");
            }
        };
        // No transaction was in progress, so the client can use new slots.
        revoke().await;
        client_of_relay
            .once(mark("k"))
            .run()
            .await
            .expect("it succeeds");
        assert_eq!(version(&direct, "k").await, 1);

        let once = client_of_relay.once(mark("k"));
        relay.set_each(Link::Open, Link::Discard);
        let lose = async {
            eventually("the transaction to be applied", async || {
                (version(&direct, "k").await == 2).then_some(())
            })
            .await;
            relay.set(Link::Refuse);
            revoke().await;
            relay.set(Link::Open);
        };
        let (ran, ()) = join(once.run(), lose).await;
        for error in [ran, once.run().await] {
            let error = error.expect_err("the outcome is unknown");
            assert_eq!(
                (error.kind, error.outcome, error.retryable),
                (Kind::LeaseNotFound, Outcome::Unknown, false)
            );
        }
        assert_eq!(version(&direct, "k").await, 2);
    })
    .await;
}

#[tokio::test]
async fn a_transaction_with_an_unknown_outcome_can_be_run_again_and_is_applied_once() {
    on_each(async |server| {
        let direct = client(server);
        let (relay, client_of_relay) = connect_through_relay(server).await;
        client_of_relay
            .once(mark("other"))
            .run()
            .await
            .expect("it succeeds");
        let once = client_of_relay
            .with_deadline(Duration::from_millis(800))
            .once(mark("k"));
        relay.set_each(Link::Open, Link::Discard);
        let error = once.run().await.expect_err("no response comes");
        assert_eq!((error.outcome, error.retryable), (Outcome::Unknown, true));
        // A dropped call can be repeated like a failed one.
        assert!(
            timeout(Duration::from_millis(50), once.run())
                .await
                .is_err()
        );
        relay.set(Link::Open);
        relay.break_connections();
        let ran = timeout(TIMEOUT, async {
            loop {
                match once.run().await {
                    Err(error) if error.retryable => continue,
                    ran => return ran,
                }
            }
        });
        let ran = ran.await.expect("in time").expect("the result is known");
        let now = direct.get("k").await.expect("a read").expect("written");
        assert_eq!((now.version, now.mod_revision), (1, ran.header.revision));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_transaction_runs_twice_when_the_member_is_killed() {
    const WRITERS: usize = 8;
    const KILLS: usize = 3;
    /// The number of acknowledged transactions between two kills.
    const RESPONSES: usize = 40;
    on_each(async |server| {
        let writing = client(server).with_deadline(TIMEOUT);
        let responded = AtomicUsize::new(0);
        let writer = async |_| {
            while responded.load(Relaxed) < RESPONSES * (KILLS + 1) {
                writing.once(mark("k")).run().await.expect("it succeeds");
                responded.fetch_add(1, Relaxed);
            }
        };
        let killer = async {
            for kill in 1..=KILLS {
                eventually("answers", async || {
                    (responded.load(Relaxed) >= kill * RESPONSES).then_some(())
                })
                .await;
                server.kill();
                server.restart().await;
            }
        };
        join(join_all((0..WRITERS).map(writer)), killer).await;
        let ran = version(&client(server), "k").await;
        assert_eq!(ran, responded.load(Relaxed) as i64);
    })
    .await;
}
