//! The write-ahead log, the only component on the path to durability. It stores opaque entries,
//! votes, truncations and purges as records in one queue. Acknowledged data is never overwritten,
//! and a file is reused only after everything in it was purged.
//!
//! Only the openraft side of this crate calls it. It knows neither openraft nor tokio, nor the
//! meaning of a payload. Calls queue their operation and return at once. One thread writes
//! everything that was queued during the last sync with one write and one sync, then calls the
//! `done` callbacks. docs/storage-format.md describes the bytes.

mod batch;
mod counters;
mod disk;
mod entry;
mod error;
mod files;
mod index;
mod options;
mod queue;
mod read;
mod record;
mod recovery;
mod replay;
mod segment;
mod segment_reader;
mod writer;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

pub use counters::{Counters, LogDurations};
pub use disk::Disk;
pub use entry::{Entry, EntryId};
pub use error::{OpenError, WalError};
pub use files::{File, Files};
pub use options::Options;

use counters::{AtomicCounters, Timing};
use index::LogIndex;
use queue::{Operation, check_order, entry_bytes, parts};
use segment::{Segment, SegmentPool};
use writer::Writer;

use crate::activity::Activity;
use crate::blocking::{WakeSignal, Worker, start};

/// Called once, when an operation is durable or when the log failed before that. It runs on the
/// log's thread between two batches, so it must not block, panic or call [`Wal::close`].
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// The contents of a log when it was opened. All of it is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The last saved vote.
    pub vote: Option<Bytes>,
    /// The newest commit id that was recorded and whose entry is in the log.
    pub committed: Option<EntryId>,
    /// The purge mark: the id of the last purged entry.
    pub purged: Option<EntryId>,
    /// The last entry, or the purge mark if the log is empty.
    pub last: Option<EntryId>,
}

/// An open log. All methods may be called from any thread. Only [`Wal::read`] and [`Wal::close`]
/// wait for the disk.
pub struct Wal {
    shared: Arc<Shared>,
    pool: Arc<SegmentPool>,
    loops: Mutex<Vec<Worker>>,
}

struct Shared {
    files: Arc<dyn Files>,
    options: Options,
    state: Mutex<WalState>,
    /// Wakes the writer.
    queued: WakeSignal,
    /// The highest durable index plus one; 0 if there is none. The writer raises it under the lock,
    /// and truncation lowers it.
    synced: AtomicU64,
    counting: Arc<AtomicCounters>,
    timing: Timing,
    activity: Activity,
}

struct WalState {
    queue: VecDeque<Operation>,
    queue_bytes: usize,
    index: LogIndex,
    /// The serial number of the last queued entry.
    serial: u64,
    /// The serial number of the newest durable entry.
    synced_serial: u64,
    committed: Option<EntryId>,
    /// The segments that readers may need.
    segments: BTreeMap<u64, Arc<Segment>>,
    failure: Option<WalError>,
    closing: bool,
}

impl Wal {
    /// Opens the log in `files`, or creates it if the directory is empty, and starts its two
    /// threads.
    ///
    /// # Errors
    /// See [`OpenError`]. No thread is left running.
    pub fn open(files: Arc<dyn Files>, options: Options) -> Result<(Wal, Recovered), OpenError> {
        let found = recovery::recover(&*files, options.recent_bytes_max)?;
        let recovered = Recovered {
            vote: found.vote.clone(),
            committed: found.committed,
            purged: found.index.purged(),
            last: found.index.last(),
        };

        let counting = Arc::new(AtomicCounters::default());
        let active = found.active.as_ref().map(|(segment, _)| segment);
        let newest_bytes = found.ready.back().or(active).map(|newest| newest.len);
        let pool = Arc::new(SegmentPool::new(
            files.clone(),
            &options,
            counting.clone(),
            found.ready,
            found.next_number,
            newest_bytes,
        ));

        let (active, at) = found.active.unzip();
        let active = active.map(Arc::new);
        let mut segments = found.full;
        segments.extend(active.iter().map(|active| (active.number, active.clone())));
        let state = WalState {
            queue: VecDeque::new(),
            queue_bytes: 0,
            index: found.index,
            serial: 0,
            synced_serial: 0,
            committed: found.committed,
            segments,
            failure: None,
            closing: false,
        };
        let synced = AtomicU64::new(recovered.last.map_or(0, |last| last.index + 1));

        let writer = Writer::continuing(
            active,
            at.unwrap_or(0),
            found.chain,
            &recovered,
            options.log_id,
            pool.clone(),
        );
        let (state, queued) = (Mutex::new(state), WakeSignal::default());
        let shared = Arc::new(Shared {
            files,
            options,
            state,
            queued,
            synced,
            counting,
            timing: Timing::default(),
            activity: Activity::default(),
        });

        let writing = shared.clone();
        let no_thread = |source| OpenError::Io {
            operation: "start a thread for",
            file: shared.files.path(""),
            source,
        };
        let preparing = pool.clone();
        let preparer = start("wal-segments", move || async move { preparing.run().await });
        let preparer = preparer.map_err(no_thread)?;
        let writer = start("wal", move || async move { writer.run(&writing).await });
        let writer = writer.map_err(no_thread).inspect_err(|_| pool.close())?;

        Ok((
            Wal {
                shared,
                pool,
                loops: Mutex::new(vec![writer, preparer]),
            },
            recovered,
        ))
    }

