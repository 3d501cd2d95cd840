//! The sensor for the latency of this member's disks. It samples the threads that use them, and
//! warns while a disk is slow.

mod waits;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use keystead_storage::activity::Activity;
use keystead_storage::halt::halt;
use keystead_storage::wal::Wal;
use parking_lot::Mutex;
use tokio::time::Instant;

pub(crate) use waits::Speed;
use waits::{Waits, stalled_after};

/// The samples in an election timeout.
pub(crate) const SAMPLES: u32 = 10;
/// A wait for the log makes its disk slow after an election timeout, but not before this time.
/// Healthy disks that are shared with other programs do take several hundred milliseconds now and
/// then.
const SHORTEST_LIMIT: Duration = Duration::from_secs(1);
/// The store gets this many times as long. No response waits for a flush, and the members do not
/// flush at the same moment.
const STORE_FACTOR: u32 = 2;
/// For this long after a sync, the log's disk is known to respond.
pub(crate) const SYNC_VALIDITY: Duration = Duration::from_millis(500);
/// The time between two warnings about one disk.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The time after which a sync of the log counts as slow.
pub(crate) fn slow_after(election_timeout: Duration) -> Duration {
    election_timeout.max(SHORTEST_LIMIT)
}

/// The time after which a sync of the log counts as hung.
pub(crate) fn hung_after(election_timeout: Duration) -> Duration {
    stalled_after(slow_after(election_timeout))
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
    /// The time between two samples.
    interval: Duration,
    state: Mutex<Samples>,
}

struct Samples {
    /// Of the log's thread, the flusher and the applier.
    waits: [Waits; 3],
    /// These two are in the order of [`Disk::ALL`].
    speeds: [Speed; 2],
    warned: [Option<Instant>; 2],
    /// How many syncs of the log have ended, and when that number was first seen.
    syncs: u64,
    synced_at: Option<Instant>,
}

impl Disks {
    pub(crate) fn new(wal: Arc<Wal>, election_timeout: Duration) -> Self {
        let (interval, limit) = (election_timeout / SAMPLES, slow_after(election_timeout));
        let state = Mutex::new(Samples {
            waits: [1, STORE_FACTOR, STORE_FACTOR].map(|it| Waits::new(interval, it * limit)),
            speeds: Default::default(),
            warned: [None; 2],
            syncs: 0,
            synced_at: None,
        });
        Self {
            wal,
            interval,
            state,
        }
    }

    /// Takes a sample. A turn of the flusher may have many `flushes`, and each of them is progress.
    pub(crate) fn sample(
        &self,
        flushing: &Activity,
        flushes: u64,
        applying: &Activity,
    ) -> [Speed; 2] {
        // openraft learns of a failure only with its next write.
        if let Some(failure) = self.wal.failure() {
            halt(&failure.to_string());
        }
        self.has_just_synced();

        let state = &mut *self.state.lock();
        let [log, flusher, applier] = &mut state.waits;
        let sample = |waits: &mut Waits, activity: &Activity, steps: u64| {
            waits.sample(
                activity.current().map(|it| it + steps),
                activity.is_computing(),
            )
        };
        state.speeds = [
            sample(log, self.wal.activity(), 0),
            sample(flusher, flushing, flushes).worse(sample(applier, applying, 0)),
        ];
        for (at, disk) in Disk::ALL.into_iter().enumerate() {
            warn(disk, state.speeds[at], &mut state.warned[at]);
        }
        state.speeds
    }

    pub(crate) fn speed(&self, disk: Disk) -> Speed {
        self.state.lock().speeds[disk as usize]
    }

    /// Whether the log has just synced. If not, it does so now.
    pub(crate) fn sync(&self) -> bool {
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

/// Warns while a disk is slow, and says when that has ended. `warned` is the time of the last
/// warning.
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
