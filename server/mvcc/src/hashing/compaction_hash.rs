//! The hash that HashKV returns for a compacted revision: that of the history before the compaction.
//!
//! etcd reads the whole history when it compacts, hashes it meanwhile and remembers the last ten hashes. Our compaction
//! reads only superseded rows. So the flusher computes the hash in limited steps before the first row is removed:
//!
//! ```text
//!  left by the previous compaction │ written since
//!  ────────────────────────────────┼───────────────▶ compacted revision
//!  second: rows not replaced since │ first: every row, and which older rows it replaced
//! ```
//!
//! As in etcd, a compaction that begins before the previous one has finished leaves no hash, and a restart forgets all
//! hashes.

use keystead_checksum::{crc32c, crc32c_append, crc32c_combine};
use parking_lot::Mutex;

use super::hash_bytes::{BUCKET, bucket_key};
use crate::lmdb::env::Snapshot;
use crate::pacing::read_cost;
use crate::row::Header;
use crate::{HashKv, ReadError, Revision};

/// How many hashes are kept, as in etcd.
const KEPT_HASHES: usize = 10;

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

/// Computes the hash of one compaction, before its rows are removed.
pub(crate) struct CompactionHash {
    /// The revision of the previous compaction, which has finished.
    before: i64,
    revision: i64,
    next: Revision,
    newer: RowsHash,
    /// Whether a row written since the previous compaction is still visible at the compacted revision, or is a
    /// tombstone exactly there.
    newer_visible: bool,
    /// How many live keys the newer rows have added, minus those that they have removed.
    live_keys_added: i64,
    /// The older rows that newer ones have replaced, as far as they are not reached yet. The next one is last.
    replaced: Vec<Revision>,
    older: OlderRows,
}

/// The hash of the rows that the previous compaction has left.
enum OlderRows {
    /// The newer rows must be hashed first.
    Pending,
    Hashing {
        /// Needed only if no row is visible, so it ends at the first visible row.
        all: RowsHash,
        visible: RowsHash,
    },
    Hashed(RowsHash),
}

/// The hash of consecutive rows, and the number of bytes hashed.
#[derive(Clone, Copy, Default)]
struct RowsHash {
    hash: u32,
    bytes: usize,
}

impl RowsHash {
    fn add(&mut self, revision: Revision, header: Header, payload: &[u8]) {
        let key = bucket_key(revision, header.tombstone);
        self.hash = crc32c_append(self.hash, &key);
        self.hash = crc32c_append(self.hash, payload);
        self.bytes += key.len() + payload.len();
    }

    fn then(self, next: Self) -> Self {
        Self {
            hash: crc32c_combine(self.hash, next.hash, next.bytes),
            bytes: self.bytes + next.bytes,
        }
    }
}

impl CompactionHash {
    /// Begins the hash of the compaction at `revision`. `before` is the previous compaction, which has finished; -1 for
    /// none.
    pub(crate) fn new(before: i64, revision: i64) -> Self {
        Self {
            before,
            revision,
            next: Revision::new(before + 1, 0),
            newer: RowsHash::default(),
            newer_visible: false,
            live_keys_added: 0,
            replaced: Vec::new(),
            older: OlderRows::Pending,
        }
    }

    /// Hashes at most `rows` more rows, or fewer large ones. Returns true when the hash is complete.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] and [`ReadError::Storage`]: this compaction leaves no hash.
    pub(crate) fn step(&mut self, snapshot: &Snapshot, rows: usize) -> Result<bool, ReadError> {
        let left = match self.older {
            OlderRows::Pending => self.hash_newer(snapshot, rows)?,
            OlderRows::Hashing { .. } | OlderRows::Hashed(_) => rows,
        };
        self.hash_older(snapshot, left)?;
        Ok(matches!(self.older, OlderRows::Hashed(_)))
    }

    /// Hashes the rows written since the previous compaction. Returns how many of `rows` are left for this step.
    fn hash_newer(&mut self, snapshot: &Snapshot, mut rows: usize) -> Result<usize, ReadError> {
        snapshot.walk(self.next, self.revision, |revision, header, payload| {
            if rows == 0 {
                return Ok(false);
            }
            rows = rows.saturating_sub(read_cost(payload));
            self.next = revision.next();
            self.newer.add(revision, header, payload);
            self.live_keys_added += i64::from(!header.tombstone);
            match header.previous {
                Some(replaced) if replaced.main <= self.before => self.replaced.push(replaced),
                Some(_) => self.live_keys_added -= 1,
                None => {}
            }
            self.newer_visible |= header.tombstone && revision.main == self.revision;
            Ok(true)
        })?;
        if rows > 0 {
            self.newer_visible |= self.live_keys_added > 0;
            self.replaced.sort_unstable_by(|a, b| b.cmp(a));
            self.next = Revision::new(0, 0);
            self.older = OlderRows::Hashing {
                all: RowsHash::default(),
                visible: RowsHash::default(),
            };
        }
        Ok(rows)
    }

    fn hash_older(&mut self, snapshot: &Snapshot, mut rows: usize) -> Result<(), ReadError> {
        let OlderRows::Hashing { all, visible } = &mut self.older else {
            return Ok(());
        };
        snapshot.walk(self.next, self.before, |revision, header, payload| {
            if rows == 0 {
                return Ok(false);
            }
            rows = rows.saturating_sub(read_cost(payload));
            self.next = revision.next();
            // A tombstone exactly at the previous compaction revision is never part of a hash.
            if header.tombstone {
                return Ok(true);
            }
            if self.replaced.last() != Some(&revision) {
                visible.add(revision, header, payload);
                return Ok(true);
            }
            self.replaced.pop();
            if visible.bytes == 0 {
                all.add(revision, header, payload);
            }
            Ok(true)
        })?;
        if rows > 0 {
            // etcd's rule: if no key is left at the compacted revision, all rows are included.
            let none_visible = !self.newer_visible && visible.bytes == 0;
            self.older = OlderRows::Hashed(if none_visible { *all } else { *visible });
        }
        Ok(())
    }

    /// Makes the hash available. Call it when the compaction has finished.
    pub(crate) fn keep(self, kept: &KeptHashes) {
        let OlderRows::Hashed(older) = self.older else {
            return;
        };
        let bucket = RowsHash {
            hash: crc32c(BUCKET),
            bytes: BUCKET.len(),
        };
        kept.add(HashKv {
            hash: bucket.then(older).then(self.newer).hash,
            compact_revision: self.before,
            hash_revision: self.revision,
        });
    }
}
