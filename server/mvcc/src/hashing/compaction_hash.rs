//! The hash that HashKV returns for a compacted revision: that of the history before the
//! compaction.
//!
//! etcd reads the whole history when it compacts, hashes it meanwhile and remembers the last ten
//! hashes. Our compaction reads only superseded rows. So the flusher computes the hash in limited
//! steps before the first row is removed:
//!
//! ```text
//!  left by the previous compaction │ written since
//!  ────────────────────────────────┼───────────────▶ compacted revision
//!  second: rows not replaced since │ first: every row, and which older rows it replaced
//! ```
//!
//! Of the older rows, only the [blocks](super::blocks) that lose a row are read. The first hash
//! after a start has no blocks and reads all rows.
//!
//! As in etcd, a compaction that begins before the previous one has finished leaves no hash, and a
//! restart forgets all hashes.

use std::mem::take;

use keystead_checksum::crc32c;
use parking_lot::Mutex;

use super::blocks::{BlockHasher, Blocks, RowsHash};
use super::hash_bytes::BUCKET;
use crate::lmdb::snapshot::Snapshot;
use crate::pacing::read_cost;
use crate::{HashKv, ReadError, Revision};

/// How many hashes are kept, as in etcd.
const KEPT_HASHES: usize = 10;

/// Finding a block counts as so many rows of a step, because it may wait for the disk.
const SEEK_ROWS: usize = 128;

/// The hashes of the last finished compactions, oldest first.
#[derive(Default)]
pub(crate) struct KeptHashes(Mutex<Vec<HashKv>>);

impl KeptHashes {
    /// All hashes, oldest first.
    pub(crate) fn all(&self) -> Vec<HashKv> {
        self.0.lock().clone()
    }

    pub(crate) fn at(&self, revision: i64) -> Option<HashKv> {
        let kept = self.0.lock();
        kept.iter()
            .find(|kept| kept.hash_revision == revision)
            .copied()
    }

    fn add(&self, hash: HashKv) {
        let mut kept = self.0.lock();
        if kept.len() == KEPT_HASHES {
            kept.remove(0);
        }
        kept.push(hash);
    }
}

/// What the last hash has found out about the rows that its compaction keeps. Empty after a start.
#[derive(Default)]
pub(crate) struct HashedRows {
    /// The revision of that compaction.
    compacted: i64,
    blocks: Blocks,
}

impl HashedRows {
    /// Call it for the rows that the compaction at `compacted` removes, because that compaction may
    /// have no hash.
    pub(crate) fn forget(&mut self, removed: &[Revision], compacted: i64) {
        if compacted != self.compacted {
            for &row in removed {
                self.blocks.mark_stale(row);
            }
        }
    }
}

/// Computes the hash of one compaction, before its rows are removed.
pub(crate) struct CompactionHash {
    /// The revision of the previous compaction, which has finished.
    before: i64,
    revision: i64,
    phase: Phase,
    next: Revision,
    rows_read: u64,
    /// The blocks of the last hash, as far as they are not reached yet.
    known: Blocks,
    newer: BlockHasher,
    /// Whether a row written since the previous compaction is still visible at the compacted
    /// revision, or is a tombstone exactly there.
    newer_visible: bool,
    /// How many live keys the newer rows have added, minus those that they have removed.
    live_keys_added: i64,
    /// The older rows that newer ones have replaced, as far as they are not reached yet. The next
    /// one is last.
    replaced: Vec<Revision>,
    /// The older rows that are still visible.
    older: BlockHasher,
    /// All older rows. Needed only if no row is visible, so it ends at the first visible row.
    all_older: RowsHash,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    NewerRows,
    OlderRows,
    Complete(u32),
}

impl CompactionHash {
    /// Begins the hash of the compaction at `revision`. `before` is the previous compaction, which
    /// has finished; -1 for none.
    pub(crate) fn new(before: i64, revision: i64, hashed: HashedRows) -> Self {
        Self {
            before,
            revision,
            phase: Phase::NewerRows,
            next: Revision::new(before + 1, 0),
            rows_read: 0,
            known: hashed.blocks,
            newer: BlockHasher::default(),
            newer_visible: false,
            live_keys_added: 0,
            replaced: Vec::new(),
            older: BlockHasher::default(),
            all_older: RowsHash::default(),
        }
    }

