//! Queues:
//!
//! - Every enqueued item is dequeued or acknowledged. With mild faults, that happens once.
//! - An item has one claim at a time.
//! - "Empty" is reported only if the cluster responded at the end of the time limit, and no item
//!   was available throughout.
//! - Consumers touch no other key, and leave no claim behind.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, Cut, Faults, HOSTS};
use super::{
    SETTLE, assert_outage, cancellable, millis, one_in, secs, simulate, together, without_faults,
};
use crate::recipes::queue::Queue;
use crate::recipes::queue::item::ClaimedItem;
use crate::types::error::{Kind, Result};

/// A plain key, an item of a nested queue, and the holder of a nested lock.
const FOREIGN: [&str; 3] = [
    "jobs/42",
    "jobs/failed/1736000000000000000",
    "jobs/lock/694d",
];

/// The key of an item of the queue `jobs`.
pub(super) fn item_key(number: usize) -> Bytes {
    format!("jobs/1{number:018}").into()
}

/// The key that delays that item.
pub(super) fn delay_key(number: usize) -> Bytes {
    [b"#claims/", &item_key(number)[..], b"/0"].concat().into()
}

struct Checker<'a> {
    cluster: &'a Cluster,
    enqueued: RefCell<BTreeSet<Bytes>>,
    /// How often each item was dequeued or acknowledged. Zero if an acknowledgement has an unknown
    /// outcome.
    consumed: RefCell<BTreeMap<Bytes, u32>>,
    claims: RefCell<BTreeMap<Bytes, Rc<ClaimedItem>>>,
}

impl Checker<'_> {
    async fn produce(&self, queue: &Queue, item: Bytes) {
        match queue.enqueue(item.clone()).await {
            Ok(()) => drop(self.enqueued.borrow_mut().insert(item)),
            Err(error) => assert_outage(&error),
        }
    }

    async fn consume(&self, queue: &Queue, host: usize) {
        let limit = if one_in(4) {
            Duration::ZERO
        } else {
            millis(4000)
        };
        let (end, revision) = (Instant::now() + limit, self.cluster.store().revision());
        let got = match fastrand::bool() {
            true => self.dequeue(queue, limit).await,
            false => self.claim(queue, limit).await,
        };
        match got {
            Some(Ok(false)) => {
                self.cluster
                    .assert_responded(host, end, "the queue is empty");
                self.check_was_empty(revision);
            }
            Some(Err(error)) => assert_eq!(error.kind, Kind::Unavailable, "{error}"),
            Some(Ok(true)) | None => {}
        }
    }

    /// Returns whether there was an item. `None` if the call was cancelled.
    async fn dequeue(&self, queue: &Queue, limit: Duration) -> Option<Result<bool>> {
        let item = cancellable(queue.dequeue_within(limit)).await?;
        Some(item.map(|item| item.map(|item| self.count(item, 1)).is_some()))
    }

    /// Like [`Checker::dequeue`].
    async fn claim(&self, queue: &Queue, limit: Duration) -> Option<Result<bool>> {
        let claim = match cancellable(queue.claim_within(limit)).await? {
            Ok(Some(claim)) => Rc::new(claim),
            other => return Some(other.map(|_| false)),
        };
        let item = claim.value().clone();
        let earlier = self.claims.borrow_mut().insert(item.clone(), claim.clone());
        assert!(
            earlier.is_none_or(|it| !it.held()),
            "{item:?} has two claims"
        );
        sleep(millis(if one_in(10) { 15_000 } else { 500 })).await;
        self.claims
            .borrow_mut()
            .retain(|_, other| !Rc::ptr_eq(other, &claim));
        if !one_in(4) {
            match cancellable(claim.ack()).await {
                Some(Ok(())) => self.count(item, 1),
                Some(Err(error)) if error.kind == Kind::LockLost => {
                    assert_eq!(self.cluster.faults, Faults::Severe, "{error}");
                }
                _ => self.count(item, 0),
            }
        }
        Some(Ok(true))
    }

    fn count(&self, item: Bytes, times: u32) {
        assert!(item.starts_with(b"item"), "{item:?} is not an item");
        let mut consumed = self.consumed.borrow_mut();
        let count = consumed.entry(item.clone()).or_default();
        *count += times;
        assert!(
            *count <= 1 || self.cluster.faults == Faults::Severe,
            "{item:?} was consumed twice"
        );
    }

    /// Fails if an item has existed without a claim since `revision`.
    fn check_was_empty(&self, revision: i64) {
        let store = self.cluster.store();
        let changed = store.changes_from(revision + 1).iter().map(|(_, kv)| kv);
        let keys = Vec::from_iter(store.keys.values().chain(changed).map(|kv| &kv.key));
        for kv in store
            .keys
            .values()
            .filter(|kv| kv.value.starts_with(b"item") && kv.mod_revision <= revision)
        {
            let claims = [b"#claims/", &kv.key[..]].concat();
            assert!(
                keys.iter().any(|key| key.starts_with(&claims)),
                "the queue was not empty"
            );
        }
    }
}

