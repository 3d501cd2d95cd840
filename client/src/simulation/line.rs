//! The line of a queue's consumers neither extends a time limit nor makes a call fail.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::cluster::Cluster;
use super::queues::item_key;
use super::{secs, together, without_faults};
use crate::recipes::queue::Queue;

fn ticket(number: usize) -> String {
    format!("#claims/jobs/waiting/dead{number}")
}

/// A queue with free items, and with tickets of dead consumers that never expire.
fn blocked_queue(cluster: &Cluster, dead: usize, items: usize) -> Queue {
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
        (100, 5, 5, 0, 1500),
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
fn offers_and_evictions_adapt_to_a_low_limit_of_operations() {
    for most in [6, 32] {
        without_faults(async |cluster| {
            cluster.shared.write(|store| store.max_txn_ops = Some(most));
            let queue = blocked_queue(cluster, 10, 40);
            together((0..40).map(async |_| {
                let item = queue.claim().await.expect("no faults");
                item.ack().await.expect("no faults");
            }))
            .await;
        });
    }
}
