//! Clients that run during a fault: writers that record every response, a watch, a session, a
//! client that holds a lock and one that waits for it. At the end, all that they reported is
//! compared with the stored keys.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use keystead_client::{
    Client, KeyRange, LockGuard, Notice, Outcome, Range, Scan, Session, Watch, Watcher,
};
use keystead_tests::is_long;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::{TIMEOUT, client_of, eventually};

/// The default TTL of a lock, which the session has too. A client must notice within this time that
/// its member is gone.
pub const TTL: Duration = Duration::from_secs(10);
/// A write that takes longer counts as a problem.
const SLOW_WRITE: Duration = Duration::from_secs(2);
const LOCK: &str = "lock";
/// The writers write each key below this prefix once.
const WRITES: &str = "writes/";
/// The last key written. The watch ends when it has seen it.
const LAST: &str = "writes/zz";

/// What the client reported for a write: its revision, or the outcome of its error.
type Reported = Result<i64, Outcome>;

/// What the writers recorded.
#[derive(Default)]
struct Ledger {
    writes: Vec<(String, Reported)>,
    /// For each writer, when its last failed or slow write ended.
    last_problem: Vec<Option<Instant>>,
    /// For each writer, when its current write began.
    in_progress: Vec<Option<Instant>>,
}

/// The running clients.
pub struct Workload {
    ledger: Arc<Mutex<Ledger>>,
    stop: Arc<AtomicBool>,
    writers: Vec<JoinHandle<()>>,
    watching: JoinHandle<Vec<(String, i64)>>,
    session: Session,
    guard: LockGuard,
    waiting: JoinHandle<LockGuard>,
    /// The client of a member without a fault.
    unaffected: Client,
}

impl Workload {
    /// Starts one client per address; each knows all addresses. The client connected to
    /// `affected_member` has the watch, the session and the lock.
    pub async fn start(addresses: [SocketAddr; 3], affected_member: usize) -> Workload {
        let mut clients = Vec::new();
        for address in addresses {
            clients.push(client_that_uses(addresses, address).await);
        }
        let affected = &clients[affected_member];
        let unaffected = clients[(affected_member + 1) % 3].clone();
        let watch = Watch::new(KeyRange::prefix(WRITES));
        let watcher = affected.watch(watch).await.expect("a watch");
        let session = affected.session(TTL).await.expect("a session");
        let put = session.put_ephemeral("here", "v").await;
        put.expect("a key of the session");
        let guard = affected.lock(LOCK).lock().await.expect("free");
        let other = unaffected.lock(LOCK);
        let waiting = async move {
            loop {
                if let Ok(guard) = other.lock_within(TIMEOUT).await {
                    return guard;
                }
            }
        };
        let ledger = Arc::new(Mutex::new(Ledger {
            last_problem: vec![None; clients.len()],
            in_progress: vec![None; clients.len()],
            ..Ledger::default()
        }));
        let stop = Arc::new(AtomicBool::new(false));
        let writers = clients.into_iter().enumerate();
        let writers = writers.map(|(writer, client)| {
            tokio::spawn(write(writer, client, ledger.clone(), stop.clone()))
        });
        Workload {
            writers: writers.collect(),
            ledger,
            stop,
            watching: tokio::spawn(follow(watcher)),
            session,
            guard,
            waiting: tokio::spawn(waiting),
            unaffected,
        }
    }

    /// Waits until writes succeed quickly again. Returns the time from `fault` to the last failed
    /// or slow write.
    pub async fn recovery_time(&self, fault: Instant) -> Duration {
        let last_problem = eventually("quick writes", async || {
            let now = Instant::now();
            let ledger = self.ledger.lock().expect("not poisoned");
            let hangs =
                |in_progress: &Option<Instant>| in_progress.is_none_or(|it| now - it > SLOW_WRITE);
            let last = ledger.last_problem.iter().flatten().max().copied();
            // A write that the fault blocks began at about that time, so after twice `SLOW_WRITE`
            // it counts as slow.
            let quiet =
                last.is_none_or(|last| now - last > SLOW_WRITE) && now - fault > 2 * SLOW_WRITE;
            (quiet && !ledger.in_progress.iter().any(hangs)).then_some(last)
        });
        let last = last_problem.await;
        last.map_or(Duration::ZERO, |last| last.saturating_duration_since(fault))
    }

    /// Waits until a renewal that was sent after `fault` has extended the session.
    pub async fn wait_for_renewal(&self, fault: Instant) {
        eventually("a renewal during the fault", async || {
            let without_renewal = TTL.saturating_sub(fault.elapsed());
            (self.session.remaining() > without_renewal).then_some(())
        })
        .await;
    }