#[test]
fn queues_keep_their_invariants() {
    simulate(async |cluster, end| {
        FOREIGN
            .into_iter()
            .for_each(|key| cluster.shared.write(|store| store.set(key, "foreign")));
        let checker = Checker {
            cluster,
            enqueued: RefCell::default(),
            consumed: RefCell::default(),
            claims: RefCell::default(),
        };
        let queues = Vec::from_iter((0..HOSTS).map(|host| Cluster::client(host).queue("jobs")));
        let producers = together((0..HOSTS).map(async |host| {
            for number in (0..).take_while(|_| Instant::now() < end) {
                checker
                    .produce(&queues[host], format!("item {host}.{number}").into())
                    .await;
                sleep(millis(6000)).await;
            }
        }));
        let consumers = together((0..2 * HOSTS).map(async |number| {
            while Instant::now() < end {
                checker
                    .consume(&queues[number % HOSTS], number % HOSTS)
                    .await;
                sleep(millis(2000)).await;
            }
        }));
        tokio::join!(producers, consumers);
        sleep(SETTLE).await;
        while let Some(item) = queues[0]
            .dequeue_within(Duration::ZERO)
            .await
            .expect("the faults have ended")
        {
            checker.count(item, 1);
        }
        let (enqueued, consumed) = (checker.enqueued.borrow(), checker.consumed.borrow());
        assert_eq!(
            enqueued.iter().find(|item| !consumed.contains_key(*item)),
            None,
            "an item is lost"
        );
        assert!(enqueued.len() >= 5, "the faults leave too few items");
        assert_eq!(Vec::from_iter(cluster.store().keys.keys()), FOREIGN);
    });
}

#[test]
fn a_backlog_keeps_its_order_with_skewed_clocks_and_returned_items() {
    const ITEMS: usize = 600;
    without_faults(async |cluster| {
        for number in 0..ITEMS {
            let skew = if one_in(40) {
                fastrand::usize(..600)
            } else {
                300
            };
            let key = item_key((number + skew) * ITEMS + number);
            cluster
                .shared
                .write(|store| store.set(key, number.to_string()));
        }
        let queue = Cluster::client(0).queue("jobs");
        let (mut free, mut held) = (BTreeSet::from_iter(0..ITEMS), Vec::new());
        while let Some(oldest) = free.pop_first() {
            let item = queue.claim_within(Duration::ZERO).await.expect("no faults");
            let item = item.expect("an item is free");
            assert_eq!(item.value(), &oldest.to_string());
            held.push((oldest, item));
            while held.len() > free.len().min(20) {
                let (number, item) = held.swap_remove(fastrand::usize(..held.len()));
                if one_in(10) {
                    item.unlock().await.expect("no faults");
                    free.insert(number);
                } else {
                    item.ack().await.expect("no faults");
                }
            }
        }
        assert_eq!(cluster.store().keys.keys().next(), None);
    });
}

#[test]
fn the_length_counts_only_the_queues_own_items() {
    for items in [0, 3, 700] {
        without_faults(async |cluster| {
            cluster.shared.write(|store| {
                (0..items).for_each(|it| store.set(item_key(it * 300_000_000_000), ""));
                for number in 0..300 {
                    store.set(format!("jobs/{number}"), "");
                    store.set(format!("jobs/1/{number:019}"), "");
                    store.set(format!("jobs/42/{number:019}"), "");
                }
            });
            assert_eq!(
                Cluster::client(0).queue("jobs").length().await,
                Ok(items as u64)
            );
        });
    }
}

#[test]
fn a_stalled_consumer_delays_the_others_only_briefly() {
    without_faults(async |cluster| {
        let [stalled, alive] =
            [0, 1].map(|host| Cluster::client(host).queue("jobs").with_ttl(secs(300)));
        for queue in vec![stalled; 50] {
            tokio::spawn(async move { queue.claim().await.map(drop) });
        }
        sleep(secs(1)).await;
        cluster.cut(0, Cut::Silence, secs(300));
        let began = Instant::now();
        alive.enqueue("item").await.expect("no faults");
        let _ = alive.claim().await.expect("no faults");
        assert!(began.elapsed() < secs(4), "{:?}", began.elapsed());
    });
}

#[test]
fn contention_is_reported_neither_as_an_outage_nor_as_an_empty_queue() {
    const CONSUMERS: usize = 150;
    without_faults(async |cluster| {
        (0..CONSUMERS).for_each(|it| cluster.shared.write(|store| store.set(item_key(it), "")));
        // Enough for any one request, and too little for all consumers ahead.
        let client = Cluster::client(0).with_deadline(Duration::from_millis(100));
        together((0..CONSUMERS).map(async |_| {
            let item = client.queue("jobs").dequeue_within(Duration::ZERO).await;
            assert_eq!(item, Ok(Some(Bytes::new())));
        }))
        .await;
    });
}

#[test]
fn polling_an_idle_queue_writes_nothing() {
    without_faults(async |cluster| {
        let (client, mut revisions) = (Cluster::client(0), BTreeSet::new());
        for _ in 0..5 {
            assert_eq!(client.queue("jobs").dequeue_within(secs(1)).await, Ok(None));
            sleep(secs(1)).await;
            revisions.insert(cluster.store().revision());
        }
        assert_eq!(revisions.len(), 1);
    });
}
