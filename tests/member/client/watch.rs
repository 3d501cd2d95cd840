//! Watches while the member is killed repeatedly, compacted, and restored from an older backup. At
//! the end, what each watch reported is compared with the history of the member.

use std::collections::HashMap;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use keystead_client::{
    Client, Compact, ConnectOptions, Delete, Event, EventKind, KeyRange, KeyValue, Notice, OnGap,
    Op, Put, ResetCause, Scan, Txn, Watch, Watcher,
};
use keystead_tests::{Server, is_long};
use tokio::time::{sleep, timeout};

use super::{client, on_each};

const KILLS: usize = 4;
const LONG_KILLS: usize = 40;
const WRITERS: usize = 4;
/// The number of acknowledged writes between two kills.
const WRITES: usize = 80;
/// The time limit of each step.
const STEP_LIMIT: Duration = Duration::from_secs(60);
/// The last key written. A watch that has reported it has reported every event.
const END: &str = "k/end";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_watch_reports_all_events_once_and_in_order_when_the_member_is_killed() {
    on_each(async |server| {
        let kills = if is_long() { LONG_KILLS } else { KILLS };
        let client = watching_client(server);
        let mut watches = Vec::new();
        for (name, watch, slow) in watches_to_check() {
            let watcher = client.watch(watch).await.expect("the member runs");
            watches.push((name, slow, watcher));
        }
        let reading = watches
            .iter()
            .map(|(_, slow, watcher)| read_to_the_end(watcher, *slow));
        let reading = futures::future::join_all(reading);
        let (seen, ()) = tokio::join!(reading, write_and_kill(server, kills));
        let history = history(server).await;
        for ((name, _, watcher), seen) in watches.iter().zip(seen) {
            let summary = Checker::new(&history, watcher.watch()).check(&seen);
            println!("{:?}, {name}: {summary}", server.kind());
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requested_progress_arrives_although_another_watch_starts_in_the_future() {
    on_each(async |server| {
        let client = client(server);
        let put = async |key| {
            client
                .put(key, "")
                .await
                .expect("the member runs")
                .header
                .revision
        };
        let watch_from = async |start_revision| {
            let watch = Watch {
                start_revision,
                ..Watch::new(KeyRange::key("k"))
            };
            client.watch(watch).await.expect("the member runs")
        };
        let written = put("k").await;
        let revision = put("other").await;
        let future = watch_from(revision + 1).await;
        let bystander = watch_from(0).await;
        let asking = watch_from(written).await;
        assert_eq!(asking.request_progress().await, Ok(revision));
        assert!(matches!(next(&asking).await, Notice::Events { .. }));
        assert_eq!(next(&asking).await, Notice::Progress { revision });
        // A server ignores progress requests for a watch that starts in the future, so the client
        // makes the notice.
        let later = watch_from(revision + 9).await;
        assert_eq!(later.request_progress().await, Ok(revision));
        assert_eq!(next(&later).await, Notice::Progress { revision });
        put("k").await;
        for watcher in [future, bystander, asking] {
            let notice = next(&watcher).await;
            assert!(matches!(notice, Notice::Events { .. }), "{notice:?}");
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_that_missed_compacted_events_reports_exactly_the_differences() {
    on_each(async |server| {
        let client = client(server);
        for key in 0..40 {
            client
                .put(format!("k/{key:02}"), "old")
                .await
                .expect("the member runs");
        }
        let watch = Watch {
            state_first: true,
            on_gap: OnGap::Diff { most_keys: 1000 },
            buffer_bytes: 1000,
            ..Watch::new(KeyRange::prefix("k/"))
        };
        let watcher = client.watch(watch).await.expect("the member runs");
        let mut copy = HashMap::new();
        while copy.len() < 40 {
            apply_notice(&mut copy, next(&watcher).await);
        }
        // Far more than the buffer of the watch holds, so the watch falls behind.
        for round in 0..20 {
            for key in 0..20 {
                let put = client.put(format!("k/{key:02}"), format!("{round}"));
                put.await.expect("the member runs");
            }
        }
        let gone = client.delete_with(Delete::new(KeyRange::between("k/10", "k/30")));
        let gone = gone.await.expect("the member runs").header.revision;
        let done = client
            .put(END, "")
            .await
            .expect("the member runs")
            .header
            .revision;
        let compact = Compact {
            revision: gone,
            physical: true,
        };
        client.compact(compact).await.expect("the member runs");
        let mut diffs = 0;
        while !copy.contains_key(END) {
            let notice = next(&watcher).await;
            diffs += usize::from(matches!(notice, Notice::Diff { .. }));
            apply_notice(&mut copy, notice);
        }
        let stored = stored(&client, "k/").await;
        assert_eq!(copy, stored, "{diffs} diffs, up to {done}");
        assert!(
            diffs > 0,
            "the watch missed no event, so the test proves nothing"
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_reports_that_a_member_was_restored_from_an_older_backup() {
    on_each(async |server| {
        let client = watching_client(server);
        client.put("k/kept", "1").await.expect("the member runs");
        let data = server.directory().join("data");
        let backup = server.directory().join("backup");
        server.kill();
        copy_directory(&data, &backup);
        server.restart().await;
        let watch = Watch {
            state_first: true,
            ..Watch::new(KeyRange::prefix("k/"))
        };
        let watcher = client.watch(watch).await.expect("the member runs");
        for number in 0..20 {
            let put = client.put(format!("k/lost/{number}"), "1");
            put.await.expect("the member runs");
        }
        let mut copy = HashMap::new();
        while copy.len() < 21 {
            apply_notice(&mut copy, next(&watcher).await);
        }
        server.kill();
        std::fs::remove_dir_all(&data).expect("the directory exists");
        copy_directory(&backup, &data);
        server.restart().await;
        let mut restored = false;
        while !restored {
            let notice = next(&watcher).await;
            if let Notice::Reset { cause, last, .. } = &notice {
                assert_eq!(*cause, ResetCause::Restored);
                restored = *last;
            }
            apply_notice(&mut copy, notice);
        }
        assert_eq!(copy, stored(&client, "k/").await);
        client.put(END, "").await.expect("the member runs");
        while !copy.contains_key(END) {
            apply_notice(&mut copy, next(&watcher).await);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thousands_of_closed_watches_leave_no_tasks() {
    // Only the tasks of this runtime can be counted.
    keystead_client::background::use_runtime_of_this_thread();
    on_each(async |server| {
        let client = client(server);
        let held = client.watch(Watch::new(KeyRange::key("held"))).await;
        let held = held.expect("the member runs");
        let rounds = if is_long() { 5_000 } else { 100 };
        let mut tasks = 0;
        for round in 0..rounds {
            let watch = || Watch::new(KeyRange::prefix(format!("k/{round}")));
            let opened = futures::future::join_all((0..20).map(|_| client.watch(watch()))).await;
            assert!(opened.iter().all(Result::is_ok));
            let alive = tokio::runtime::Handle::current()
                .metrics()
                .num_alive_tasks();
            if round == 0 {
                tasks = alive;
            }
            assert!(alive <= tasks + 20, "{alive} tasks after {tasks} at first");
        }
        client.put("held", "1").await.expect("the member runs");
        assert!(matches!(next(&held).await, Notice::Events { .. }));
    })
    .await;
}

/// A client that requests progress often.
fn watching_client(server: &Server) -> Client {
    let mut options = ConnectOptions::new([format!("http://{}", server.address())]);
    options.keepalive_interval = Duration::from_millis(100);
    options.call.deadline = STEP_LIMIT;
    Client::lazy(options).expect("an address is an endpoint")
}

/// The checked watches: name, options, and whether the test reads slowly.
fn watches_to_check() -> Vec<(&'static str, Watch, bool)> {
    let prefix = || Watch::new(KeyRange::prefix("k/"));
    vec![
        (
            "from now",
            Watch {
                progress: true,
                ..prefix()
            },
            false,
        ),
        (
            "from the first revision, with the values before",
            Watch {
                start_revision: 1,
                prev_kv: true,
                ..prefix()
            },
            false,
        ),
        (
            "a slow reader",
            Watch {
                start_revision: 1,
                buffer_bytes: 2000,
                progress: true,
                ..prefix()
            },
            true,
        ),
        (
            "a buffer smaller than a revision",
            Watch {
                start_revision: 1,
                buffer_bytes: 1,
                ..prefix()
            },
            false,
        ),
        (
            "puts only",
            Watch {
                start_revision: 1,
                no_delete: true,
                ..prefix()
            },
            false,
        ),
        (
            "an interval",
            Watch {
                start_revision: 1,
                progress: true,
                ..Watch::new(KeyRange::between("k/3", "k/f"))
            },
            false,
        ),
    ]
}

async fn write_and_kill(server: &mut Server, kills: usize) {
    let client = watching_client(server);
    let (stop, responded) = (AtomicBool::new(false), AtomicUsize::new(0));
    let writer = async |writer: usize| {
        let mut number = writer;
        while !stop.load(Relaxed) {
            number += 1;
            let done = write(&client, writer, number).await;
            responded.fetch_add(usize::from(done), Relaxed);
        }
    };
    let killer = async {
        for kill in 1..=kills {
            while responded.load(Relaxed) < kill * WRITES {
                sleep(Duration::from_millis(1)).await;
            }
            server.kill();
            server.restart().await;
        }
        stop.store(true, Relaxed);
    };
    let writers = futures::future::join_all((0..WRITERS).map(writer));
    let _ = tokio::join!(writers, killer);
    client.put(END, "").await.expect("the member runs");
}

/// Makes one write to a few shared keys: a put, a deletion or a transaction. Returns whether it was
/// acknowledged.
async fn write(client: &Client, writer: usize, number: usize) -> bool {
    let key = |number: usize| format!("k/{}", number % 9);
    match number % 5 {
        0 => client.delete(key(number / 5)).await.is_ok(),
        1 => {
            let put = |key: String| Op::Put(Put::new(key, format!("{writer}:{number}")));
            let many = (0..4).map(|offset| put(key(number + offset)));
            let other = std::iter::once(put(format!("other/{number}")));
            let txn = Txn::when([]).then(many.chain(other));
            client.txn(txn).await.is_ok()
        }
        _ => {
            let put = client.put(key(number), format!("{writer}:{number}"));
            put.await.is_ok()
        }
    }
}

async fn next(watcher: &Watcher) -> Notice {
    let next = timeout(STEP_LIMIT, watcher.next()).await;
    next.expect("the watch reports in time")
        .expect("the watch has not failed")
        .expect("the watch is not cancelled")
}

/// All notices up to the last key.
async fn read_to_the_end(watcher: &Watcher, slow: bool) -> Vec<Notice> {
    let mut seen = Vec::new();
    loop {
        let notice = next(watcher).await;
        if slow {
            sleep(Duration::from_millis(2)).await;
        }
        let end = matches!(&notice, Notice::Events { events, .. }
            if events.iter().any(|event| event.kv.key == END));
        seen.push(notice);
        if end {
            return seen;
        }
    }
}

/// All events since the first revision, from a new watch.
async fn history(server: &Server) -> Vec<Event> {
    let client = client(server);
    let watch = Watch {
        start_revision: 1,
        ..Watch::new(KeyRange::all())
    };
    let watcher = client.watch(watch).await.expect("the member runs");
    let seen = read_to_the_end(&watcher, false).await;
    let events = seen.into_iter().map(|notice| match notice {
        Notice::Events { events, .. } => events,
        other => panic!("unexpected: {other:?}"),
    });
    events.flatten().collect()
}

/// Checks the notices of one watch against the history of the member.
struct Checker<'a> {
    watch: &'a Watch,
    /// The events that the watch must report, each with the previous key-value pair.
    expected: Vec<(Event, Option<KeyValue>)>,
}

impl<'a> Checker<'a> {
    fn new(history: &[Event], watch: &'a Watch) -> Checker<'a> {
        let mut state: HashMap<bytes::Bytes, KeyValue> = HashMap::new();
        let mut expected = Vec::new();
        for event in history {
            let key = event.kv.key.clone();
            let before = match event.kind {
                EventKind::Put => state.insert(key, event.kv.clone()),
                EventKind::Delete => state.remove(&key),
            };
            let left_out = match event.kind {
                EventKind::Put => watch.no_put,
                EventKind::Delete => watch.no_delete,
            };
            if watch.keys.contains(&event.kv.key) && !left_out {
                expected.push((event.clone(), before));
            }
        }
        Checker { watch, expected }
    }

    fn check(mut self, seen: &[Notice]) -> String {
        let (mut reported, mut reached, mut open, mut interruptions) = (Vec::new(), 0, 0, 0);
        for notice in seen {
            match notice {
                Notice::Events {
                    revision,
                    events,
                    last,
                } => {
                    // Revisions increase. Only a notice that is not marked as the last of its
                    // revision may be followed by more of it.
                    let follows = *revision > reached && (open == 0 || open == *revision);
                    assert!(follows, "{revision} after {reached}, {open} not ended");
                    (reached, open) = match last {
                        true => (*revision, 0),
                        false => (reached, *revision),
                    };
                    for event in events {
                        assert_eq!(event.kv.mod_revision, *revision);
                        self.check_event(event);
                    }
                    reported.extend(events);
                }
                Notice::Progress { revision } => {
                    assert!(self.watch.progress, "the watch did not request progress");
                    assert!(*revision >= reached && open == 0, "{revision} < {reached}");
                    reached = *revision;
                }
                Notice::Disconnected { .. } => interruptions += 1,
                Notice::Resumed { revision } => {
                    assert!(*revision >= reached, "{revision} < {reached}");
                    reached = *revision;
                }
                other => panic!("unexpected: {other:?}"),
            }
        }
        // A watch that starts "now" must report every event from its first one on.
        if self.watch.start_revision == 0 {
            let first = reported.first().map_or(0, |event| event.kv.mod_revision);
            self.expected
                .retain(|(event, _)| event.kv.mod_revision >= first);
        }
        assert_eq!(
            reported.len(),
            self.expected.len(),
            "the watch missed or repeated events"
        );
        for (reported, (expected, before)) in reported.iter().zip(&self.expected) {
            let same = reported.kind == expected.kind && reported.kv == expected.kv;
            assert!(same, "{reported:?} instead of {expected:?}");
            let before = before.as_ref().filter(|_| self.watch.prev_kv);
            assert_eq!(
                reported.prev_kv.as_ref(),
                before,
                "the value before {reported:?}"
            );
        }
        // A watch with a full buffer has left the stream, so a broken connection may not interrupt
        // it.
        let interrupted = interruptions > 0 || self.watch.buffer_bytes > 0;
        assert!(interrupted, "the watch was never interrupted");
        format!("{} events, {interruptions} interruptions", reported.len())
    }

    fn check_event(&self, event: &Event) {
        assert!(self.watch.keys.contains(&event.kv.key), "{event:?}");
        if event.kind == EventKind::Put {
            let created = event.kv.create_revision == event.kv.mod_revision;
            assert_eq!(created, event.kv.version == 1, "{event:?}");
        }
    }
}

/// Applies a notice to a copy of the keys, which holds the revision of the last write of each.
fn apply_notice(copy: &mut HashMap<String, i64>, notice: Notice) {
    let name = |kv: &KeyValue| String::from_utf8_lossy(&kv.key).into_owned();
    match notice {
        Notice::Reset { page, kvs, .. } => {
            if page == 0 {
                copy.clear();
            }
            copy.extend(kvs.iter().map(|kv| (name(kv), kv.mod_revision)));
        }
        Notice::Events { events, .. } | Notice::Diff { events, .. } => {
            for event in events {
                match event.kind {
                    EventKind::Put => copy.insert(name(&event.kv), event.kv.mod_revision),
                    EventKind::Delete => copy.remove(&name(&event.kv)),
                };
            }
        }
        _ => {}
    }
}

async fn stored(client: &Client, prefix: &'static str) -> HashMap<String, i64> {
    let mut stored = HashMap::new();
    let mut scan = client.scan(Scan::new(KeyRange::prefix(prefix)));
    while let Some(kv) = scan.next().await.expect("the member runs") {
        stored.insert(
            String::from_utf8_lossy(&kv.key).into_owned(),
            kv.mod_revision,
        );
    }
    stored
}

pub(super) fn copy_directory(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.expect("cp is part of every system").success());
}