    /// Checks that guarded writes succeed, the waiting client did not get the lock, and the session
    /// is not lost.
    pub async fn assert_lock_held(&self) {
        eventually("a guarded write", async || {
            match self.guard.put("guarded", "by the first").await {
                Ok(_) => Some(()),
                Err(error) => {
                    assert_ne!(error.outcome, Outcome::Applied, "{error}");
                    assert!(self.guard.held(), "the lock is lost: {error}");
                    None
                }
            }
        })
        .await;
        assert!(!self.waiting.is_finished(), "two clients hold the lock");
        assert_eq!(self.session.state().loss(), None);
    }

    /// Stops the clients and compares what they reported with the stored keys.
    pub async fn stop_and_check(self) {
        self.stop.store(true, Relaxed);
        for writer in self.writers {
            writer.await.expect("no writer panics");
        }
        let client = self.unaffected.with_deadline(TIMEOUT);
        let here = client.get("here").await.expect("a read");
        let here = here.expect("the session's key exists");
        assert_eq!((here.lease, here.version), (self.session.lease(), 1));
        let token = self.guard.fencing_token();
        self.guard.unlock().await.expect("the lock is held");
        let next = timeout(TIMEOUT, self.waiting).await;
        let next = next
            .expect("the waiting client gets the lock")
            .expect("no panic");
        assert!(next.fencing_token() > token);
        next.put("guarded", "by the second")
            .await
            .expect("the lock is held");

        client.put(LAST, "").await.expect("a write");
        let seen = timeout(TIMEOUT, self.watching).await;
        let seen = seen
            .expect("the watch reports the last key")
            .expect("no panic");
        let mut stored = Vec::new();
        let mut scan = client.scan(Scan::new(KeyRange::prefix(WRITES)));
        while let Some(kv) = scan.next().await.expect("the member runs") {
            assert_eq!(kv.version, 1, "{kv:?} was written twice");
            let key = String::from_utf8_lossy(&kv.key).into_owned();
            stored.push((key, kv.mod_revision));
        }
        stored.sort_by_key(|(_, revision)| *revision);
        assert_eq!(
            seen, stored,
            "the watch must report every write once and in order"
        );
        let stored: HashMap<_, _> = stored.into_iter().collect();
        let ledger = self.ledger.lock().expect("not poisoned");
        for (key, reported) in &ledger.writes {
            let revision = stored.get(key).copied();
            let correct = match reported {
                Ok(reported) => revision == Some(*reported),
                Err(Outcome::NotApplied) => revision.is_none(),
                Err(Outcome::Unknown) => true,
                Err(Outcome::Applied) => false,
            };
            assert!(
                correct,
                "{key}: the client reported {reported:?}, stored at {revision:?}"
            );
        }
    }
}

/// A client that knows all `addresses` and is connected to `address`. A client picks a random
/// endpoint, so this tries until one fits.
async fn client_that_uses(addresses: [SocketAddr; 3], address: SocketAddr) -> Client {
    let served_by = async |client: &Client| {
        let read = client.range(Range::new(KeyRange::key("any"))).await;
        read.expect("the member responds").header.member_id
    };
    let member = served_by(&client_of([address])).await;
    eventually("a client that picks this member", async || {
        let client = client_of(addresses);
        (served_by(&client).await == member).then_some(client)
    })
    .await
}

async fn write(writer: usize, client: Client, ledger: Arc<Mutex<Ledger>>, stop: Arc<AtomicBool>) {
    let ledger = || ledger.lock().expect("not poisoned");
    let pause = Duration::from_millis(if is_long() { 5 } else { 25 });
    let mut number = 0;
    while !stop.load(Relaxed) {
        let key = format!("{WRITES}{writer}/{number}");
        number += 1;
        let begin = Instant::now();
        ledger().in_progress[writer] = Some(begin);
        let written = client.put(key.clone(), "v").await;
        let written = written.map(|put| put.header.revision);
        {
            let mut ledger = ledger();
            if written.is_err() || begin.elapsed() > SLOW_WRITE {
                ledger.last_problem[writer] = Some(Instant::now());
            }
            let reported = written.map_err(|error| error.outcome);
            ledger.writes.push((key, reported));
        }
        sleep(pause).await;
    }
}

/// The keys and revisions that a watch reports, up to the last key.
async fn follow(watcher: Watcher) -> Vec<(String, i64)> {
    let mut seen = Vec::new();
    loop {
        let notice = watcher.next().await.expect("the watch continues");
        let events = match notice.expect("the watch is not cancelled") {
            Notice::Events { events, .. } => events,
            Notice::Disconnected { .. } | Notice::Resumed { .. } | Notice::Progress { .. } => {
                continue;
            }
            other => panic!("unexpected: {other:?}"),
        };
        for event in events {
            let key = String::from_utf8_lossy(&event.kv.key).into_owned();
            seen.push((key, event.kv.mod_revision));
        }
        if seen.last().is_some_and(|(key, _)| key == LAST) {
            return seen;
        }
    }
}