    /// Appends entries. They must follow the last entry; if there is none, they may start at any
    /// index. They can be read as soon as this returns, and are durable when `done` is called.
    ///
    /// # Errors
    /// Any [`WalError`]. Nothing was queued, and `done` is not called.
    pub fn append(&self, entries: Vec<Entry>, done: Done) -> Result<(), WalError> {
        let mut state = self.shared.accepting()?;
        check_order(&entries, state.index.next())?;
        let size_bytes: usize = entries.iter().map(entry_bytes).sum();
        if state.queue_bytes > 0
            && state.queue_bytes + size_bytes > self.shared.options.queue_bytes_max
        {
            return Err(WalError::QueueFull {
                queued_bytes: state.queue_bytes,
            });
        }

        // One lock covers the index and the queue, so that entries are written in the order of
        // their serial numbers.
        let mut serial = state.serial;
        for entry in &entries {
            serial += 1;
            state.index.push(entry, serial);
        }
        let first_serial = std::mem::replace(&mut state.serial, serial) + 1;

        for (part, first_serial, done) in parts(
            entries,
            first_serial,
            self.shared.options.batch_bytes_max,
            done,
        ) {
            state.queue(Operation::Append {
                entries: part,
                first_serial,
                done,
            });
        }

        drop(state);
        self.shared.queued.notify_one();
        Ok(())
    }

    /// Saves the vote. It is durable when `done` is called.
    ///
    /// # Errors
    /// Any [`WalError`]. Nothing was queued, and `done` is not called.
    pub fn save_vote(&self, vote: Bytes, done: Done) -> Result<(), WalError> {
        if vote.len() > record::VOTE_BYTES_MAX {
            return Err(WalError::TooLarge {
                what: "a vote",
                size_bytes: vote.len(),
            });
        }
        self.shared.submit(Operation::Vote { vote, done })
    }

    /// Removes the entries after `last_kept`, or all entries. The truncation becomes durable with
    /// the next queued operation.
    ///
    /// # Errors
    /// Any [`WalError`]. Nothing was changed.
    pub fn truncate_after(&self, last_kept: Option<u64>) -> Result<(), WalError> {
        let mut state = self.shared.accepting()?;
        state.index.truncate_after(last_kept);
        let kept = state.index.last().map_or(0, |last| last.index + 1);
        self.shared.synced.fetch_min(kept, Release);
        state.queue(Operation::Truncate { last_kept });
        drop(state);
        self.shared.queued.notify_one();
        Ok(())
    }

    /// Removes the entries up to and including `upto`. If that is beyond the last entry, the log
    /// becomes empty and continues after `upto`. Segments without other entries are reused once the
    /// purge is durable.
    ///
    /// # Errors
    /// Any [`WalError`]. Nothing was changed.
    pub fn purge(&self, upto: EntryId) -> Result<(), WalError> {
        let mut state = self.shared.accepting()?;
        state.index.purge(upto);
        state.queue(Operation::Purge { upto });
        drop(state);
        self.shared.queued.notify_one();
        Ok(())
    }

    /// Records how far the log is committed. The id is stored in the header of the next batch and
    /// causes no sync.
    pub fn note_committed(&self, id: EntryId) {
        self.shared.state.lock().committed = Some(id);
    }

    /// Calls `done` when everything that was queued before is durable.
    ///
    /// # Errors
    /// Any [`WalError`]. `done` is not called.
    pub fn barrier(&self, done: Done) -> Result<(), WalError> {
        self.shared.submit(Operation::Barrier { done })
    }

    /// Lets an idle log sync, so that [`Wal::activity`] shows whether its disk is responsive. This
    /// does not grow the log.
    pub fn sync_if_idle(&self) {
        let Ok(mut state) = self.shared.accepting() else {
            return;
        };
        if state.queue.is_empty() && self.shared.activity.current().is_none() {
            state.queue(Operation::Sync);
            drop(state);
            self.shared.queued.notify_one();
        }
    }

    /// The writer's operations. Each ends with a sync.
    pub fn activity(&self) -> &Activity {
        &self.shared.activity
    }

    /// Reads the entries of `range` in order, until their payloads exceed `max_bytes`, but at least
    /// one. Purged entries are left out. Older entries are read from disk, so this may block; see
    /// [`Wal::read_recent`].
    ///
    /// # Errors
    /// [`WalError::Damaged`] or [`WalError::Read`]. The log stays open.
    pub fn read(&self, range: Range<u64>, max_bytes: usize) -> Result<Vec<Entry>, WalError> {
        read::read(&self.shared, range, max_bytes)
    }

    /// Like [`Wal::read`], but returns `None` if an entry is not in memory.
    pub fn read_recent(&self, range: Range<u64>, max_bytes: usize) -> Option<Vec<Entry>> {
        read::read_recent(&self.shared, range, max_bytes)
    }

