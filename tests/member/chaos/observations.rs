//! Counts events during a run. A long run fails if an event never happened, because it would prove
//! too little.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use keystead_proto::etcdserverpb::StatusRequest;
use keystead_tests::{Kind, Server, Unary};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// The value of `leader` while none is known.
const NO_LEADER: usize = usize::MAX;

/// Counters that clients, watchers and the nemesis share.
pub struct Observations {
    leader: AtomicUsize,
    /// The leader of each term that had one.
    terms: Mutex<BTreeMap<u64, usize>>,
    /// The acknowledged writes, by the member that responded.
    writes: Mutex<BTreeMap<usize, u64>>,
    writes_through_followers: AtomicU64,
    keepalives: AtomicU64,
    keepalives_through_followers: AtomicU64,
    streams_ended: AtomicU64,
    streams_without_leader: AtomicU64,
}

impl Observations {
    pub fn new() -> Arc<Observations> {
        Arc::new(Observations {
            leader: AtomicUsize::new(NO_LEADER),
            terms: Mutex::default(),
            writes: Mutex::default(),
            writes_through_followers: AtomicU64::new(0),
            keepalives: AtomicU64::new(0),
            keepalives_through_followers: AtomicU64::new(0),
            streams_ended: AtomicU64::new(0),
            streams_without_leader: AtomicU64::new(0),
        })
    }

    /// Counts a write that `member` responded to.
    pub fn record_write(&self, member: usize) {
        *self
            .writes
            .lock()
            .expect("no panic")
            .entry(member)
            .or_default() += 1;
        self.writes_through_followers
            .fetch_add(self.is_follower(member).into(), Relaxed);
    }

    /// Counts a keepalive that `member` responded to.
    pub fn record_keepalive(&self, member: usize) {
        self.keepalives.fetch_add(1, Relaxed);
        self.keepalives_through_followers
            .fetch_add(self.is_follower(member).into(), Relaxed);
    }

    fn is_follower(&self, member: usize) -> bool {
        self.leader().is_some_and(|leader| leader != member)
    }

    /// Counts a watch stream that its member ended.
    pub fn record_stream_end(&self, no_leader: bool) {
        self.streams_ended.fetch_add(1, Relaxed);
        self.streams_without_leader
            .fetch_add(no_leader.into(), Relaxed);
    }

    /// The number of acknowledged writes so far.
    pub fn writes(&self) -> u64 {
        self.writes.lock().expect("no panic").values().sum()
    }

    /// The number of writes that `member` has responded so far.
    pub fn writes_through(&self, member: usize) -> u64 {
        let writes = self.writes.lock().expect("no panic");
        writes.get(&member).copied().unwrap_or(0)
    }

    /// The last known leader.
    pub fn leader(&self) -> Option<usize> {
        Some(self.leader.load(Relaxed)).filter(|leader| *leader != NO_LEADER)
    }

