//! Keeps threads that serve many clients from waiting for the disk.
//!
//! LMDB is read through a memory map, so a row that the system has not cached stops the reading
//! thread. The system cannot be asked first, because finding the row already touches its pages. So
//! the store goes by what reads have met:
//!
//! ```text
//!          1,000 rows in a row without a wait, and the last wait 1 s ago
//!   cold ─────────────────────────────────────────────────────────────────▶ warm
//! (at start) ◀──────────────────────── any row waits ──────────────────────
//! ```
//!
//! Within [`without_waiting`], a cold store refuses every read of LMDB and a warm one refuses large
//! reads. The caller then repeats the read on a thread that may wait.

use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::read_ahead::{self, has_waited};
use super::snapshot::Snapshot;
use crate::{ReadError, Revision, Row, StorageError};

/// A cold store becomes warm after this many rows were read without a wait.
const WARM_AFTER_ROWS: usize = 1000;
/// It stays cold for this long after a wait. So a thread that must not wait does it at most once in
/// this time. A longer time would let rare waits keep all reads on other threads, where they cost
/// several times the CPU.
const COLD_FOR: Duration = Duration::from_secs(1);
/// A row that is read faster than this has not waited for any disk, so the system is not asked.
const FASTEST_DISK: Duration = Duration::from_micros(10);
/// One call of [`without_waiting`] reads at most this many rows from LMDB, which takes about a
/// millisecond.
const QUICK_ROWS: usize = 1000;
/// A read is large if its rows have more bytes than this. Copying them takes longer than changing
/// the thread.
const LARGE_BYTES: usize = 128 << 10;

/// What reads on a thread may do.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    MayWait,
    MustNotWait { rows_left: usize },
    Refused,
}

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::MayWait) };
}

/// Runs `read` unless it is likely to wait for the disk. `None` if a store refused one of its reads
/// for that reason: call `read` again on a thread that may wait. `read` must have no other effect
/// than its result.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> Option<T> {
    let outer = MODE.replace(Mode::MustNotWait {
        rows_left: QUICK_ROWS,
    });
    let result = read();
    (MODE.replace(outer) != Mode::Refused).then_some(result)
}

/// False within [`without_waiting`].
pub(crate) fn thread_may_wait() -> bool {
    MODE.get() == Mode::MayWait
}

/// Refuses the read within [`without_waiting`], which discards the error.
pub(crate) fn may_wait() -> Result<(), ReadError> {
    if thread_may_wait() {
        return Ok(());
    }
    MODE.set(Mode::Refused);
    Err(StorageError::from(io::Error::from(io::ErrorKind::WouldBlock)).into())
}

/// What reads have shown of the system's cache of the data file.
#[derive(Default)]
pub(crate) struct PageCache {
    /// Reads of a warm store write nothing that threads share.
    warm: AtomicBool,
    quiet: Mutex<Quiet>,
    waits: AtomicU64,
}

/// The time since the last wait.
#[derive(Default)]
struct Quiet {
    /// `None` if no read has waited yet.
    since: Option<Instant>,
    rows: usize,
}

impl PageCache {
    /// Begins to read `rows` rows from LMDB. Call it before the transaction is opened, which
    /// touches the file too.
    ///
    /// # Errors
    /// The thread must not wait, and probably would.
    pub(crate) fn begin(&self, rows: usize) -> Result<RowReader<'_>, ReadError> {
        match MODE.get() {
            Mode::MustNotWait { rows_left } if rows <= rows_left && self.is_warm() => {
                MODE.set(Mode::MustNotWait {
                    rows_left: rows_left - rows,
                });
            }
            _ => may_wait()?,
        }
        Ok(RowReader {
            cache: self,
            rows_left: rows,
            last_row: None,
            waited: false,
        })
    }

    /// How many reads have waited for the disk.
    pub(crate) fn waits(&self) -> u64 {
        self.waits.load(Ordering::Relaxed)
    }

    pub(crate) fn is_warm(&self) -> bool {
        self.warm.load(Ordering::Relaxed)
    }

    fn note_wait(&self, now: Instant) {
        let mut quiet = self.quiet.lock();
        *quiet = Quiet {
            since: Some(now),
            rows: 0,
        };
        self.warm.store(false, Ordering::Relaxed);
        self.waits.fetch_add(1, Ordering::Relaxed);
    }

    fn note_cached_row(&self, now: Instant) {
        if self.is_warm() {
            return;
        }
        let mut quiet = self.quiet.lock();
        quiet.rows += 1;
        if quiet.rows >= WARM_AFTER_ROWS && quiet.since.is_none_or(|since| now - since >= COLD_FOR)
        {
            self.warm.store(true, Ordering::Relaxed);
        }
    }
}

