//! The write path to disk: [`Flusher`] makes applied entries durable.
//!
//! A flush takes the oldest sealed entries and writes their rows and table changes in one synced
//! LMDB transaction, together with the `applied` bytes of the last entry. Then it publishes the
//! durable revision, and only then old rows may leave memory. After a crash the store is in the
//! state before or after a transaction, never between.

use std::borrow::Cow;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::checkpoint_state::Checkpoints;
use crate::counters::AtomicCounters;
use crate::hashing::compaction_hash::{CompactionHash, HashedRows};
use crate::lmdb::durable_state::DurableState;
use crate::lmdb::env::{EnvNumber, Environment};
use crate::lmdb::write_txn::WriteTxn;
use crate::shared::{SealedEntry, Shared};
use crate::{FlushError, Revision, Row, StorageError};

/// Makes the store durable. A store has one flusher. Its methods block on the disk.
pub struct Flusher {
    pub(crate) shared: Arc<Shared>,
    pub(crate) durable: DurableState,
    /// The hash that must be complete before physical compaction removes the first row.
    pub(crate) hashing: Option<CompactionHash>,
    /// What the next such hash need not read again.
    pub(crate) hashed_rows: HashedRows,
    /// Where physical compaction continues if it has stopped within its target revision.
    pub(crate) within_target: Option<Revision>,
    pub(crate) checkpoints: Checkpoints,
    /// Alive while a defragmentation copies the store. Physical compaction waits meanwhile.
    pub(crate) copying: Weak<()>,
    /// Replaced environments that readers may still use. They are removed after the last reader.
    pub(crate) retired: Vec<Arc<Environment>>,
    pub(crate) last_env: EnvNumber,
    /// Whether flushes may use the reserved part of the map.
    pub(crate) reserve_is_open: bool,
}

/// What a flush wrote.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flushed {
    /// The position of the last durable entry.
    pub position: u64,
    /// The rows that this flush wrote.
    pub rows: u64,
    /// The memory that these rows and table changes used.
    pub bytes: u64,
    /// What the caller stored with the last durable entry. `None` before the first.
    pub applied: Option<Bytes>,
    /// How long the commit of each transaction took: writing its pages and syncing them.
    pub commits: Vec<Duration>,
}

impl Flusher {
    /// Makes all sealed entries up to position `bound` durable, in as many transactions as their
    /// size needs.
    ///
    /// `bound` must be synced in the Raft log: after a crash the store must not be ahead of the
    /// log.
    ///
    /// # Errors
    /// Every kind of [`FlushError`]. Entries that earlier transactions of this call wrote are
    /// durable.
    pub fn flush(&mut self, bound: u64) -> Result<Flushed, FlushError> {
        let mut flushed = Flushed::default();
        loop {
            let batch = self.next_batch(bound);
            let Some(last) = batch.last().cloned() else {
                break;
            };

            let (rows, commit) = self.retry_once(|flusher| flusher.write(&batch, &last))?;
            flushed.commits.push(commit);
            self.checkpoints.add_rows(rows);
            flushed.rows += rows;
            flushed.bytes += batch.iter().map(|entry| entry.cost() as u64).sum::<u64>();

            // Readers must know that the rows are in LMDB before the rows leave memory.
            self.publish(batch.len());
            self.evict_rows();
        }

        self.replace_checkpoint()?;
        self.remove_retired();
        flushed.position = self.durable.position;
        flushed.applied = self.durable.applied.clone();
        Ok(flushed)
    }

    /// Lets flushes use the reserved part of the map. Returns false if they could already. The
    /// reserve is closed again by the first flush that leaves twice its size free.
    pub fn open_reserve(&mut self) -> bool {
        !std::mem::replace(&mut self.reserve_is_open, true)
    }

    /// Whether flushes may use the reserved part of the map.
    pub fn reserve_is_open(&self) -> bool {
        self.reserve_is_open
    }

    /// Closes the reserve if twice its size is free.
    pub(crate) fn close_unneeded_reserve(&mut self) {
        self.reserve_is_open &= self.free_in_map() < 2 * self.shared.options.reserve_bytes;
    }

    /// The free space in the map, with the reserve.
    pub fn free_in_map(&self) -> u64 {
        let in_use = self.shared.in_use_bytes.load(Ordering::Relaxed);
        self.shared.options.map_bytes.saturating_sub(in_use)
    }

