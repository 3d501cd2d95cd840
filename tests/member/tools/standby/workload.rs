//! The Rust client and Go's clientv3 (tests/oracle/concurrency/move.go) during a move. Each holds a
//! lock, waits for the other's, writes new keys under its lock, and watches the keys of both.

use std::collections::BTreeSet;
use std::process::Stdio;
use std::time::{Duration, Instant};

use keystead_client::bytes::Bytes;
use keystead_client::{Client, KeyRange, Kind, LockGuard, Notice, Range, Watch, Watcher};
use keystead_tests::{eventually, oracle};
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::site::{Access, TIMEOUT, client};

/// Writes, as revision and key.
type Writes = Vec<(i64, Bytes)>;

/// Both clients at work.
pub struct Workload {
    go: Child,
    client: Client,
    watcher: Watcher,
    stop: oneshot::Sender<()>,
    writer: JoinHandle<(LockGuard, Writes)>,
    waiter: JoinHandle<keystead_client::Result<LockGuard>>,
}

impl Workload {
    /// Starts the clients and waits until each has one lock and waits for the other. `None` if Go
    /// is not installed.
    pub async fn start(endpoints: &str, access: &Access) -> Option<Workload> {
        let program = oracle("concurrency")?;
        let client = client(endpoints, access);
        let watcher = client.watch(Watch::new(KeyRange::prefix("move/data/")));
        let watcher = watcher.await.expect("a watch");
        let own = client.lock("move/locks/rust");
        let guard = own.lock().await.expect("a free lock");
        let mut go = Command::new(program);
        go.args(["-move", "-endpoint", endpoints])
            .envs(access.clone());
        go.stdin(Stdio::piped()).stdout(Stdio::piped());
        let go = go.kill_on_drop(true).spawn().expect("Go's client starts");
        wait_for_keys(&client, "move/locks/", 3).await;
        let other = client.lock("move/locks/go");
        let waiter = tokio::spawn(async move { other.lock().await });
        wait_for_keys(&client, "move/locks/", 4).await;
        let (stop, stopped) = oneshot::channel();
        Some(Workload {
            go,
            client,
            watcher,
            stop,
            writer: tokio::spawn(write(guard, stopped)),
            waiter,
        })
    }

    /// Waits until both clients have written some more keys.
    pub async fn advance(&self) {
        for prefix in ["move/data/go/", "move/data/rust/"] {
            let before = wait_for_keys(&self.client, prefix, 0).await;
            wait_for_keys(&self.client, prefix, before + 20).await;
        }
    }

    /// Stops the clients. Checks that they lost no write, event or lock, and that the locks can
    /// still change hands.
    pub async fn stop_and_check(mut self) {
        self.stop.send(()).ok();
        let (guard, acknowledged) = self.writer.await.expect("the writer kept its lock");
        assert!(!self.waiter.is_finished(), "the wait for Go's lock ended");
        drop(self.go.stdin.take());
        let acquired = timeout(TIMEOUT, self.waiter).await.expect("Go unlocks");
        let _acquired = acquired.expect("the task ends").expect("the lock");
        guard.unlock().await.expect("it was held");
        let go = timeout(TIMEOUT, self.go.wait_with_output()).await;
        let go = go.expect("Go gets the lock").expect("its output");
        print!("{}", String::from_utf8_lossy(&go.stdout));
        assert!(go.status.success(), "{go:?}");

        let stored = self
            .client
            .range(Range::new(KeyRange::prefix("move/data/")));
        let stored = stored.await.expect("a read").kvs.into_iter();
        let stored = BTreeSet::from_iter(stored.map(|kv| (kv.mod_revision, kv.key)));
        for write in &acknowledged {
            assert!(stored.contains(write), "{write:?} is lost");
        }
        let seen = events(&self.watcher, stored.len()).await;
        assert_eq!(seen, Vec::from_iter(stored));
    }
}

/// Writes until it is stopped. Returns the acknowledged writes.
async fn write(guard: LockGuard, mut stopped: oneshot::Receiver<()>) -> (LockGuard, Writes) {
    let (mut acknowledged, mut failures) = (Writes::new(), BTreeSet::new());
    let (mut last, mut pause) = (Instant::now(), Duration::ZERO);
    for number in 0.. {
        if stopped.try_recv().is_ok() {
            break;
        }
        let key = Bytes::from(format!("move/data/rust/{number}"));
        match guard.put(key.clone(), "").await {
            Ok(written) => {
                acknowledged.push((written.header.revision, key));
                (last, pause) = (Instant::now(), pause.max(last.elapsed()));
            }
            Err(error) => {
                assert_ne!(error.kind, Kind::LockLost, "{error}");
                failures.insert(error.message);
            }
        }
        sleep(Duration::from_millis(20)).await;
    }
    let writes = acknowledged.len();
    println!("Rust: {writes} writes, longest pause {pause:?}, errors {failures:?}");
    (guard, acknowledged)
}

async fn events(watcher: &Watcher, count: usize) -> Writes {
    let mut seen = Writes::new();
    while seen.len() < count {
        let notice = timeout(TIMEOUT, watcher.next()).await.expect("an event");
        match notice.expect("the watch continues") {
            Some(Notice::Events { events, .. }) => {
                seen.extend(events.into_iter().map(|it| (it.kv.mod_revision, it.kv.key)));
            }
            Some(
                Notice::Progress { .. } | Notice::Disconnected { .. } | Notice::Resumed { .. },
            ) => {}
            other => panic!("the watch lost its place: {other:?}"),
        }
    }
    seen
}

/// Waits until at least `count` keys have the prefix, and returns their number.
async fn wait_for_keys(client: &Client, prefix: &'static str, count: i64) -> i64 {
    let range = Range {
        count_only: true,
        ..Range::new(KeyRange::prefix(prefix))
    };
    eventually(&format!("{count} keys below {prefix}"), async || {
        let found = client.range(range.clone()).await.ok()?.count;
        (found >= count).then_some(found)
    })
    .await
}
