//! The reader-writer lock, the semaphore, the barrier and the queue.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::future::join_all;
use keystead_client::{KeyRange, Kind};

use super::{client as connect, eventually, increment, keys_below, number, on_each};

#[tokio::test]
async fn readers_share_the_lock_writers_hold_it_alone_and_new_readers_wait_for_a_waiting_writer() {
    on_each(async |server| {
        let client = connect(server);
        let lock = client.rwlock("locks/x");
        let first = lock.read().await.expect("free");
        let second = lock
            .try_read()
            .await
            .expect("a response")
            .expect("readers share");
        assert!(first.key().starts_with(b"locks/x/read/"));
        assert!(lock.try_write().await.expect("a response").is_none());
        let writer = tokio::spawn({
            let lock = lock.clone();
            async move { lock.write().await }
        });
        eventually("the writer in the queue", async || {
            (keys_below(&client, "locks/x/write/").await == 1).then_some(())
        })
        .await;
        assert!(lock.try_read().await.expect("a response").is_none());
        first.unlock().await.expect("it was held");
        second.unlock().await.expect("it was held");
        let writer = writer.await.expect("no panic").expect("it is acquired");
        assert!(lock.try_read().await.expect("a response").is_none());
        assert!(lock.try_write().await.expect("a response").is_none());
        writer.put("data", "v").await.expect("the lock is held");
        writer.unlock().await.expect("it was held");
        drop(lock.try_read().await.expect("a response").expect("free"));
        eventually("all keys to be removed", async || {
            (keys_below(&client, "locks/").await == 0).then_some(())
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn writers_of_several_clients_exclude_each_other() {
    on_each(async |server| {
        let client = connect(server);
        join_all((0..3).map(async |_| {
            let own = connect(server);
            for _ in 0..10 {
                let writer = own.rwlock("locks/x").write().await.expect("it is acquired");
                increment(&own, "counter").await;
                writer.unlock().await.expect("it was held");
            }
        }))
        .await;
        assert_eq!(number(&client, "counter").await, 30);
    })
    .await;
}

#[tokio::test]
async fn a_semaphore_grants_exactly_its_number_of_permits() {
    const TWO: NonZeroU32 = NonZeroU32::new(2).expect("two is not zero");
    on_each(async |server| {
        let client = connect(server);
        let (inside, most) = (AtomicUsize::new(0), AtomicUsize::new(0));
        join_all((0..6).map(async |_| {
            let own = connect(server);
            for _ in 0..5 {
                let permit = own
                    .semaphore("semaphores/x", TWO)
                    .acquire()
                    .await
                    .expect("it is acquired");
                most.fetch_max(inside.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                own.get("something").await.expect("a read");
                inside.fetch_sub(1, Ordering::SeqCst);
                permit.unlock().await.expect("it was held");
            }
        }))
        .await;
        assert!(most.load(Ordering::SeqCst) <= 2, "{most:?}");
        let semaphore = client.semaphore("semaphores/x", TWO);
        let held = [(); 2].map(|()| semaphore.try_acquire());
        let held: Vec<_> = join_all(held).await;
        assert!(held.iter().all(|permit| matches!(permit, Ok(Some(_)))));
        assert!(semaphore.try_acquire().await.expect("a response").is_none());
    })
    .await;
}

#[tokio::test]
async fn a_barrier_holds_until_it_is_released() {
    on_each(async |server| {
        let client = connect(server);
        let barrier = client.barrier("barriers/x");
        barrier.wait().await.expect("the barrier does not exist");
        assert!(barrier.hold().await.expect("the barrier is created"));
        assert!(!barrier.hold().await.expect("the barrier exists"));
        let waiting = tokio::spawn({
            let barrier = barrier.clone();
            async move { barrier.wait().await }
        });
        // The barrier exists until `release`, so the wait cannot have ended yet.
        client.put("before", "v").await.expect("written");
        assert!(!waiting.is_finished());
        assert!(barrier.release().await.expect("the barrier is removed"));
        waiting.await.expect("no panic").expect("the wait ends");
        assert!(
            !barrier
                .release()
                .await
                .expect("the barrier is already removed")
        );
    })
    .await;
}

#[tokio::test]
async fn every_item_of_a_queue_is_taken_once_and_in_order() {
    const ITEMS: usize = 40;
    on_each(async |server| {
        let client = connect(server);
        let queue = client.queue("queues/x");
        let takers = join_all((0..4).map(async |_| {
            let own = connect(server).queue("queues/x");
            let mut taken = Vec::new();
            for _ in 0..ITEMS / 4 {
                let item = own.dequeue().await.expect("an item");
                taken.push(
                    String::from_utf8_lossy(&item)
                        .parse::<usize>()
                        .expect("a number"),
                );
            }
            taken
        }));
        let fill = async {
            for item in 0..ITEMS {
                queue.enqueue(item.to_string()).await.expect("written");
            }
        };
        let (taken, ()) = tokio::join!(takers, fill);
        assert!(taken.iter().all(|taken| taken.is_sorted()), "{taken:?}");
        let all: BTreeSet<usize> = taken.into_iter().flatten().collect();
        assert_eq!(all, (0..ITEMS).collect());
        let left = client
            .range(keystead_client::Range::new(KeyRange::prefix("queues/")))
            .await;
        assert_eq!(left.expect("a read").kvs, []);
    })
    .await;
}

#[tokio::test]
async fn a_claimed_item_returns_to_its_place_when_its_session_ends() {
    on_each(async |server| {
        let client = connect(server);
        let queue = client.queue("jobs");
        for item in ["first", "second", "third"] {
            queue.enqueue(item).await.expect("written");
        }
        let dying = connect(server).queue("jobs");
        let lost = dying.claim().await.expect("an item");
        assert_eq!(queue.dequeue().await.expect("an item"), "second");
        client.revoke(lost.lease()).await.expect("it exists");
        let again = queue.claim().await.expect("an item");
        assert_eq!(again.value(), "first");
        assert!(again.fencing_token() > lost.fencing_token());
        let refused = lost.ack().await.expect_err("the claim is lost");
        assert_eq!(refused.kind, Kind::LockLost);
        again.ack().await.expect("the claim is held");
        assert_eq!(keys_below(&client, "").await, 1);
    })
    .await;
}

#[tokio::test]
async fn an_item_whose_consumers_crash_becomes_a_dead_letter() {
    on_each(async |server| {
        let client = connect(server);
        let queue = client.queue("app/jobs").with_max_attempts(NonZeroU32::MIN);
        for item in ["bad", "good"] {
            queue.enqueue(item).await.expect("written");
        }
        client.put("app/jobs/42", "no item").await.expect("written");
        let crashed = connect(server)
            .queue("app/jobs")
            .claim()
            .await
            .expect("an item");
        assert_eq!(queue.length().await, Ok(2));
        let same_id = format!("app/#dead/jobs/{}", crashed.id());
        client.put(same_id, "earlier").await.expect("written");
        client.revoke(crashed.lease()).await.expect("it exists");
        let good = queue.claim().await.expect("an item");
        assert_eq!(good.value(), "good");
        for letter in ["earlier", "bad"] {
            assert_eq!(
                client.queue("app/#dead/jobs").dequeue().await,
                Ok(letter.into())
            );
        }
        // A consumer of another kind takes the item and leaves its counter.
        good.unlock().await.expect("it was held");
        client
            .delete(format!("app/jobs/{}", good.id()))
            .await
            .expect("deleted");
        assert_eq!(queue.dequeue_within(Duration::ZERO).await, Ok(None));
        assert_eq!(keys_below(&client, "app/#claims/jobs/deliveries").await, 0);
        for wrong in [
            queue.with_dead_letter("app/jobs"),
            client.queue("a").with_dead_letter("b"),
        ] {
            assert_eq!(
                wrong.claim().await.err().map(|it| it.kind),
                Some(Kind::InvalidArgument)
            );
        }
    })
    .await;
}