    /// The free pages in the data file. The file grows only when these are used up.
    pub fn free_in_file(&self) -> u64 {
        let in_use = self.shared.in_use_bytes.load(Ordering::Relaxed);
        let total = self.shared.total_bytes.load(Ordering::Relaxed);
        total.saturating_sub(in_use)
    }

    /// Aborts the exports and hashes that pin too much disk space, and returns their number.
    /// `disk_bytes` is the free space of the disk. Call it after flushes and compaction steps.
    ///
    /// A read is aborted once the file has grown during the read and the read may be pinning more
    /// than half of the free space. Files that a defragmentation has replaced may take that half
    /// too. A stalled read is aborted sooner: when the writes since its last step exceed both the
    /// size of the store and [`Options::long_read_bytes`](crate::Options). A slow read is not,
    /// because its retry would be just as slow.
    pub fn limit_long_reads(&self, disk_bytes: u64) -> usize {
        let (options, env) = (&self.shared.options, self.env());
        let file_bytes = self.shared.total_bytes.load(Ordering::Relaxed);
        let in_use_bytes = self.shared.in_use_bytes.load(Ordering::Relaxed);
        let room_bytes = disk_bytes.min(options.map_bytes.saturating_sub(file_bytes));
        let allowed_bytes = in_use_bytes
            .max(options.long_read_bytes)
            .min(room_bytes / 2);
        let replaced_bytes: u64 = self.retired.iter().map(|env| env.file_bytes()).sum();

        self.shared.long_reads.end_if(|age| {
            if age.env != env.number() {
                return replaced_bytes > disk_bytes / 2 || age.idle_bytes > allowed_bytes;
            }
            let kept_bytes = age.written_bytes.min(self.free_in_file());
            file_bytes > age.file_bytes
                && (kept_bytes > room_bytes / 2 || kept_bytes.min(age.idle_bytes) > allowed_bytes)
        })
    }

    /// Whether `bytes` more can be written without touching a closed reserve.
    fn fits_map(&self, bytes: u64) -> bool {
        self.reserve_is_open || self.free_in_map() >= self.shared.options.reserve_bytes + bytes
    }

    /// The revision up to which physical compaction has removed all superseded rows. -1 before the
    /// first.
    pub fn physically_compacted(&self) -> i64 {
        self.durable.physically_compacted
    }

    /// The entries of the next transaction: at least one, and as many as fit.
    fn next_batch(&self, bound: u64) -> Vec<Arc<SealedEntry>> {
        let state = self.shared.state.read();
        let mut bytes = 0;
        let fits = |entry: &&Arc<SealedEntry>| {
            let first = bytes == 0;
            bytes += entry.cost();
            entry.position <= bound && (first || bytes <= self.shared.options.flush_txn_bytes)
        };
        state.queue.iter().take_while(fits).cloned().collect()
    }

    /// Runs a transaction, and runs it again after an I/O error. LMDB reports a full disk as an I/O
    /// error too, and other files may have been deleted since. It also runs again if it lacked
    /// space that long reads have kept. Damage is marked, because the caller ends the process.
    ///
    /// After a failed sync the kernel may drop the written pages, so a second sync alone would
    /// prove nothing. The retry does not depend on them: no meta page refers to the failed
    /// transaction, and the new one writes all its pages again from the rows in memory. If the
    /// write of the meta page itself failed, LMDB refuses the retry.
    pub(crate) fn retry_once<T>(
        &mut self,
        transaction: impl Fn(&mut Self) -> Result<T, FlushError>,
    ) -> Result<T, FlushError> {
        match transaction(self) {
            Err(FlushError::Storage(StorageError::Io(error))) => {
                tracing::warn!(%error, "could not write or sync the store; writing the transaction again");
                transaction(self)
            }
            Err(FlushError::Full) if self.take_space_from_long_reads() => transaction(self),
            Err(FlushError::Storage(error)) if error.is_damage() => {
                self.env().mark_damaged();
                Err(FlushError::Storage(error))
            }
            done => done,
        }
    }

    /// Ends the long reads that keep any space. Returns whether there was one.
    fn take_space_from_long_reads(&mut self) -> bool {
        let (env, reads) = (self.env().number(), &self.shared.long_reads);
        let ended = reads.end_if(|age| age.written_bytes > 0 || age.env != env);
        self.remove_retired();
        ended > 0
    }

