//! Monitors the responsiveness and latency of this member's disks. A task on the core thread samples the threads that
//! use them, and warns while a disk is slow.
//!
//! A disk is in *trouble* if it is stalled, or if it is slow while those of a majority are fast (`leading/slow_disk.rs`). A member
//! with such a disk is not ready. Disks that are all equally slow still serve, so they only cause warnings.

mod waits;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use keystead_mvcc::Store;
use keystead_proto::peer;
use keystead_storage::halt::halt;
use keystead_storage::wal::Wal;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::config::Config;
use crate::member_state::MemberState;
use crate::member_state::faults::DiskFault;
pub(crate) use waits::Speed;
use waits::{Waits, stalled_after};

/// A wait for the log makes its disk slow after an election timeout, but not before this time. Healthy disks that are shared
/// with other programs do take several hundred milliseconds now and then.
const SHORTEST_LIMIT: Duration = Duration::from_secs(1);
/// The store gets this many times as long. No response waits for a flush, and the members do not flush at the same moment.
const STORE_FACTOR: u32 = 2;
/// For this long after a sync, the log's disk is known to respond.
const SYNC_VALIDITY: Duration = Duration::from_millis(500);
/// How often a caller that waits for a sync looks for its end.
const SYNC_STEP: Duration = Duration::from_millis(5);
/// The time between two warnings about one disk.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The time after which a sync of the log counts as hung.
pub(crate) fn hung_after(election_timeout: Duration) -> Duration {
    stalled_after(election_timeout.max(SHORTEST_LIMIT))
}

/// What a disk is used for. Both may be the same device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// The write-ahead log.
    Log,
    /// The store.
    Store,
}

impl Disk {
    /// Both uses, the more urgent one first.
    pub const ALL: [Self; 2] = [Self::Log, Self::Store];

    /// The name in log lines and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Store => "store",
        }
    }
}

/// A disk that is unresponsive, or is much slower than those of the other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskProblem {
    /// The disk.
    pub disk: Disk,
    /// The longest recent wait for it.
    pub waited: Duration,
}

impl fmt::Display for DiskProblem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (disk, secs) = (self.disk.name(), self.waited.as_secs_f64());
        write!(out, "the {disk} has waited {secs:.1} s for its disk")
    }
}

/// The state of this member's disks, for all threads.
pub(crate) struct Disks {
    wal: Arc<Wal>,
    store: Store,
    member_state: Arc<MemberState>,
    /// The time between two samples.
    pub(crate) interval: Duration,
    /// A wait of this length makes the log's disk slow.
    limit: Duration,
    state: Mutex<DiskHealth>,
}

#[derive(Default)]
struct DiskHealth {
    /// In the order of [`Disk::ALL`].
    speeds: [Speed; 2],
    /// The slow disk, if a majority has faster ones.
    outpaced: Option<Disk>,
    /// How many syncs of the log have ended, and when that number was first seen.
    syncs: u64,
    synced_at: Option<Instant>,
}

impl Disks {
    pub(crate) fn new(
        wal: Arc<Wal>,
        store: Store,
        member_state: Arc<MemberState>,
        config: &Config,
    ) -> Self {
        let limit = config.election_timeout.max(SHORTEST_LIMIT);
        Self {
            wal,
            store,
            member_state,
            interval: config.election_timeout / 10,
            limit,
            state: Mutex::default(),
        }
    }