    /// Hashes at most `rows` more rows or blocks, or fewer large rows. The step that completes the
    /// hash returns what the next compaction can reuse.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] and [`ReadError::Storage`]: this compaction leaves no hash.
    pub(crate) fn step(
        &mut self,
        snapshot: &Snapshot,
        mut rows: usize,
    ) -> Result<Option<HashedRows>, ReadError> {
        if self.phase == Phase::NewerRows {
            rows = self.hash_newer(snapshot, rows)?;
        }
        let completes = self.phase == Phase::OlderRows && self.hash_older(snapshot, rows)?;
        Ok(completes.then(|| self.complete()))
    }

    pub(crate) fn is_complete(&self) -> bool {
        matches!(self.phase, Phase::Complete(_))
    }

    /// How many rows were read so far.
    pub(crate) fn rows_read(&self) -> u64 {
        self.rows_read
    }

    /// Hashes the rows written since the previous compaction. Returns how many of `rows` are left
    /// for this step.
    fn hash_newer(&mut self, snapshot: &Snapshot, mut rows: usize) -> Result<usize, ReadError> {
        snapshot.walk(self.next, self.revision, |revision, header, payload| {
            if rows == 0 {
                return Ok(false);
            }
            rows = rows.saturating_sub(read_cost(payload));
            self.next = revision.next();
            self.rows_read += 1;
            match header.previous {
                Some(replaced) if replaced.main <= self.before => {
                    self.replaced.push(replaced);
                    self.known.mark_stale(replaced);
                }
                Some(replaced) => {
                    self.live_keys_added -= 1;
                    self.newer.mark_stale(replaced);
                }
                None => {}
            }
            self.newer.add_row(revision, header, payload);
            self.live_keys_added += i64::from(!header.tombstone);
            self.newer_visible |= header.tombstone && revision.main == self.revision;
            Ok(true)
        })?;
        if rows > 0 {
            self.newer_visible |= self.live_keys_added > 0;
            self.replaced.sort_unstable_by(|a, b| b.cmp(a));
            self.next = Revision::new(0, 0);
            self.phase = Phase::OlderRows;
        }
        Ok(rows)
    }

    /// Hashes the rows that the previous compaction has left. Returns true after the last one.
    fn hash_older(&mut self, snapshot: &Snapshot, mut rows: usize) -> Result<bool, ReadError> {
        while let Some(block) = self.known.first() {
            if block.is_stale {
                rows = self.read_older(snapshot, block.last, rows)?;
            }
            if rows == 0 {
                return Ok(false);
            }
            if block.is_stale {
                rows = rows.saturating_sub(SEEK_ROWS);
            } else {
                self.older.add_block(block);
                rows -= 1;
            }
            self.next = block.last.next();
            self.known.remove_first();
        }
        let end = Revision::new(self.before, u32::MAX);
        Ok(self.read_older(snapshot, end, rows)? > 0)
    }

    /// Reads the older rows up to `last`. Returns how many of `rows` are left, which is 0 unless
    /// all were read.
    fn read_older(
        &mut self,
        snapshot: &Snapshot,
        last: Revision,
        mut rows: usize,
    ) -> Result<usize, ReadError> {
        snapshot.walk(self.next, last.main, |revision, header, payload| {
            if rows == 0 || revision > last {
                return Ok(false);
            }
            rows = rows.saturating_sub(read_cost(payload));
            self.next = revision.next();
            self.rows_read += 1;
            let is_replaced = self.replaced.pop_if(|row| *row == revision).is_some();
            match (header.tombstone, is_replaced) {
                (false, false) => self.older.add_row(revision, header, payload),
                (false, true) if self.older.is_empty() => {
                    self.all_older.add(revision, header, payload);
                }
                // A tombstone exactly at the previous compaction revision is never part of a hash.
                _ => {}
            }
            Ok(revision < last)
        })?;
        Ok(rows)
    }

    fn complete(&mut self) -> HashedRows {
        let (older, newer) = (take(&mut self.older), take(&mut self.newer));
        // etcd's rule: if no key is left at the compacted revision, all rows are included.
        let older_hash = match !self.newer_visible && older.is_empty() {
            true => self.all_older,
            false => older.hash(),
        };
        let bucket = RowsHash {
            hash: crc32c(BUCKET),
            bytes: BUCKET.len(),
        };
        self.phase = Phase::Complete(bucket.then(older_hash).then(newer.hash()).hash);
        // This frees the memory of the old blocks.
        self.known = Blocks::default();
        HashedRows {
            compacted: self.revision,
            blocks: older.into_blocks(newer),
        }
    }

    /// Makes the hash available. Call it when the compaction has finished.
    pub(crate) fn keep(self, kept: &KeptHashes) {
        if let Phase::Complete(hash) = self.phase {
            kept.add(HashKv {
                hash,
                compact_revision: self.before,
                hash_revision: self.revision,
            });
        }
    }
}
