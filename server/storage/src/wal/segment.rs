//! Segment files, and the thread that prepares the next one. It recycles files whose entries are
//! all purged by giving them new numbers, or creates files filled with zeros.
//!
//! The writer takes prepared segments and returns those that are no longer needed. Old bytes in a
//! recycled file are harmless, because every batch contains its segment's number.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;

use super::batch::SECTOR_BYTES;
use super::counters::AtomicCounters;
use super::error::WalError;
use super::files::{File, Files, fill_with_zeros};
use super::options::Options;
use crate::blocking::WakeSignal;

const SUFFIX: &str = ".wal";
/// The pause before another attempt to prepare a segment on a full disk.
const SPACE_WAIT: Duration = Duration::from_millis(500);
/// The name of a segment while it is being created. A start removes the file if a crash left it.
const UNFINISHED: &str = "unfinished.tmp";

/// One segment file.
pub(super) struct Segment {
    pub number: u64,
    pub file: Box<dyn File>,
    pub len: u64,
}

impl Segment {
    pub(super) fn name(&self) -> String {
        name(self.number)
    }

    /// Enlarges the segment for a batch that is larger than a normal segment. After an error, the
    /// segment can still be used with its old size.
    fn grow(&mut self, len: u64) -> io::Result<()> {
        fill_with_zeros(&*self.file, self.len, len)?;
        self.len = len;
        Ok(())
    }
}

pub(super) fn name(number: u64) -> String {
    format!("{number:016x}{SUFFIX}")
}

/// The number in a segment's file name; `None` for other files.
pub(super) fn number(file_name: &str) -> Option<u64> {
    let digits = file_name
        .strip_suffix(SUFFIX)
        .filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}

/// Removes a segment that was not completed before a crash.
pub(super) fn remove_unfinished(files: &dyn Files, names: &[String]) -> io::Result<()> {
    if names.iter().any(|name| name == UNFINISHED) {
        files.unlink(UNFINISHED)?;
    }
    Ok(())
}

/// The prepared segments, and those that can be recycled.
pub(super) struct SegmentPool {
    files: Arc<dyn Files>,
    /// The largest size of a new segment.
    segment_bytes: u64,
    ready_max: usize,
    counting: Arc<AtomicCounters>,
    state: Mutex<PoolState>,
    changed: WakeSignal,
}

struct PoolState {
    /// Numbered consecutively after the active segment.
    ready: VecDeque<Segment>,
    /// In ascending order. They are recycled in this order, so that a crash leaves no gap in the
    /// numbers.
    recyclable: VecDeque<Arc<Segment>>,
    next_number: u64,
    /// The size of the next new segment.
    next_bytes: u64,
    failure: Option<WalError>,
    /// How many consecutive attempts to create, recycle or remove a segment failed for lack of
    /// space.
    failed_preparations: u32,
    /// How many consecutive attempts to enlarge a segment failed for lack of space.
    failed_enlargements: u32,
    /// Whether the log is closing. The writer then no longer waits for space.
    stop_waiting: bool,
    closing: bool,
}

impl PoolState {
    /// Whether the writer must wait for a segment.
    fn is_empty(&mut self) -> bool {
        self.ready.is_empty()
            && self.failure.is_none()
            && !(self.failed_preparations > 0 && self.stop_waiting)
    }

    /// Whether there is nothing to prepare.
    fn is_idle(&mut self) -> bool {
        self.recyclable.is_empty() && !self.ready.is_empty() && !self.is_over()
    }

    /// Whether no more segments will be prepared.
    fn is_over(&self) -> bool {
        self.closing || self.failure.is_some()
    }

    /// Records that there was no space to enlarge a segment. Returns whether to try again.
    fn may_retry_enlarging(&mut self) -> bool {
        self.failed_enlargements += u32::from(!self.stop_waiting);
        !self.stop_waiting
    }
}

