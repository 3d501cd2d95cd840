//! Long reads: the LMDB transactions in which exports and hashes read the whole history.
//!
//! A long read delays no flush, compaction or defragmentation, and does not count against the
//! quota. But LMDB cannot reuse a page that was freed after the oldest transaction began, so the
//! file grows with the writes. The flusher aborts a read that pins too much disk space, without
//! waiting for its reader.

use std::mem;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::env::{EnvNumber, Environment};
use super::snapshot::Snapshot;
use crate::{ReadError, StorageError};

/// The pages that any commit replaces: the paths to its leaves, and the list of free pages.
const COMMIT_BYTES: u64 = 64 << 10;

/// A transaction that lasts until it is dropped or ended.
pub(crate) struct LongRead(Arc<Slot>);

/// The long reads of one store.
#[derive(Default)]
pub(crate) struct LongReads {
    open: Mutex<Vec<Weak<Slot>>>,
    /// About how much all commits have written since the store was opened.
    written_bytes: Arc<AtomicU64>,
}

/// What has happened since a long read began.
pub(crate) struct Age {
    /// The environment that it reads.
    pub env: EnvNumber,
    /// The size of that environment's file when the read began.
    pub file_bytes: u64,
    /// About how much the store has written since. The read keeps no more than this from being
    /// reused.
    pub written_bytes: u64,
    /// The part of that since the read's last step.
    pub idle_bytes: u64,
}

struct Slot {
    txn: Mutex<Txn>,
    env: EnvNumber,
    file_bytes: u64,
    /// The store's counter of written bytes, and its values when the read began and at its last
    /// step.
    written_bytes: Arc<AtomicU64>,
    began_at_bytes: u64,
    stepped_at_bytes: AtomicU64,
}

enum Txn {
    Idle(Snapshot),
    /// The reader has taken it for a step, so that the flusher never waits for a thread of low
    /// priority.
    InUse,
    Ended,
}

impl LongReads {
    /// Begins a read of the last commit. The caller must hold the store's lock, so that `env` is
    /// not replaced meanwhile.
    pub(crate) fn begin(&self, env: &Arc<Environment>) -> Result<LongRead, StorageError> {
        self.begin_with(env, |snapshot| snapshot)
    }

    /// Like [`begin`](Self::begin), with a transaction that `prepare` has changed.
    pub(crate) fn begin_with(
        &self,
        env: &Arc<Environment>,
        prepare: fn(Snapshot) -> Snapshot,
    ) -> Result<LongRead, StorageError> {
        let began_at_bytes = self.written_bytes.load(Ordering::Relaxed);
        let slot = Arc::new(Slot {
            env: env.number(),
            file_bytes: env.file_bytes(),
            written_bytes: self.written_bytes.clone(),
            began_at_bytes,
            stepped_at_bytes: began_at_bytes.into(),
            txn: Mutex::new(Txn::Idle(prepare(env.snapshot()?))),
        });
        let mut open = self.open.lock();
        open.retain(|slot| slot.strong_count() > 0);
        open.push(Arc::downgrade(&slot));
        Ok(LongRead(slot))
    }

    /// Counts a commit that has changed pages of about `bytes`.
    pub(crate) fn count_commit(&self, bytes: u64) {
        self.written_bytes
            .fetch_add(bytes + COMMIT_BYTES, Ordering::Relaxed);
    }

    /// Ends the reads that `is_due` chooses, and returns their number. A step in progress is
    /// finished first.
    pub(crate) fn end_if(&self, is_due: impl Fn(&Age) -> bool) -> usize {
        let mut ended = 0;
        self.open.lock().retain(|slot| {
            let Some(slot) = slot.upgrade() else {
                return false;
            };
            let written_bytes = self.written_bytes.load(Ordering::Relaxed);
            let stepped_at_bytes = slot.stepped_at_bytes.load(Ordering::Relaxed);
            let age = Age {
                env: slot.env,
                file_bytes: slot.file_bytes,
                written_bytes: written_bytes - slot.began_at_bytes,
                idle_bytes: written_bytes.saturating_sub(stepped_at_bytes),
            };
            let ends = is_due(&age);
            if ends {
                *slot.txn.lock() = Txn::Ended;
                ended += 1;
            }
            !ends
        });
        ended
    }
}

impl LongRead {
    /// Runs one short step of the read.
    ///
    /// # Errors
    /// Those of `step`, and [`ReadError::Compacted`] if the read was ended before the step was
    /// complete.
    pub(crate) fn step<T>(
        &mut self,
        step: impl FnOnce(&Snapshot) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        let mut txn = self.0.txn.lock();
        let Txn::Idle(snapshot) = mem::replace(&mut *txn, Txn::InUse) else {
            *txn = Txn::Ended;
            return Err(ReadError::Compacted);
        };
        drop(txn);
        let done = step(&snapshot);
        let written_bytes = self.0.written_bytes.load(Ordering::Relaxed);
        self.0
            .stepped_at_bytes
            .store(written_bytes, Ordering::Relaxed);
        let mut txn = self.0.txn.lock();
        if matches!(*txn, Txn::Ended) {
            return Err(ReadError::Compacted);
        }
        *txn = Txn::Idle(snapshot);
        done
    }
}
