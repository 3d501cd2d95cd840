//! The line of a queue's consumers neither extends a time limit nor makes a call fail.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::cluster::Cluster;
use super::queues::item_key;
use super::{secs, together, without_faults};
use crate::kv::put::Put;
use crate::recipes::queue::Queue;
use crate::txn::{Op, Txn};
use crate::types::error::Kind;

fn ticket(number: usize) -> String {
    format!("#claims/jobs/waiting/dead{number}")
}

/// A queue with free items, and with tickets of dead consumers that never expire.
pub(super) fn blocked_queue(cluster: &Cluster, dead: usize, items: usize) -> Queue {
    cluster.shared.write(|store| {
        (0..dead).for_each(|it| store.set(ticket(it), ""));
        (0..items).for_each(|it| store.set(item_key(it), ""));
    });
    Cluster::client(0).queue("jobs")
}

#[test]
fn dead_consumers_do_not_extend_a_time_limit() {
    // The dead consumers, the items, the callers, their limit and the longest call in milliseconds.
    for (dead, items, callers, limit, most) in [
        (1, 1, 1, 0, 150),
        (100, 1, 1, 0, 150),
        (100, 1000, 1, 0, 1500),
        // The last caller may lose four races, and waits for `OVERDUE_PATIENCE` after each.
        // Each of its five attempts also has 100 ms for its requests: 4 * 500 + 5 * 100.
        (100, 5, 5, 0, 2500),
        (100, 1, 1, 500, 1500),
        (300, 1, 1, 3000, 4000),
    ] {
        without_faults(async |cluster| {
            let (queue, began) = (blocked_queue(cluster, dead, items), Instant::now());
            together((0..callers).map(async |_| {
                let item = queue.dequeue_within(Duration::from_millis(limit)).await;
                assert_eq!(item, Ok(Some("".into())));
            }))
            .await;
            let took = began.elapsed().as_millis();
            assert!(
                took < most,
                "{took} ms behind {dead} with a limit of {limit} ms"
            );
        });
    }
}

#[test]
fn a_long_line_that_moves_does_not_extend_a_time_limit() {
    without_faults(async |cluster| {
        let queue = blocked_queue(cluster, 100, 1);
        let four_seconds = async {
            for number in 0..40 {
                sleep(secs(1) / 10).await;
                cluster.shared.write(|store| store.unset(ticket(number)));
            }
        };
        tokio::select! {
            () = four_seconds => panic!("the call exceeds its overtime"),
            item = queue.claim_within(secs(1)) => assert!(matches!(item, Ok(Some(_)))),
        }
    });
}

#[test]
fn any_number_of_dead_consumers_delays_a_waiting_one_by_at_most_three_seconds() {
    for (dead, they_expire) in [(1, false), (1000, false), (1000, true)] {
        without_faults(async |cluster| {
            let queue = blocked_queue(cluster, dead, 0);
            let three_seconds = async {
                sleep(secs(20)).await;
                cluster.shared.write(|store| store.set(item_key(0), ""));
                for number in 0..10 {
                    sleep(secs(3) / 10).await;
                    if they_expire {
                        cluster.shared.write(|store| store.unset(ticket(number)));
                    }
                }
            };
            tokio::select! {
                () = three_seconds => panic!("the item waits behind {dead} consumers"),
                item = queue.claim() => assert!(item.is_ok()),
            }
        });
    }
}

#[test]
fn a_client_notices_that_the_ticket_ahead_left_before_its_watch_began() {
    without_faults(async |cluster| {
        let queue = blocked_queue(cluster, 2, 1);
        let offers = Txn::when([]).then([0, 1].map(|it| Op::Put(Put::new(ticket(it), ""))));
        Cluster::client(1).txn(offers).await.expect("no faults");

        let before_join = cluster.store().keys.len();
        let both_leave = async {
            while cluster.store().keys.len() == before_join {
                sleep(Duration::from_millis(1)).await;
            }
            for number in [1, 0] {
                cluster.shared.write(|store| store.unset(ticket(number)));
                sleep(secs(1) / 4).await;
            }
        };
        tokio::select! {
            () = both_leave => panic!("the client waits although it is first"),
            item = queue.claim() => assert!(item.is_ok()),
        }
    });
}

#[test]
fn clients_take_turns_and_the_calls_of_each_are_served_in_order() {
    without_faults(async |cluster| {
        let queues = [0, 1].map(|host| Cluster::client(host).queue("jobs"));
        let mut calls = Vec::new();
        for client in [0, 0, 0, 1, 1] {
            let queue = queues[client].clone();
            calls.push(tokio::spawn(async move { queue.dequeue().await }));
            sleep(secs(2)).await;
        }

        let requests = || cluster.shared.traffic.lock().requests;
        let before = requests();
        sleep(secs(3)).await;
        assert_eq!(requests(), before, "an idle queue is polled");

        for number in 0..5 {
            cluster
                .shared
                .write(|store| store.set(item_key(number), number.to_string()));
            sleep(secs(1)).await;
        }
        for (call, item) in calls.into_iter().zip(["0", "2", "4", "1", "3"]) {
            assert_eq!(call.await.expect("no panic"), Ok(item.into()));
        }
    });
}