impl SegmentPool {
    /// Continues after a log's newest segment, which has `newest_bytes`. A new log has none.
    pub(super) fn new(
        files: Arc<dyn Files>,
        options: &Options,
        counting: Arc<AtomicCounters>,
        ready: VecDeque<Segment>,
        next_number: u64,
        newest_bytes: Option<u64>,
    ) -> SegmentPool {
        let sectors = |bytes: u64| bytes.max(SECTOR_BYTES).next_multiple_of(SECTOR_BYTES);
        let segment_bytes = sectors(options.segment_bytes);
        let first_bytes = sectors(options.first_segment_bytes).min(segment_bytes);
        let state = PoolState {
            ready,
            recyclable: VecDeque::new(),
            next_number,
            next_bytes: newest_bytes.map_or(first_bytes, |newest| {
                (2 * newest).clamp(first_bytes, segment_bytes)
            }),
            failure: None,
            failed_preparations: 0,
            failed_enlargements: 0,
            stop_waiting: false,
            closing: false,
        };
        SegmentPool {
            files,
            segment_bytes,
            ready_max: options.ready_segments_max,
            counting,
            state: Mutex::new(state),
            changed: WakeSignal::default(),
        }
    }

    /// Takes the next segment, with at least `len` bytes. Waits while it is being created, and
    /// while the disk has no space for it.
    pub(super) async fn take(&self, len: u64) -> Result<Segment, WalError> {
        let mut segment = {
            let mut state = self
                .changed
                .wait_while(&self.state, PoolState::is_empty)
                .await;
            let Some(segment) = state.ready.pop_front() else {
                return Err(state.failure.clone().unwrap_or(WalError::Closed));
            };
            segment
        };
        self.changed.notify_all();
        if segment.len < len {
            self.lengthen(&mut segment, len).await?;
        }
        Ok(segment)
    }

    /// Enlarges an empty segment. It contains no data yet, so an attempt can be repeated.
    async fn lengthen(&self, segment: &mut Segment, len: u64) -> Result<(), WalError> {
        let failed = self.failed("lengthen", &segment.name());
        loop {
            match segment.grow(len).map_err(&failed) {
                Err(failure) if failure.is_disk_full() => {
                    if !self.state.lock().may_retry_enlarging() {
                        return Err(WalError::Closed);
                    }
                    let waits = |state: &mut PoolState| !state.stop_waiting;
                    self.changed
                        .wait_while_for(&self.state, SPACE_WAIT, waits)
                        .await;
                }
                grown => {
                    self.state.lock().failed_enlargements = 0;
                    return grown;
                }
            }
        }
    }

    /// Returns segments without live entries, in ascending order.
    pub(super) fn give_back(&self, recyclable: impl IntoIterator<Item = Arc<Segment>>) {
        self.state.lock().recyclable.extend(recyclable);
        self.changed.notify_all();
    }

    pub(super) fn close(&self) {
        self.state.lock().closing = true;
        self.changed.notify_all();
    }

    /// The loop of the preparing thread.
    pub(super) async fn run(&self) {
        while let Some((work, number)) = self.next_work().await {
            let creates = matches!(work, Work::Create(_));
            let outcome = self.perform(work, number);
            let disk_full = matches!(outcome, Ok(Outcome::NoSpace(_)));

            {
                let mut state = self.state.lock();
                match outcome {
                    Ok(Outcome::Ready(segment)) => {
                        if creates {
                            state.next_bytes = (2 * state.next_bytes).min(self.segment_bytes);
                        }
                        state.next_number += 1;
                        state.ready.push_back(segment);
                    }
                    Ok(Outcome::NoSpace(Some(segment))) => {
                        state.recyclable.push_front(Arc::new(segment));
                    }
                    Ok(Outcome::NoSpace(None) | Outcome::Unlinked) => {}
                    Err(failure) => state.failure = Some(failure),
                }
                state.failed_preparations = if disk_full {
                    state.failed_preparations + 1
                } else {
                    0
                };
            }
            self.changed.notify_all();

            if disk_full {
                // A segment that becomes recyclable replaces the one that could not be created.
                let waits = |state: &mut PoolState| {
                    (!creates || state.recyclable.is_empty()) && !state.closing
                };
                self.changed
                    .wait_while_for(&self.state, SPACE_WAIT, waits)
                    .await;
            }
        }
    }

    /// The error that stopped the preparation of segments. A lack of space only delays it.
    pub(super) fn failure(&self) -> Option<WalError> {
        self.state.lock().failure.clone()
    }

    /// The size of the next new segment.
    pub(super) fn next_bytes(&self) -> u64 {
        self.state.lock().next_bytes
    }

    /// For about how long the next segment has been missing or too short for lack of space.
    pub(super) fn lacks_space_for(&self) -> Duration {
        let state = self.state.lock();
        SPACE_WAIT * state.failed_preparations.max(state.failed_enlargements)
    }

    /// Makes the writer fail instead of waiting for space, now and later.
    pub(super) fn give_up_waiting(&self) {
        self.state.lock().stop_waiting = true;
        self.changed.notify_all();
    }

