//! The client releases memory, descriptors, tasks and leases when watches, sessions and locks
//! close. These are measured for a whole process, so each measurement runs in a process without
//! other tests: this test binary again, with one of the ignored tests below.

use std::env;
use std::fs;
use std::process::Command;
use std::time::Duration;

use futures::future::join_all;
use keystead_client::{Client, ConnectOptions, KeyRange, Notice, Op, Put, Txn, Watch};
use keystead_tests::{Kind, Server, is_long};

use super::{TIMEOUT, eventually, keys_below, on_each};

/// The environment variable that gives the process the URL of the member.
const MEMBER: &str = "KEYSTEAD_TEST_MEMBER";
/// How many watches, sessions and locks are open at a time.
const CONCURRENT: usize = 20;
/// If the server is slow, the client makes a new connection. Each open stream may then keep an
/// older one, with its task.
const OLD_CONNECTIONS: usize = 3;
const MB: u64 = 1 << 20;

/// Runs one of the ignored tests against `server` in a separate process.
async fn run_alone(name: &str, server: &Server) {
    let mut command = Command::new(env::current_exe().expect("a test has a path"));
    command
        .args(["--exact", "--ignored", "--nocapture"])
        .arg(format!("client::leaks::{name}"))
        .env(MEMBER, format!("http://{}", server.address()));
    // etcd takes most of an hour with the sizes of the long run.
    if server.kind() == Kind::Etcd {
        command.env_remove("KEYSTEAD_TEST_LONG");
    }
    let run = tokio::task::spawn_blocking(move || command.output());
    let output = run
        .await
        .expect("the task does not panic")
        .expect("the test binary can be started");
    let stdout = String::from_utf8_lossy(&output.stdout);
    println!("{:?}: {stdout}", server.kind());
    let ran = output.status.success() && stdout.contains("1 passed");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(ran, "{:?}: {stdout}{stderr}", server.kind());
}

#[tokio::test]
async fn closed_watches_sessions_and_locks_release_all_resources() {
    on_each(async |server| run_alone("subprocess_open_and_close", server).await).await;
}

#[tokio::test]
async fn a_watch_replays_a_long_history_in_little_memory() {
    on_each(async |server| run_alone("subprocess_replay", server).await).await;
}

fn member() -> Client {
    let endpoint = env::var(MEMBER).expect("run_alone sets the variable");
    let mut options = ConnectOptions::new([endpoint]);
    options.call.deadline = TIMEOUT;
    Client::lazy(options).expect("the endpoint is a URL")
}

/// The anonymous memory of this process.
fn anonymous_bytes() -> u64 {
    let status = fs::read_to_string("/proc/self/status").expect("/proc is readable");
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let line = line.expect("the kernel reports RssAnon");
    let kilobytes = line.trim().trim_end_matches(" kB").parse::<u64>();
    kilobytes.expect("a number") * 1024
}

fn descriptors() -> usize {
    let open = fs::read_dir("/proc/self/fd").expect("/proc is readable");
    open.count()
}

fn tasks() -> usize {
    let runtime = tokio::runtime::Handle::current();
    runtime.metrics().num_alive_tasks()
}

/// Opens `CONCURRENT` watches, sessions and locks. Closes every other one explicitly and drops the
/// rest.
async fn round(client: &Client) {
    let watch = || Watch::new(KeyRange::prefix("watched/"));
    let watchers = join_all((0..CONCURRENT).map(|_| client.watch(watch()))).await;
    for (number, watcher) in watchers.into_iter().enumerate() {
        let watcher = watcher.expect("the watch is created");
        if number % 2 == 0 {
            watcher.cancel();
        }
    }
    let minute = Duration::from_secs(60);
    let sessions = join_all((0..CONCURRENT).map(|_| client.session(minute))).await;
    let close = async |number: usize, session: keystead_client::Session| {
        if number.is_multiple_of(2) {
            session.close().await.expect("the lease exists");
        }
    };
    let closing = sessions.into_iter().enumerate();
    join_all(closing.map(|(number, session)| close(number, session.expect("granted")))).await;
    let lock = async |number: usize| {
        let guard = client.lock(format!("locks/{number}")).lock().await;
        let guard = guard.expect("free");
        if number.is_multiple_of(2) {
            guard.unlock().await.expect("the lock is held");
        }
    };
    join_all((0..CONCURRENT).map(lock)).await;
}