/// Reads scattered rows one by one. Once a row has waited for the disk, it asks for all the others
/// at once.
pub(crate) struct RowReader<'a> {
    cache: &'a PageCache,
    rows_left: usize,
    /// When the last row was complete.
    last_row: Option<Instant>,
    waited: bool,
}

impl RowReader<'_> {
    /// Reads the row of `revision`. `later` are the revisions that will be read after it.
    pub(crate) fn row(
        &mut self,
        snapshot: &Snapshot,
        revision: Revision,
        later: &[Revision],
    ) -> Result<Option<Row>, ReadError> {
        let began = self.last_row.unwrap_or_else(Instant::now);
        let row = snapshot.row(revision, |bytes| {
            if bytes.saturating_mul(self.rows_left) > LARGE_BYTES {
                may_wait()?;
            }
            if bytes > LARGE_BYTES && !self.waited {
                read_ahead::rows(snapshot.page_tree(), &[revision]);
            }
            Ok(())
        })?;
        self.rows_left = self.rows_left.saturating_sub(1);
        if self.waited {
            return Ok(row);
        }

        let now = *self.last_row.insert(Instant::now());
        self.waited = now - began >= FASTEST_DISK && has_waited();
        if !self.waited {
            self.cache.note_cached_row(now);
            return Ok(row);
        }

        self.cache.note_wait(now);
        if self.rows_left > 0 {
            may_wait()?;
            read_ahead::rows(snapshot.page_tree(), later);
        }
        Ok(row)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, Store};

    fn admits(cache: &PageCache, reads: &[usize]) -> bool {
        let read = || reads.iter().for_each(|rows| drop(cache.begin(*rows)));
        without_waiting(read).is_some()
    }

    fn read_cached(cache: &PageCache, rows: usize, now: Instant) {
        (0..rows).for_each(|_| cache.note_cached_row(now));
    }

    #[test]
    fn a_store_is_cold_until_enough_rows_were_read_without_a_wait() {
        let (cache, now) = (PageCache::default(), Instant::now());
        read_cached(&cache, WARM_AFTER_ROWS - 1, now);
        assert!(!admits(&cache, &[1]));
        assert!(cache.begin(1).is_ok(), "other threads may wait");
        read_cached(&cache, 1, now);
        assert!(admits(&cache, &[1]));
    }

    #[test]
    fn one_wait_makes_a_store_cold_for_a_while() {
        let (cache, now) = (PageCache::default(), Instant::now());
        read_cached(&cache, WARM_AFTER_ROWS, now);
        assert_eq!(cache.waits(), 0);
        cache.note_wait(now);
        assert_eq!(cache.waits(), 1);
        read_cached(&cache, WARM_AFTER_ROWS, now + COLD_FOR / 2);
        assert!(!admits(&cache, &[1]));
        read_cached(&cache, 1, now + COLD_FOR);
        assert!(admits(&cache, &[1]));
    }

    #[test]
    fn the_reads_of_one_request_share_its_rows() {
        let cache = PageCache::default();
        read_cached(&cache, WARM_AFTER_ROWS, Instant::now());
        assert!(admits(&cache, &[QUICK_ROWS - 1, 1]));
        assert!(!admits(&cache, &[QUICK_ROWS - 1, 2, 1]));
    }

    #[test]
    fn a_read_that_has_waited_is_refused_unless_it_is_complete() {
        let dir = tempfile::tempdir().expect("a directory");
        let opened = Store::open(dir.path(), &Options::default()).expect("opens");
        let snapshot = opened.flusher.env().snapshot().expect("readable");

        for (rows, is_admitted) in [(1, true), (2, false)] {
            let cache = PageCache::default();
            let mut reader = cache.begin(rows).expect("this thread may wait");

            // The first row seems slow, and the count of page faults seems to have changed.
            reader.last_row = Some(Instant::now() - FASTEST_DISK);
            read_ahead::FAULTS.set(u64::MAX);
            let read = without_waiting(|| reader.row(&snapshot, Revision::new(2, 0), &[]));
            assert_eq!((read.is_some(), cache.waits()), (is_admitted, 1));
        }
    }
}