    async fn next_work(&self) -> Option<(Work, u64)> {
        /// The pause while a reader still uses a segment that the log needs to recycle.
        const READER_WAIT: Duration = Duration::from_millis(5);
        loop {
            {
                let mut state = self
                    .changed
                    .wait_while(&self.state, PoolState::is_idle)
                    .await;
                if state.is_over() {
                    return None;
                }

                let (number, next_bytes) = (state.next_number, state.next_bytes);
                // The small segments of a log's beginning are not needed again unless the disk is
                // too full for a larger one.
                let is_small = |segment: &Segment| segment.len < next_bytes;
                let ready = state.ready.len();
                match state.recyclable.pop_front().map(Arc::try_unwrap) {
                    Some(Ok(segment))
                        if ready >= self.ready_max || (ready > 0 && is_small(&segment)) =>
                    {
                        return Some((Work::Unlink(segment), number));
                    }
                    Some(Ok(segment)) => return Some((Work::Recycle(segment), number)),
                    Some(Err(held)) => state.recyclable.push_front(held),
                    None => return Some((Work::Create(next_bytes), number)),
                }
            }

            let waits = |state: &mut PoolState| !state.is_over();
            self.changed
                .wait_while_for(&self.state, READER_WAIT, waits)
                .await;
        }
    }

    fn perform(&self, work: Work, number: u64) -> Result<Outcome, WalError> {
        match work {
            Work::Create(len) => {
                let failed = self.failed("make segment", &name(number));
                let segment = match self.create(number, len).map_err(failed) {
                    Err(failure) if failure.is_disk_full() => return Ok(Outcome::NoSpace(None)),
                    created => created?,
                };
                self.counting.segments_created.fetch_add(1, Relaxed);
                Ok(Outcome::Ready(segment))
            }
            Work::Recycle(segment) => {
                let renamed = self.files.rename(&segment.name(), &name(number));
                if !self.sync_name("recycle segment", &segment, renamed)? {
                    // A new name may need space, and a removal frees some.
                    return self.perform(Work::Unlink(segment), number);
                }
                self.counting.segments_recycled.fetch_add(1, Relaxed);
                Ok(Outcome::Ready(Segment { number, ..segment }))
            }
            Work::Unlink(segment) => {
                let unlinked = self.files.unlink(&segment.name());
                if !self.sync_name("remove segment", &segment, unlinked)? {
                    return Ok(Outcome::NoSpace(Some(segment)));
                }
                Ok(Outcome::Unlinked)
            }
        }
    }

    /// Makes the change of a segment's name durable. Returns false if a full disk has refused the
    /// change. A failed sync is an error even on a full disk, because a repeated sync may report
    /// success without storing the change.
    fn sync_name(
        &self,
        operation: &'static str,
        segment: &Segment,
        changed: io::Result<()>,
    ) -> Result<bool, WalError> {
        let failed = self.failed(operation, &segment.name());
        match changed.map_err(&failed) {
            Err(failure) if failure.is_disk_full() => Ok(false),
            Err(failure) => Err(failure),
            Ok(()) => self.files.sync_dir().map(|()| true).map_err(failed),
        }
    }

    fn failed(
        &self,
        operation: &'static str,
        name: &str,
    ) -> impl Fn(io::Error) -> WalError + use<> {
        let file = self.files.path(name);
        move |source| WalError::Failed {
            operation,
            file: file.clone(),
            source: Arc::new(source),
        }
    }

    /// Creates a segment under a temporary name and renames it when it is complete.
    fn create(&self, number: u64, len: u64) -> io::Result<Segment> {
        let file = self.files.create(UNFINISHED)?;
        if let Err(error) = fill_with_zeros(&*file, 0, len) {
            drop(file);
            // Frees the space for others. If this fails, the next start removes the file.
            self.files.unlink(UNFINISHED).ok();
            return Err(error);
        }
        self.files.rename(UNFINISHED, &name(number))?;
        if !failpoint!(SkipDirSync) {
            self.files.sync_dir()?;
        }
        Ok(Segment { number, file, len })
    }
}

enum Work {
    /// Create a segment of this size.
    Create(u64),
    Recycle(Segment),
    Unlink(Segment),
}

enum Outcome {
    Ready(Segment),
    Unlinked,
    /// The disk is full, so the work must be repeated. Holds the segment that could not be removed.
    NoSpace(Option<Segment>),
}