#[tokio::test]
#[ignore = "a test above runs it in a separate process"]
async fn subprocess_open_and_close() {
    let rounds = if is_long() { 5_000 } else { 50 };
    // `tasks` can count only those of this runtime.
    keystead_client::background::use_runtime_of_this_thread();
    let client = member();
    // These stay open: the session that all locks share, its stream, and the stream of the watches.
    let held = client.lock("held").lock().await.expect("free");
    let watch = Watch::new(KeyRange::key("held/too"));
    let watcher = client.watch(watch).await.expect("the watch is created");
    let idle = async || {
        eventually("the leases to be revoked", async || {
            let leases = client.leases().await.expect("a list");
            (leases == [held.lease()]).then_some(())
        })
        .await;
        eventually("the locks to be released", async || {
            (keys_below(&client, "locks/").await == 0).then_some(())
        })
        .await;
    };
    // One more task starts when `held` begins to watch its key.
    let resting = tasks() + 1;
    for _ in 0..rounds / 5 {
        round(&client).await;
    }
    idle().await;
    let (memory, open) = (anonymous_bytes(), descriptors());
    for _ in 0..rounds {
        round(&client).await;
    }
    idle().await;
    eventually("the tasks to end", async || {
        (tasks() <= resting + OLD_CONNECTIONS).then_some(())
    })
    .await;
    eventually("the descriptors to be closed", async || {
        (descriptors() <= open + OLD_CONNECTIONS).then_some(())
    })
    .await;
    let grown = anonymous_bytes().saturating_sub(memory);
    println!(
        "{} watches, sessions and locks: {} KB more, {open} descriptors, {resting} tasks",
        rounds * CONCURRENT,
        grown / 1024
    );
    assert!(grown < 4 * MB, "memory grew by {grown} bytes");
    client.put("held/too", "v").await.expect("the put succeeds");
    let notice = watcher.next().await.expect("the watch continues");
    assert!(matches!(notice, Some(Notice::Events { .. })), "{notice:?}");
    assert!(held.held());
}

#[tokio::test]
#[ignore = "a test above runs it in a separate process"]
async fn subprocess_replay() {
    const TXN_PUTS: usize = 100;
    // Several times the memory that the watch may use.
    let (events, value_bytes) = if is_long() {
        (1_000_000, 200)
    } else {
        (40_000, 2_000)
    };
    let client = member();
    let value = bytes::Bytes::from(vec![7; value_bytes]);
    let put = |key| Op::Put(Put::new(format!("k/{key}"), value.clone()));
    for _ in 0..events / TXN_PUTS {
        let txn = Txn::when([]).then((0..TXN_PUTS).map(put));
        client.txn(txn).await.expect("the transaction succeeds");
    }
    let peak = read_all(&client, events, TXN_PUTS).await;
    println!(
        "{events} events of {value_bytes} bytes: {} KB more at the peak",
        peak / 1024
    );
    // Several times the buffers of the watch and of the connection.
    assert!(peak < 24 * MB, "memory grew by {peak} bytes");
}

/// Watches from the first revision until `events` events have arrived. Returns by how much memory
/// grew at the peak.
async fn read_all(client: &Client, events: usize, txn_puts: usize) -> u64 {
    let before = anonymous_bytes();
    let watch = Watch {
        start_revision: 1,
        ..Watch::new(KeyRange::prefix("k/"))
    };
    let watcher = client.watch(watch).await.expect("the watch is created");
    let (mut seen, mut last, mut peak) = (0, 0, 0);
    while seen < events {
        let notice = watcher.next().await.expect("the watch continues");
        if let Some(Notice::Events {
            revision, events, ..
        }) = notice
        {
            assert!(revision >= last, "{revision} after {last}");
            last = revision;
            seen += events.len();
            peak = peak.max(anonymous_bytes().saturating_sub(before));
            // Read more slowly than the server sends.
            if (seen / txn_puts).is_multiple_of(50) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    }
    assert_eq!(seen, events);
    peak
}