#[test]
fn a_call_that_is_not_polled_delays_the_others_of_its_client_only_briefly() {
    without_faults(async |cluster| {
        let queue = blocked_queue(cluster, 0, 0);
        let mut blocked = Box::pin(queue.claim());
        assert!(timeout(secs(1), &mut blocked).await.is_err());
        queue.enqueue("item").await.expect("no faults");
        assert!(matches!(timeout(secs(3), queue.claim()).await, Ok(Ok(_))));
    });
}

#[test]
fn a_shutdown_ends_all_waiting_calls() {
    without_faults(async |cluster| {
        let client = Cluster::client(0);
        let calls = together((0..3).map(async |_| {
            let ended = client.queue("jobs").claim().await;
            assert_eq!(ended.err().map(|it| it.kind), Some(Kind::Closed));
        }));
        tokio::join!(calls, async {
            sleep(secs(1)).await;
            client.shutdown().await.expect("no faults");
        });
        assert!(cluster.store().keys.is_empty());
    });
}

#[test]
fn closing_a_session_ends_only_the_calls_that_use_it() {
    without_faults(async |_| {
        let client = Cluster::client(0);
        let session = client.session(secs(10)).await.expect("no faults");
        let queue = client.queue("jobs");
        let with_session = async {
            let ended = queue.clone().with_session(&session).claim().await;
            assert_eq!(ended.err().map(|it| it.kind), Some(Kind::LeaseNotFound));
            queue.enqueue("item").await.expect("no faults");
        };

        let ((), other, ()) = tokio::join!(with_session, queue.dequeue(), async {
            sleep(secs(1)).await;
            session.close().await.expect("no faults");
        });
        assert_eq!(other, Ok("item".into()));
    });
}

#[test]
fn a_caller_that_cancels_each_claim_passes_a_dead_consumer() {
    for interval in [secs(1), secs(1) / 5] {
        without_faults(async |cluster| {
            let (queue, began) = (blocked_queue(cluster, 1, 1), Instant::now());
            while !matches!(timeout(interval, queue.claim()).await, Ok(Ok(_))) {
                assert!(began.elapsed() < secs(4));
            }
        });
    }
}

#[test]
fn calls_with_a_short_limit_evict_a_dead_consumer() {
    without_faults(async |cluster| {
        let queue = blocked_queue(cluster, 1, 10);
        for _ in 0..10 {
            assert_eq!(queue.dequeue_within(secs(1) / 5).await, Ok(Some("".into())));
        }
        assert!(!cluster.store().keys.contains_key(ticket(0).as_bytes()));
    });
}

#[test]
fn offers_adapt_to_a_low_limit_of_operations() {
    for most in [6, 32] {
        without_faults(async |cluster| {
            cluster.shared.write(|store| store.max_txn_ops = Some(most));
            let _ = blocked_queue(cluster, 10, 40);
            together((0..40).map(async |_| {
                let queue = Cluster::client(0).queue("jobs");
                let item = queue.claim().await.expect("no faults");
                item.ack().await.expect("no faults");
            }))
            .await;
        });
    }
}

#[test]
fn workers_that_loop_over_short_calls_keep_their_places() {
    const ITEMS: usize = 10;
    for cancels in [false, true] {
        without_faults(async |cluster| {
            let workers = together((0..30).map(async |number| {
                let queue = Cluster::client(0).queue("jobs");
                sleep(secs(number) / 30).await;
                loop {
                    let claimed = match cancels {
                        true => timeout(secs(1), queue.claim()).await.ok().transpose(),
                        false => queue.claim_within(secs(1)).await,
                    };
                    if let Some(item) = claimed.expect("no faults") {
                        item.ack().await.expect("no faults");
                    }
                }
            }));
            let producer = async {
                let queue = Cluster::client(1).queue("jobs");
                sleep(secs(4)).await;
                let before = cluster.store().revision();
                for _ in 0..ITEMS {
                    queue.enqueue("item").await.expect("no faults");
                    sleep(secs(3) / 2).await;
                }
                assert_eq!(queue.length().await, Ok(0));
                (cluster.store().revision() - before) as usize
            };
            tokio::select! {
                () = workers => unreachable!("they loop"),
                writes = producer => assert!(writes <= 6 * ITEMS, "{writes} writes"),
            }

            sleep(secs(1) / 4).await;
            assert!(cluster.store().keys.is_empty(), "a ticket remains");
        });
    }
}
