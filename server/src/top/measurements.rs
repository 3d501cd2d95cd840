//! Measures the space below prefixes. The duration of a measurement grows with the data under the
//! prefix, so it is not tied to a call: all callers for the prefix share it, it is cancelled when
//! they stop polling, and its result is reused for a while.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_metrics::Counter;
use keystead_mvcc::{Read as _, Store, VersionSize};
use keystead_proto::top::{SpaceResponse, Usage};
use keystead_state::Refusal;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::usage::Tally;
use crate::watch::KeyRange;

/// How long a call waits for the result before it reports the progress.
const WAIT: Duration = Duration::from_secs(1);
/// A measurement ends when it has not been asked for in this time.
const ABANDONED_AFTER: Duration = Duration::from_secs(30);
/// A result is reused for this many times as long as it took, so an open web UI costs a twentieth
/// of a core.
const REUSE_FACTOR: u32 = 20;
/// The most prefixes that are being measured or whose result is kept.
const PREFIXES: usize = 16;
/// The most that run at once. With two, a small prefix need not wait for the whole store.
const THREADS: usize = 2;

/// The measurements of a member.
pub(crate) struct Measurements {
    store: Store,
    stopping: watch::Receiver<bool>,
    threads: Arc<Semaphore>,
    /// The oldest first.
    recent: Mutex<Vec<Arc<Measurement>>>,
}

struct Measurement {
    prefix: Bytes,
    /// The store's compaction revision at the start.
    compacted: i64,
    asked: Mutex<Instant>,
    was_delivered: AtomicBool,
    /// The keys so far.
    keys: Counter,
    outcome: watch::Sender<Option<Outcome>>,
}

#[derive(Clone)]
struct Outcome {
    sums: Result<(Usage, Vec<Usage>), Refusal>,
    ended: Instant,
    took: Duration,
}

impl Measurements {
    pub(crate) fn new(store: Store, stopping: watch::Receiver<bool>) -> Self {
        Self {
            store,
            stopping,
            threads: Arc::new(Semaphore::new(THREADS)),
            recent: Mutex::default(),
        }
    }

    /// Returns the space below `prefix`, or after a second how far the measurement has come.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`], and the errors of reading the store.
    pub(crate) async fn space(&self, prefix: &[u8]) -> Result<SpaceResponse, Refusal> {
        let measurement = self.find_or_begin(prefix)?;
        let mut outcome = measurement.outcome.subscribe();
        timeout(WAIT, outcome.wait_for(Option::is_some)).await.ok();
        let Some(Outcome { sums, ended, .. }) = outcome.borrow().clone() else {
            let so_far = Usage {
                keys: measurement.keys.get(),
                ..Usage::default()
            };
            return Ok(SpaceResponse {
                total: Some(so_far),
                ..SpaceResponse::default()
            });
        };
        measurement.was_delivered.store(true, Ordering::Relaxed);
        let (total, children) = sums?;
        Ok(SpaceResponse {
            done: true,
            total: Some(total),
            children,
            age_ms: ended.elapsed().as_millis() as u64,
            ..SpaceResponse::default()
        })
    }

    fn find_or_begin(&self, prefix: &[u8]) -> Result<Arc<Measurement>, Refusal> {
        let compacted = self.store.compacted();
        let mut recent = self.recent.lock();
        recent.retain(|it| !it.is_outdated(compacted));
        if let Some(found) = recent.iter().find(|it| it.prefix == prefix) {
            *found.asked.lock() = Instant::now();
            return Ok(found.clone());
        }
        if recent.len() == PREFIXES {
            let ended = recent.iter().position(|it| it.outcome.borrow().is_some());
            recent.remove(ended.ok_or(Refusal::TooManyRequests)?);
        }
        let measurement = Arc::new(Measurement {
            prefix: Bytes::copy_from_slice(prefix),
            compacted,
            asked: Mutex::new(Instant::now()),
            was_delivered: AtomicBool::new(false),
            keys: Counter::default(),
            outcome: watch::Sender::new(None),
        });
        recent.push(measurement.clone());
        let (begun, threads) = (measurement.clone(), self.threads.clone());
        let (store, stopping) = (self.store.clone(), self.stopping.clone());
        tokio::spawn(async move {
            let permit = threads.acquire_owned().await;
            // The priority stays normal, because writers wait while this thread has the store's
            // lock.
            spawn_blocking(move || {
                begun.run(&store, &stopping);
                drop(permit);
            });
        });
        Ok(measurement)
    }
}

impl Measurement {
    fn run(&self, store: &Store, stopping: &watch::Receiver<bool>) {
        let began = Instant::now();
        let mut tally = Tally::new(self.prefix.clone());
        let add = |version: VersionSize<'_>| {
            self.keys.add(u64::from(version.is_current));
            tally.add(version);
        };
        let is_wanted = || !*stopping.borrow() && self.asked.lock().elapsed() < ABANDONED_AFTER;
        let (key, end) = range_of_prefix(&self.prefix);
        let sums = match store.version_sizes(&key, &end, add, is_wanted) {
            Ok(true) => Ok(tally.finish()),
            Ok(false) => Err(Refusal::Stopped),
            Err(error) => Err(error.into()),
        };
        self.outcome.send_replace(Some(Outcome {
            sums,
            ended: Instant::now(),
            took: began.elapsed(),
        }));
    }

    /// After a compaction, an operator wants to see its effect. But each result is delivered once,
    /// however often the store is compacted.
    fn is_outdated(&self, compacted: i64) -> bool {
        let was_delivered = self.was_delivered.load(Ordering::Relaxed);
        self.outcome.borrow().as_ref().is_some_and(|outcome| {
            outcome.sums.is_err()
                || outcome.ended.elapsed() > outcome.took * REUSE_FACTOR
                || (was_delivered && compacted != self.compacted)
        })
    }
}

/// The first key and the end of a prefix, in etcd's convention.
pub(crate) fn range_of_prefix(prefix: &[u8]) -> (Bytes, Bytes) {
    let lowest = || Bytes::from_static(b"\0");
    let end = match KeyRange::prefix(prefix) {
        KeyRange::Range { end: Some(end), .. } => end,
        _ => lowest(),
    };
    match prefix {
        [] => (lowest(), end),
        _ => (Bytes::copy_from_slice(prefix), end),
    }
}