    /// Writes one transaction. Returns the number of its rows and the duration of its commit.
    fn write(
        &mut self,
        batch: &[Arc<SealedEntry>],
        last: &SealedEntry,
    ) -> Result<(u64, Duration), FlushError> {
        let bytes = batch.iter().map(|entry| entry.cost() as u64).sum();
        if !self.fits_map(bytes) {
            return Err(FlushError::Full);
        }

        let env = self.env();
        let durable = DurableState {
            revision: last.revision,
            compacted: last.compacted,
            position: last.position,
            applied: Some(last.applied.clone()),
            ..self.durable
        };
        if failpoint!(SeparateAppliedId) {
            env.write_txn()?.commit(&durable)?;
        }

        let mut txn = env.write_txn()?;
        if txn
            .newest()?
            .is_some_and(|it| it.main > self.durable.revision)
        {
            return Err(env.damaged_page("it has a row from the future").into());
        }
        let rows = self.append_rows(&mut txn, last.revision)?;
        for table in batch.iter().flat_map(|entry| &entry.tables) {
            txn.set(&table.key, table.value.as_deref())?;
        }

        let began = Instant::now();
        txn.commit(&durable)?;
        let commit = began.elapsed();

        // The flusher's state advances only after the commit, so that the retry of a failed commit
        // writes the same rows.
        self.shared.long_reads.count_commit(bytes);
        self.begin_hash(batch);
        self.durable = durable;
        self.update_sizes(&env)?;
        self.close_unneeded_reserve();
        AtomicCounters::add(&self.shared.counters.flushes, 1);
        AtomicCounters::add(&self.shared.counters.rows_flushed, rows);
        Ok((rows, commit))
    }

    /// Writes the rows above the durable revision, up to `upto`. They stay in memory until they are
    /// durable, so the lock can be released in between.
    fn append_rows(&self, txn: &mut WriteTxn<'_>, upto: i64) -> Result<u64, FlushError> {
        let mut next = Revision::new(self.durable.revision + 1, 0);
        let mut written = 0;
        loop {
            let state = self.shared.state.read();
            let rows: Vec<Row> = state
                .recent_rows
                .from(next)
                .take(self.shared.keys_per_lock())
                .map(Cow::into_owned)
                .collect();
            drop(state);

            for row in rows.iter().take_while(|row| row.revision.main <= upto) {
                txn.append(row)?;
                next = row.revision.next();
                written += 1;
            }
            if rows.last().is_none_or(|row| row.revision.main > upto) {
                return Ok(written);
            }
        }
    }

    /// Publishes the durable revision and removes the flushed entries from the queue.
    fn publish(&self, entries: usize) {
        let mut state = self.shared.state.write();
        assert!(
            self.durable.revision <= state.published,
            "an unpublished revision is durable"
        );
        state.durable = self.durable.revision;
        let done: Vec<_> = state.queue.drain(..entries).collect();
        state.queued_bytes -= done.iter().map(|entry| entry.cost() as u64).sum::<u64>();
        debug_assert!(
            !state.queue.is_empty() || state.queued_bytes == 0,
            "an empty queue counts bytes"
        );
        drop(state);
        drop(done);
    }

    fn evict_rows(&self) {
        loop {
            let dropped = self
                .shared
                .state
                .write()
                .recent_rows
                .evict(self.durable.revision, self.shared.keys_per_lock());
            if dropped.is_empty() {
                return;
            }
            let rows = dropped.iter().map(|run| u64::from(run.len())).sum();
            AtomicCounters::add(&self.shared.counters.rows_evicted, rows);
        }
    }

    /// Removes replaced environments that have no readers left. A large one may take several calls.
    pub fn remove_retired(&mut self) {
        let is_kept = |env: &Arc<Environment>| Arc::strong_count(env) > 1 || !env.free_space();
        self.retired.retain(is_kept);
    }

    /// A number that no environment has used yet.
    pub(crate) fn next_env(&mut self) -> EnvNumber {
        self.last_env = self.last_env.next();
        self.last_env
    }

    pub(crate) fn env(&self) -> Arc<Environment> {
        self.shared.state.read().env.clone()
    }

    /// The pages of a new copy are full.
    pub(crate) fn update_sizes_of_copy(&self, env: &Arc<Environment>) -> Result<(), StorageError> {
        self.shared.stranded_bytes.store(0, Ordering::Relaxed);
        self.update_sizes(env)
    }

    pub(crate) fn update_sizes(&self, env: &Arc<Environment>) -> Result<(), StorageError> {
        let (total, in_use) = (env.file_bytes(), env.snapshot()?.used_bytes()?);
        self.shared.total_bytes.store(total, Ordering::Relaxed);
        self.shared.in_use_bytes.store(in_use, Ordering::Relaxed);
        Ok(())
    }
}
