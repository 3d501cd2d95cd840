//! The Rust client and Go's concurrency package use the same locks, elections, queues and barriers.

use std::process::{Command, Stdio};

use futures::future::join_all;
use keystead_client::Client;
use keystead_tests::{Server, oracle};

use super::{client as connect, eventually, increment, keys_below, number, on_each};

const WORKERS: usize = 3;
const ROUNDS: usize = 20;

/// Runs the Go program and the closure `rust` at the same time, on each server. Skips the test if
/// Go is missing.
async fn with_go(thing: &'static str, rust: impl AsyncFn(&mut Server)) {
    let Some(program) = oracle("concurrency") else {
        return;
    };
    on_each(async |server| {
        let endpoint = format!("http://{}", server.address());
        let mut go = Command::new(&program)
            .args(["-endpoint", &endpoint, "-contend", thing])
            .args([
                "-workers",
                &WORKERS.to_string(),
                "-rounds",
                &ROUNDS.to_string(),
            ])
            .stderr(Stdio::inherit())
            .spawn()
            .expect("the Go program can be run");
        rust(server).await;
        let status = tokio::task::spawn_blocking(move || go.wait()).await;
        let status = status.expect("no panic").expect("it can be waited for");
        assert!(status.success(), "{status}");
    })
    .await;
}

/// Three workers in Go and three in Rust increment a counter, each time while they hold `thing`.
async fn contend(thing: &'static str, counter: &'static str, round: impl AsyncFn(&Client)) {
    with_go(thing, async |server| {
        let rust = (0..WORKERS).map(async |_| {
            let client = connect(server);
            for _ in 0..ROUNDS {
                round(&client).await;
            }
        });
        join_all(rust).await;
        let client = connect(server);
        // The Go workers may finish later.
        eventually("every count", async || {
            let counted = number(&client, counter).await;
            (counted == 2 * (WORKERS * ROUNDS) as u64).then_some(())
        })
        .await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_mutex_of_go_and_the_lock_of_rust_exclude_each_other() {
    const COUNTER: &str = "contended/lock-counter";
    contend("lock", COUNTER, async |client| {
        let guard = client
            .lock("contended/lock")
            .lock()
            .await
            .expect("the lock is acquired");
        increment(client, COUNTER).await;
        guard.unlock().await.expect("the lock was held");
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn candidates_of_go_and_rust_lead_one_at_a_time() {
    const COUNTER: &str = "contended/election-counter";
    contend("election", COUNTER, async |client| {
        let election = client.election("contended/election");
        let leadership = election.campaign("rust").await.expect("it is elected");
        increment(client, COUNTER).await;
        leadership.resign().await.expect("it was the leader");
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn the_rwmutex_of_go_and_the_rwlock_of_rust_exclude_each_other() {
    const COUNTER: &str = "contended/rwlock-counter";
    contend("rwlock", COUNTER, async |client| {
        let lock = client.rwlock("contended/rwlock");
        let reader = lock.read().await.expect("the lock is acquired");
        // While this client holds a read lock, no writer changes the counter.
        let first = number(client, COUNTER).await;
        assert_eq!(number(client, COUNTER).await, first);
        reader.unlock().await.expect("the lock was held");
        let writer = lock.write().await.expect("the lock is acquired");
        increment(client, COUNTER).await;
        writer.unlock().await.expect("the lock was held");
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn every_item_of_a_queue_is_taken_once_by_go_or_rust() {
    const TAKEN: &str = "contended/taken/";
    with_go("queue", async |server| {
        join_all((0..WORKERS).map(async |worker| {
            let client = connect(server);
            let queue = client.queue("contended/queue");
            for round in 0..ROUNDS {
                let item = format!("rust-{worker}-{round}");
                queue.enqueue(item).await.expect("written");
                let item = queue.dequeue().await.expect("an item");
                let note = [TAKEN.as_bytes(), &item].concat();
                client.put(note, "").await.expect("written");
            }
        }))
        .await;
        let client = connect(server);
        // Workers take as many items as they add. If one was taken twice, another one would be
        // left.
        eventually("a note of every item", async || {
            let taken = keys_below(&client, TAKEN).await;
            (taken == 2 * (WORKERS * ROUNDS) as i64).then_some(())
        })
        .await;
        assert_eq!(keys_below(&client, "contended/queue/").await, 0);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn go_and_rust_wait_at_barriers_of_each_other() {
    with_go("barrier", async |server| {
        let client = connect(server);
        let own = client.barrier("contended/barrier-rust");
        assert!(own.hold().await.expect("the barrier is created"));
        // The Go program creates its barrier after it has seen this one.
        eventually("Go's barrier", async || {
            (keys_below(&client, "contended/barrier-go").await == 1).then_some(())
        })
        .await;
        let other = client.barrier("contended/barrier-go");
        let waiting = tokio::spawn(async move { other.wait().await });
        client.put("something", "").await.expect("written");
        assert!(!waiting.is_finished());
        assert!(own.release().await.expect("the barrier is removed"));
        waiting.await.expect("no panic").expect("the wait ends");
    })
    .await;
}