    /// Polls the status of all members until the returned tasks are dropped.
    pub fn poll_members(self: &Arc<Observations>, channels: &[Channel]) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        for (member, channel) in channels.iter().enumerate() {
            tasks.spawn(self.clone().poll_member(member, channel.clone()));
        }
        tasks
    }

    async fn poll_member(self: Arc<Observations>, member: usize, channel: Channel) {
        loop {
            let status = timeout(STATUS_TIMEOUT, StatusRequest {}.send(channel.clone())).await;
            if let Ok(Ok(status)) = status
                && status
                    .header
                    .is_some_and(|it| it.member_id == status.leader)
            {
                self.record_leader(status.raft_term, member);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Several members may claim to lead at the same time. The leader of the newest term counts.
    fn record_leader(&self, term: u64, member: usize) {
        let mut terms = self
            .terms
            .lock()
            .expect("no thread panics while it holds the lock");
        terms.insert(term, member);
        let newest = terms.last_key_value().map(|(_, member)| *member);
        self.leader.store(newest.unwrap_or(NO_LEADER), Relaxed);
    }

    /// All counters with their names.
    pub fn counts(&self) -> Vec<Count> {
        let terms = self
            .terms
            .lock()
            .expect("no thread panics while it holds the lock");
        let leaders: Vec<usize> = terms.values().copied().collect();
        let changes = leaders.windows(2).filter(|it| it[0] != it[1]).count();
        vec![
            Count("answered writes", self.writes()),
            Count(
                "writes answered by followers",
                self.writes_through_followers.load(Relaxed),
            ),
            Count("answered keepalives", self.keepalives.load(Relaxed)),
            Count(
                "keepalives answered by followers",
                self.keepalives_through_followers.load(Relaxed),
            ),
            Count("terms with a leader", terms.len() as u64),
            Count("changes of the leader", changes as u64),
            Count(
                "watch streams ended by members",
                self.streams_ended.load(Relaxed),
            ),
            Count(
                "watch streams ended because no leader was known",
                self.streams_without_leader.load(Relaxed),
            ),
        ]
    }
}

/// The name of an event and how often it happened.
#[derive(Clone, Copy)]
pub struct Count(pub &'static str, pub u64);

impl fmt::Debug for Count {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.1, self.0)
    }
}

/// An event that members log: its name, a text that the log line contains, and a field that must be
/// above 0 for the line to count.
struct LogLine(&'static str, &'static str, Option<&'static str>);

const KEYSTEAD_LINES: [LogLine; 4] = [
    LogLine(
        "conflicting log entries truncated",
        "truncated log entries that the leader does not have",
        None,
    ),
    LogLine(
        "snapshots installed",
        "replaced the store with a snapshot",
        None,
    ),
    LogLine(
        "snapshots interrupted",
        "a snapshot transfer was interrupted",
        Some("next"),
    ),
    LogLine(
        "interrupted snapshots resumed",
        "taking a snapshot",
        Some("from"),
    ),
];

/// The corruption checks. They count only if the member compared itself with others.
const CHECK_LINES: [LogLine; 3] = [
    LogLine(
        "initial corruption checks",
        "initial corruption checking passed",
        Some(PEERS_CHECKED),
    ),
    LogLine(
        "periodic corruption checks",
        "finished peer corruption check",
        Some(PEERS_CHECKED),
    ),
    LogLine(
        "compaction hashes compared",
        "successfully checked hash on whole cluster",
        None,
    ),
];
const PEERS_CHECKED: &str = "number_of_peers_checked";

const ETCD_LINES: [LogLine; 1] = [LogLine("snapshots installed", "applied snapshot", None)];

/// Counts events in the logs of all members. `with_checks` includes the corruption checks.
pub fn counts_in_logs(members: &[Server], with_checks: bool) -> Vec<Count> {
    let kind = members.first().map_or(Kind::Keystead, Server::kind);
    let own = match kind {
        Kind::Keystead => &KEYSTEAD_LINES[..],
        Kind::Etcd => &ETCD_LINES[..],
    };
    let checks = CHECK_LINES.iter().filter(|_| with_checks);
    let logs: Vec<String> = members.iter().map(Server::log).collect();
    let count = |line: &LogLine| logs.iter().map(|log| line.occurs(log)).sum();
    let lines = own.iter().chain(checks);
    lines.map(|it| Count(it.0, count(it))).collect()
}

/// How often this member truncated log entries that conflicted with the leader's.
pub fn truncations(member: &Server) -> u64 {
    KEYSTEAD_LINES[0].occurs(&member.log())
}

/// How often a snapshot to this member was interrupted, and how often one was resumed.
pub fn snapshot_interruptions_and_resumptions(member: &Server) -> (u64, u64) {
    let log = member.log();
    (
        KEYSTEAD_LINES[2].occurs(&log),
        KEYSTEAD_LINES[3].occurs(&log),
    )
}

impl LogLine {
    fn occurs(&self, log: &str) -> u64 {
        let lines = log.lines().filter(|line| line.contains(self.1));
        let counted = lines.filter(|line| {
            self.2
                .is_none_or(|field| number(line, field).is_some_and(|it| it != 0))
        });
        counted.count() as u64
    }
}

/// The value of a numeric field in a JSON log line.
fn number(line: &str, field: &str) -> Option<u64> {
    let (_, rest) = line.split_once(&format!("\"{field}\":"))?;
    let digits = rest.split(|it: char| !it.is_ascii_digit()).next()?;
    digits.parse().ok()
}