    /// The id of the entry at `index`, or of the purge mark if it is there.
    pub fn id(&self, index: u64) -> Option<EntryId> {
        let state = self.shared.state.lock();
        state
            .index
            .id(index)
            .or(state.index.purged().filter(|purged| purged.index == index))
    }

    /// The last entry, or the purge mark if the log is empty. The entry may not be durable yet.
    pub fn last(&self) -> Option<EntryId> {
        self.shared.state.lock().index.last()
    }

    /// The purge mark.
    pub fn purged(&self) -> Option<EntryId> {
        self.shared.state.lock().index.purged()
    }

    /// The index of the first entry within the newest `bytes` of the log. `None` if the log is
    /// empty or its last entry is not on disk yet.
    pub fn first_within(&self, bytes: u64) -> Option<u64> {
        let state = self.shared.state.lock();
        let begin = begin_of_newest(&state.segments, state.index.end()?, bytes);
        Some(state.index.first_at(begin))
    }

    /// The bytes on disk from the first entry to the last one.
    pub fn stored_bytes(&self) -> u64 {
        let state = self.shared.state.lock();
        let Some((first, last)) = state.index.stored_span() else {
            return 0;
        };
        let earlier = state.segments.range(first.segment..last.segment);
        earlier.map(|(_, segment)| segment.len).sum::<u64>() + last.end() - first.offset
    }

    /// The index up to which the log is durable. Reads one atomic.
    pub fn synced_index(&self) -> Option<u64> {
        self.shared.synced.load(Acquire).checked_sub(1)
    }

    /// The bytes that wait for the disk.
    pub fn queued_bytes(&self) -> usize {
        self.shared.state.lock().queue_bytes
    }

    /// Entries are refused if more bytes than this would wait for the disk.
    pub fn queue_limit_bytes(&self) -> usize {
        self.shared.options.queue_bytes_max
    }

    /// The durations of writes and syncs since the log was opened.
    pub fn durations(&self) -> LogDurations {
        self.shared.timing.read()
    }

    /// The size of the next new segment. It grows with the log, up to the size in the options.
    pub fn next_segment_bytes(&self) -> u64 {
        self.pool.next_bytes()
    }

    /// Whether the disk lacks space for the next segment, or for enlarging it to the size of a
    /// batch. The log tries again until there is space; writes that need the segment wait.
    pub fn lacks_space(&self) -> bool {
        !self.lacks_space_for().is_zero()
    }

    /// For about how long space has been lacking; zero if it is not. The duration of a running
    /// attempt is not included.
    pub fn lacks_space_for(&self) -> Duration {
        self.pool.lacks_space_for()
    }

    /// Why the log failed, if it did. A failure to prepare a segment counts at once, before a write
    /// needs that segment.
    pub fn failure(&self) -> Option<WalError> {
        let of_writer = self.shared.state.lock().failure.clone();
        of_writer.or_else(|| self.pool.failure())
    }

    /// The log's counters since it was opened.
    pub fn counters(&self) -> Counters {
        self.shared.counting.read()
    }

    /// Writes what is queued and the commit id, then stops the log's threads. Later calls are
    /// refused.
    pub fn close(&self) {
        for ended in self.begin_close() {
            warn_on_panic(ended.join());
        }
    }

    /// Like [`Wal::close`], for callers that may run in a simulation.
    pub async fn closed(&self) {
        for ended in self.begin_close() {
            warn_on_panic(ended.join_blocking().await);
        }
    }

    fn begin_close(&self) -> Vec<Worker> {
        self.shared.state.lock().closing = true;
        self.shared.queued.notify_one();
        self.pool.give_up_waiting();
        std::mem::take(&mut *self.loops.lock())
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        self.close();
    }
}

/// Where the last `bytes` before `end` begin: a segment and an offset in it.
fn begin_of_newest(
    segments: &BTreeMap<u64, Arc<Segment>>,
    end: (u64, u64),
    mut bytes: u64,
) -> (u64, u64) {
    let (mut number, mut offset) = end;
    while offset < bytes {
        let Some(before) = number.checked_sub(1).and_then(|it| segments.get(&it)) else {
            return (number, 0);
        };
        bytes -= offset;
        (number, offset) = (before.number, before.len);
    }
    (number, offset - bytes)
}

fn warn_on_panic(well: bool) {
    if !well {
        tracing::error!("a thread of the log panicked");
    }
}

impl Shared {
    fn accepting(&self) -> Result<parking_lot::MutexGuard<'_, WalState>, WalError> {
        let state = self.state.lock();
        match &state.failure {
            Some(failure) => Err(failure.clone()),
            None if state.closing => Err(WalError::Closed),
            None => Ok(state),
        }
    }

    fn submit(&self, operation: Operation) -> Result<(), WalError> {
        self.accepting()?.queue(operation);
        self.queued.notify_one();
        Ok(())
    }
}

impl WalState {
    fn queue(&mut self, operation: Operation) {
        self.queue_bytes += operation.size_bytes();
        self.queue.push_back(operation);
    }
}
