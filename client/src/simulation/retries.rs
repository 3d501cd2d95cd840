//! Retries and dead letters:
//!
//! - An item keeps its id, and each claim has a higher count of deliveries, which never exceeds the
//!   maximum.
//! - A retried item is not delivered before its delay has passed.
//! - Every item is acknowledged or becomes one dead letter, the latter only after all its attempts.
//! - No counter, delay or ticket is left behind.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;

use bytes::Bytes;
use keystead_proto::mvccpb::event::EventType;
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, Faults, HOSTS};
use super::line::blocked_queue;
use super::queues::{delay_key, item_key};
use super::store::Store;
use super::{SETTLE, cancellable, millis, secs, simulate, together, without_faults};
use crate::recipes::queue::item::ClaimedItem;
use crate::types::error::Kind;

const ATTEMPTS: NonZeroU32 = NonZeroU32::new(3).expect("three is not zero");

/// What consumers know of an item, whose value is its key.
#[derive(Clone, Copy, Default)]
struct Record {
    deliveries: u64,
    hidden_until: Option<Instant>,
    may_be_acknowledged: bool,
    is_acknowledged: bool,
}

type Records = RefCell<BTreeMap<Bytes, Record>>;

async fn process(cluster: &Cluster, records: &Records, item: ClaimedItem) {
    let update = |change: &dyn Fn(&mut Record)| {
        change(
            records
                .borrow_mut()
                .get_mut(item.value())
                .expect("it was enqueued"),
        );
    };
    assert_eq!(item.value(), &format!("jobs/{}", item.id()));
    if !item.held() {
        return;
    }
    update(&|record| {
        let allowed = record.deliveries + 1..=ATTEMPTS.get().into();
        assert!(allowed.contains(&item.deliveries()), "wrong count");
        assert!(record.hidden_until <= Some(Instant::now()), "retried early");
        record.deliveries = item.deliveries();
    });
    sleep(millis(500)).await;
    match fastrand::u8(..5) {
        0 => {
            update(&|record| record.may_be_acknowledged = true);
            // After an outage, a lost response can hide that the claim had expired.
            if item.ack().await.is_ok() && cluster.faults == Faults::Mild {
                update(&|record| record.is_acknowledged = true);
            }
        }
        1 => drop(item),
        // To the others, a crash is the deletion of the claim.
        2 => cluster
            .shared
            .write(|store| store.unset(item.key().clone())),
        _ => {
            let (began, delay) = (Instant::now(), secs(fastrand::u64(..8)));
            let retried = cancellable(item.retry(delay)).await;
            if retried == Some(Ok(())) && cluster.faults == Faults::Mild {
                update(&|record| record.hidden_until = Some(began + delay));
            }
        }
    }
}

#[test]
fn retries_keep_their_invariants() {
    simulate(async |cluster, end| {
        let records = Records::default();
        let producer = async {
            for number in (0..).take_while(|_| Instant::now() < end) {
                let key = item_key(number);
                records.borrow_mut().insert(key.clone(), Record::default());
                cluster.shared.write(|store| store.set(key.clone(), key));
                sleep(millis(8000)).await;
            }
        };
        let consumers = together((0..HOSTS).map(async |host| {
            let queue = Cluster::client(host)
                .queue("jobs")
                .with_max_attempts(ATTEMPTS);
            while Instant::now() < end || queue.length().await != Ok(0) {
                match cancellable(queue.claim_within(millis(8000))).await {
                    Some(Ok(Some(item))) => process(cluster, &records, item).await,
                    Some(Err(error)) => assert_eq!(error.kind, Kind::Unavailable, "{error}"),
                    Some(Ok(None)) | None => {}
                }
            }
            sleep(SETTLE).await;
        }));
        tokio::join!(producer, consumers);
        let (store, mut dead_letters) = (cluster.store(), 0);
        for (key, record) in records.take() {
            let Some(dead) = store.keys.get(&[b"#dead/", &key[..]].concat()[..]) else {
                assert!(record.may_be_acknowledged, "{key:?} is lost");
                continue;
            };
            dead_letters += 1;
            assert!(dead.value == key && !record.is_acknowledged);
            let (history, lock) = (store.changes_from(0), [b"#claims/", &key[..]].concat());
            let removal = history.iter().rfind(|(_, kv)| kv.key == key);
            assert_eq!(
                removal.map(|(_, kv)| kv.mod_revision),
                Some(dead.mod_revision),
                "the move is not atomic"
            );
            let claims = history.iter().filter(|(kind, kv)| {
                *kind == EventType::Put && kv.key.starts_with(&lock) && !kv.value.is_empty()
            });
            assert!(
                claims.count() >= ATTEMPTS.get() as usize,
                "attempts were left"
            );
        }
        assert!(dead_letters > 0);
        assert_eq!(store.keys.len(), dead_letters, "{:?}", store.keys.keys());
    });
}

#[test]
fn a_cancelled_claim_is_no_attempt() {
    without_faults(async |cluster| {
        let (queue, mut deliveries) = (Cluster::client(0).queue("jobs"), 0);
        queue.enqueue("item").await.expect("no faults");
        for _ in 0..100 {
            if let Some(item) = cancellable(queue.claim()).await {
                deliveries += 1;
                assert_eq!(item.expect("no faults").deliveries(), deliveries);
            }
            sleep(millis(100)).await;
        }
        queue.claim().await.expect("no faults").set_delivered(false);
        queue.dequeue().await.expect("no faults");
        assert!(deliveries < 100 && cluster.store().keys.is_empty());
    });
}

