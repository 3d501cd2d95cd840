//! Physical compaction: removes the rows that no read can reach any more, in limited steps.
//!
//! ```text
//! removed up to here      cursor          durable compaction revision
//! ----------------|----------|--------------------|----------------> revisions
//! ```
//! Each row after the cursor names the version that it replaced. That version is removed. A
//! tombstone is removed too, unless it is exactly at the compaction revision.
//!
//! A compaction reads only the rows since the previous one, so its cost depends on what was
//! replaced and not on the size of the store. (For its hash, see
//! [`crate::hashing::compaction_hash`].) Each step commits its removals and the cursor in one
//! transaction, so a restart continues there. The index drops the versions after the commit. Until
//! then readers cannot reach them, because reads below the compaction revision are refused.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::flush::Flusher;
use crate::counters::AtomicCounters;
use crate::flush_error::FlushError;
use crate::hashing::compaction_hash::{CompactionHash, HashedRows};
use crate::lmdb::durable_state::DurableState;
use crate::lmdb::env::Environment;
use crate::lmdb::read_ahead;
use crate::lmdb::snapshot::Snapshot;
use crate::pacing::{Pacer, read_cost};
use crate::shared::SealedEntry;
use crate::{DamagedRow, KeyValueRef, ReadError, Revision};

/// A step reads at most this many rows for each row that it may remove. Reading a row costs a tenth
/// of removing it.
const READS_PER_REMOVAL: usize = 16;

/// A step changes about this many pages at most, which are 8 MB. The commit writes them at once,
/// and a sync of the Raft log waits for that. Ten thousand rows that lie close together use fewer
/// pages.
const STEP_PAGES_MAX: usize = 2048;
const ROWS_PER_PAGE: i64 = 16;
const PAGE_BYTES: u64 = 4096;

/// Once removals wait for the disk, the pages of this many are read together.
const REMOVALS_AHEAD: usize = 64;

/// Rows that are hashed before the next pause.
const HASHES_PER_PAUSE: usize = 1024;

/// What one step of physical compaction did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactStep {
    /// Rows removed.
    pub deleted: u64,
    /// Physical compaction has reached the durable compaction revision.
    pub done: bool,
    /// Nothing was removed, because a defragmentation copies the rows or the index checkpoint is
    /// not in place yet. Flush, then try again later.
    pub blocked: bool,
}

/// What one step will remove.
struct Step {
    superseded: Vec<Revision>,
    /// The pages of these rows, estimated.
    pages: HashSet<i64>,
    keys: Vec<Vec<u8>>,
    /// Where the next step begins.
    next: Revision,
    finished: bool,
}

impl Flusher {
    /// Runs one step of physical compaction.
    ///
    /// # Errors
    /// Every kind of [`FlushError`]. This step removed nothing.
    pub fn compact_step(&mut self) -> Result<CompactStep, FlushError> {
        let target = self.durable.compacted;
        if target <= self.durable.physically_compacted {
            return Ok(CompactStep {
                deleted: 0,
                done: true,
                blocked: false,
            });
        }
        let blocked = CompactStep {
            deleted: 0,
            done: false,
            blocked: true,
        };
        if !self.hash_before_removal()? {
            return Ok(CompactStep {
                deleted: 0,
                done: false,
                blocked: false,
            });
        }
        if self.copying.strong_count() > 0 {
            return Ok(blocked);
        }
        if !self.checkpoint_covers(target)? {
            return Ok(CompactStep {
                blocked: !self.is_checkpointing(),
                ..blocked
            });
        }
        let step = self.find_superseded(target)?;
        self.hashed_rows.forget(&step.superseded, target);
        let deleted = self.retry_once(|flusher| flusher.remove(&step, target))?;
        self.close_unneeded_reserve();
        self.forget_in_index(&step.keys, target);
        if step.finished {
            self.keep_hash();
        }
        AtomicCounters::add(&self.shared.counters.compact_steps, 1);
        AtomicCounters::add(&self.shared.counters.rows_removed, deleted);
        Ok(CompactStep {
            deleted,
            done: step.finished,
            blocked: false,
        })
    }

    /// Begins the hash of a compaction. As in etcd, only a compaction that begins after the
    /// previous one has finished leaves a hash.
    pub(crate) fn begin_hash(&mut self, flushed: &[Arc<SealedEntry>]) {
        let before = self.durable.compacted;
        let first = flushed.iter().find_map(|entry| entry.first_compaction);
        // Revision 0 has no rows, and HashKV at 0 asks for the current revision.
        if let Some(revision) = first.filter(|&first| first > 0)
            && before == self.durable.physically_compacted
        {
            let hashed = std::mem::take(&mut self.hashed_rows);
            self.hashing = Some(CompactionHash::new(before, revision, hashed));
        }
    }

    /// Continues the hash of the compaction. Returns true when it is complete or none is needed.
    fn hash_before_removal(&mut self) -> Result<bool, FlushError> {
        let env = self.env();
        let Some(hashing) = self.hashing.as_mut().filter(|it| !it.is_complete()) else {
            return Ok(true);
        };
        let rows = self.shared.options.compact_step_rows.max(1) * READS_PER_REMOVAL;
        let per_pause = self.shared.options.chunk_size(HASHES_PER_PAUSE);
        match hash_paced(hashing, &env.snapshot()?, rows, per_pause) {
            Ok(None) => Ok(false),
            Ok(Some(hashed)) => {
                AtomicCounters::add(&self.shared.counters.rows_hashed, hashing.rows_read());
                if !self.shared.options.compaction_reads_all {
                    self.hashed_rows = hashed;
                }
                Ok(true)
            }
            // The damaged row is reported when it is read. Compaction continues without a hash.
            Err(error) if error.is_damage() => {
                self.hashing = None;
                Ok(true)
            }
            Err(error) => Err(error.into()),
        }
    }