    /// Samples the disks. Runs until it is dropped.
    pub(crate) async fn watch(self: Arc<Self>) {
        let mut log = Waits::new(self.interval, self.limit);
        let mut flusher = Waits::new(self.interval, STORE_FACTOR * self.limit);
        let mut applier = Waits::new(self.interval, STORE_FACTOR * self.limit);
        let mut warned = [None; 2];
        loop {
            self.member_state.cadence.tick(self.interval).await;
            // openraft learns of a failure only with its next write.
            if let Some(failure) = self.wal.failure() {
                halt(&failure.to_string());
            }
            // A flush may have many transactions, and each of them is progress.
            let turn = self.member_state.metrics.flusher.turns.current();
            let flushing = turn.map(|turn| turn + self.store.counters().flushes);
            let applying = self.member_state.blocking_applies.current();
            let speeds = [
                log.sample(self.wal.activity().current()),
                flusher.sample(flushing).worse(applier.sample(applying)),
            ];
            self.state.lock().speeds = speeds;
            self.has_just_synced();
            for disk in Disk::ALL {
                warn(disk, speeds[disk as usize], &mut warned[disk as usize]);
            }
        }
    }

    pub(crate) fn speed(&self, disk: Disk) -> Speed {
        self.state.lock().speeds[disk as usize]
    }

    /// Records the result of a comparison with the other members.
    pub(crate) fn set_outpaced(&self, outpaced: Option<Disk>) {
        self.state.lock().outpaced = outpaced;
    }

    pub(crate) fn problem(&self, disk: Disk) -> Option<DiskProblem> {
        let state = self.state.lock();
        let speed = state.speeds[disk as usize];
        let is_outpaced = speed.is_slow && state.outpaced == Some(disk);
        (speed.is_stalled || is_outpaced).then_some(DiskProblem {
            disk,
            waited: speed.longest,
        })
    }

    /// Returns when the log has just synced, or a disk is in trouble.
    pub(crate) async fn check(&self) -> Result<(), DiskProblem> {
        let began = Instant::now();
        loop {
            if let Some(problem) = Disk::ALL.into_iter().find_map(|disk| self.problem(disk)) {
                return Err(problem);
            }
            if self.sync() {
                return Ok(());
            }
            let (disk, waited) = (Disk::Log, began.elapsed());
            if waited > stalled_after(self.limit) {
                return Err(DiskProblem { disk, waited });
            }
            sleep(SYNC_STEP).await;
        }
    }

    /// The response to a ping of another member.
    pub(crate) fn report(&self, ping: &peer::Ping) -> peer::Disks {
        let (log, store) = (self.speed(Disk::Log), self.speed(Disk::Store));
        let faults = &self.member_state.faults;
        peer::Disks {
            log_ms: log.longest.as_millis() as u64,
            store_ms: store.longest.as_millis() as u64,
            synced: ping.sync && self.sync(),
            slow: log.is_slow || store.is_slow || faults.withdrawn().is_some(),
            full: faults.has(DiskFault::Full),
            damaged: faults.has(DiskFault::Damaged),
            withdrawn: faults.withdrawn().is_some(),
        }
    }

    /// Whether the log has just synced. If not, it does so now.
    fn sync(&self) -> bool {
        let has_synced = self.has_just_synced();
        if !has_synced {
            self.wal.sync_if_idle();
        }
        has_synced
    }

    /// Every sample calls this too, so that the time of a sync is known to within one interval.
    fn has_just_synced(&self) -> bool {
        let mut state = self.state.lock();
        let syncs = self.wal.activity().ended();
        if std::mem::replace(&mut state.syncs, syncs) != syncs {
            state.synced_at = Some(Instant::now());
        }
        let validity = SYNC_VALIDITY.max(2 * self.interval);
        state.synced_at.is_some_and(|at| at.elapsed() < validity)
    }
}

/// Warns while a disk is slow, and says when that has ended. `warned` is the time of the last warning.
fn warn(disk: Disk, speed: Speed, warned: &mut Option<Instant>) {
    let (disk, waited) = (disk.name(), speed.longest);
    if !speed.is_slow {
        if warned.take().is_some() {
            tracing::info!(disk, ?waited, "the disk is responding again");
        }
    } else if warned.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL) {
        *warned = Some(Instant::now());
        tracing::warn!(disk, ?waited, "the disk is slow or unresponsive");
    }
}