#[test]
fn an_undelivered_claim_is_refunded_if_its_session_or_client_closes_first() {
    without_faults(async |cluster| {
        let client = Cluster::client(0);
        client
            .queue("jobs")
            .enqueue("item")
            .await
            .expect("no faults");
        let undelivered = async |ttl| {
            let item = client
                .queue("jobs")
                .with_ttl(ttl)
                .claim()
                .await
                .expect("no faults");
            item.set_delivered(false);
            item
        };

        let item = undelivered(secs(20)).await;
        cluster
            .shared
            .write(|store| store.revoke(item.lease()))
            .expect("it exists");
        drop(item);
        sleep(secs(1)).await;

        let item = undelivered(secs(30)).await;
        let (stopped, ()) = tokio::join!(client.end_sessions(), async {
            sleep(secs(1)).await;
            assert!(item.held());
            drop(item);
        });
        stopped.expect("no faults");
        assert_eq!(
            client.queue("jobs").claim().await.map(|it| it.deliveries()),
            Ok(1)
        );
    });
}

fn add_delayed(store: &mut Store, number: usize) {
    store.set(item_key(number), number.to_string());
    store.set(delay_key(number), "");
}

#[test]
fn the_delay_of_a_deleted_item_hides_no_other_item() {
    for dead_consumers in [0, 3] {
        without_faults(async |cluster| {
            let shared = &cluster.shared;
            shared.write(|store| (1..30).for_each(|it| add_delayed(store, it)));
            let queue = blocked_queue(cluster, dead_consumers, 0);

            let (item, ()) = tokio::join!(timeout(secs(5), queue.dequeue()), async {
                sleep(secs(2)).await;
                shared.write(|store| store.unset(item_key(1)));
                shared.write(|store| store.set(item_key(0), "old id"));
            });
            assert_eq!(item, Ok(Ok("old id".into())));
        });
    }
}

#[test]
fn a_deleted_item_costs_no_returned_item_its_turn_and_leaves_no_counter() {
    without_faults(async |cluster| {
        let (shared, queue) = (&cluster.shared, Cluster::client(0).queue("jobs"));
        shared.write(|store| (0..32).for_each(|it| store.set(item_key(it), "")));
        let mut held = Vec::new();
        for _ in 0..30 {
            held.push(queue.claim().await.expect("no faults"));
        }

        shared.write(|store| store.unset(item_key(1)));
        held[0].unlock().await.expect("no faults");
        let returned = queue.claim().await.expect("no faults");
        assert_eq!(returned.id(), held[0].id());

        held[1].unlock().await.expect("no faults");
        let _next = queue.claim().await.expect("no faults");
        let is_orphan = |key: &Bytes| key.windows(19).any(|it| it == held[1].id().as_bytes());
        assert!(!cluster.store().keys.keys().any(is_orphan));
    });
}

#[test]
fn a_queue_is_empty_only_without_a_free_item_whatever_was_deleted() {
    const IDS: usize = 400;
    without_faults(async |cluster| {
        let shared = &cluster.shared;
        shared.write(|store| (0..IDS / 2).for_each(|it| add_delayed(store, 2 * it)));
        let queues = [0, 1].map(|host| Cluster::client(host).queue("jobs"));

        for round in 0..60 {
            // In the counts, the delay of the deleted item often offsets the item that is freed.
            let [deleted, freed, delayed] = [(); 3].map(|()| fastrand::usize(..IDS));
            shared.write(|store| {
                add_delayed(store, delayed);
                store.unset(item_key(deleted));
                match store.keys.contains_key(&item_key(freed)) {
                    true => store.unset(delay_key(freed)),
                    false => store.set(item_key(freed), freed.to_string()),
                }
                if round % 20 == 0 {
                    store.compacted = store.revision();
                }
            });

            let exists = |key| cluster.store().keys.contains_key::<Bytes>(&key);
            let free = (0..IDS).filter(|it| exists(item_key(*it)) && !exists(delay_key(*it)));
            let mut free = BTreeSet::from_iter(free.map(|it| Bytes::from(it.to_string())));
            let queue = &queues[fastrand::usize(..2)];
            while let Some(item) = queue.dequeue_within(secs(0)).await.expect("no faults") {
                assert!(free.remove(&item));
            }
            assert_eq!(free.first(), None, "round {round}");
            shared.write(|store| store.unset(delay_key(deleted)));
        }
    });
}

#[test]
fn the_delays_of_another_history_hide_no_item() {
    without_faults(async |cluster| {
        let shared = &cluster.shared;
        shared.write(|store| (1..30).rev().for_each(|it| add_delayed(store, it)));
        let queue = Cluster::client(0).queue("jobs");
        assert_eq!(queue.dequeue_within(secs(0)).await, Ok(None));

        // A restore undoes the last item. The same revisions then lead to the same counts.
        shared.write(|store| {
            *store = Store::default();
            (2..30).rev().for_each(|it| add_delayed(store, it));
            store.set(item_key(0), "free");
            store.set(delay_key(1), "");
            store.set("unrelated", "");
        });
        assert_eq!(queue.dequeue_within(secs(0)).await, Ok(Some("free".into())));
    });
}

#[test]
fn a_forbidden_dead_letter_is_delayed_and_blocks_no_other_item() {
    without_faults(async |cluster| {
        cluster.shared.write(|store| {
            store.forbidden = Some(b"#dead/");
            (0..2).for_each(|it| store.set(item_key(it), it.to_string()));
        });
        let queue = Cluster::client(0)
            .queue("jobs")
            .with_max_attempts(NonZeroU32::MIN);
        let first = queue.claim().await.expect("no faults");
        first.unlock().await.expect("no faults");
        let second = queue.claim().await.expect("the first item is delayed");
        assert_eq!(second.value(), "1");
        assert_eq!(second.retry(secs(0)).await, Ok(()));
        assert_eq!(queue.dequeue_within(secs(60)).await, Ok(None));
        assert_eq!(queue.length().await, Ok(2));
    });
}