    fn keep_hash(&mut self) {
        if let Some(hashing) = self.hashing.take() {
            hashing.keep(&self.shared.kept_hashes);
        }
    }

    fn find_superseded(&self, target: i64) -> Result<Step, FlushError> {
        let from = self.within_target.filter(|it| it.main == target);
        let from = from.unwrap_or(self.durable.compaction_cursor);
        let mut found = Step {
            superseded: Vec::new(),
            pages: HashSet::new(),
            keys: Vec::new(),
            next: from,
            finished: true,
        };
        let most = self.shared.options.compact_step_rows.max(1);
        let mut left = most * READS_PER_REMOVAL;
        let snapshot = self.env().snapshot()?;
        let mut pacer = Pacer::start();
        let walked = snapshot.walk(from, target, |revision, header, payload| {
            let full = left == 0
                || found.superseded.len() >= most
                || found.pages.len() >= self.shared.options.chunk_size(STEP_PAGES_MAX);
            if full {
                found.finished = false;
                return Ok(false);
            }
            left = left.saturating_sub(read_cost(payload));
            pacer.pause();
            found.next = revision.next();
            let removes_itself = header.tombstone && revision.main < target;
            if header.previous.is_some() || removes_itself {
                let kv = KeyValueRef::decode(payload).map_err(|_| DamagedRow { revision })?;
                found.keys.push(kv.key.to_vec());
            }
            let itself = removes_itself.then_some(revision);
            for row in header.previous.into_iter().chain(itself) {
                found.superseded.push(row);
                found.pages.insert(row.main / ROWS_PER_PAGE);
            }
            Ok(true)
        });
        walked.or_else(ReadError::unless_mismatch)?;
        // Rows in order share their pages and their sections.
        found.superseded.sort_unstable();
        Ok(found)
    }

    fn remove(&mut self, step: &Step, target: i64) -> Result<u64, FlushError> {
        // A tombstone at the target revision stays now, and the next compaction must read it again.
        // So the durable cursor never enters that revision.
        let cursor = step.next.min(Revision::new(target, 0));
        let within_target = Some(step.next).filter(|next| !step.finished && *next > cursor);
        if step.superseded.is_empty() && !step.finished {
            // No commit is needed: after a crash these rows are read again.
            (self.durable.compaction_cursor, self.within_target) = (cursor, within_target);
            return Ok(0);
        }
        let env = self.env();
        let mut txn = env.write_txn()?;
        let (mut deleted, mut removed_bytes) = (0, 0);
        let mut pacer = Pacer::start();
        let mut is_cold = false;
        let ahead = self.shared.options.chunk_size(REMOVALS_AHEAD);
        for revisions in step.superseded.chunks(ahead) {
            is_cold = is_cold || read_ahead::has_waited();
            if is_cold {
                read_ahead::removals(env.snapshot()?.page_tree(), revisions);
            }
            for &revision in revisions {
                if let Some(stored_bytes) = txn.remove(revision)? {
                    deleted += 1;
                    removed_bytes += env.space_of_row(stored_bytes);
                }
                pacer.pause();
            }
        }
        let mut durable = DurableState {
            compaction_cursor: cursor,
            ..self.durable.clone()
        };
        if step.finished {
            durable.physically_compacted = target;
            durable.compaction_cursor = Revision::new(target, 0);
        }
        txn.commit(&durable)?;
        let bytes = step.pages.len() as u64 * PAGE_BYTES;
        self.shared.long_reads.count_commit(bytes);
        (self.durable, self.within_target) = (durable, within_target);
        self.count_removal(&env, removed_bytes)?;
        Ok(deleted)
    }

    fn count_removal(&self, env: &Arc<Environment>, removed_bytes: u64) -> Result<(), FlushError> {
        let (in_use, stranded) = (&self.shared.in_use_bytes, &self.shared.stranded_bytes);
        let before_bytes = in_use.load(Ordering::Relaxed);
        self.update_sizes(env)?;
        let freed_bytes = before_bytes.saturating_sub(in_use.load(Ordering::Relaxed));
        let unfreed_bytes = stranded.load(Ordering::Relaxed) + removed_bytes;
        stranded.store(unfreed_bytes.saturating_sub(freed_bytes), Ordering::Relaxed);
        Ok(())
    }

    fn forget_in_index(&self, keys: &[Vec<u8>], target: i64) {
        let mut pacer = Pacer::start();
        for keys in keys.chunks(self.shared.keys_per_lock()) {
            let mut state = self.shared.state.write();
            for key in keys {
                state.index.compact_key(key, target);
            }
            drop(state);
            pacer.pause();
        }
    }
}

/// Hashes about `rows` more rows. Returns what [`CompactionHash::step`] returns.
fn hash_paced(
    hashing: &mut CompactionHash,
    snapshot: &Snapshot,
    rows: usize,
    per_pause: usize,
) -> Result<Option<HashedRows>, ReadError> {
    let mut pacer = Pacer::start();
    for _ in 0..rows.div_ceil(per_pause) {
        if let Some(hashed) = hashing.step(snapshot, per_pause.min(rows))? {
            return Ok(Some(hashed));
        }
        pacer.pause();
    }
    Ok(None)
}
