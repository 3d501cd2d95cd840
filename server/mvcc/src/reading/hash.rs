//! HashKV: one hash of the history, for comparing members.
//!
//! The hashed bytes are etcd's: the name of its bucket, then each row's key (main revision, `_`,
//! sub revision, `t` for a tombstone) and its encoded `KeyValue`. A row up to the compaction
//! revision is included only if compaction keeps it and no row up to the hashed revision has
//! replaced it. A tombstone exactly at the compaction revision is never included, because older
//! versions of etcd removed it. If no key is live at the hashed revision, all rows that compaction
//! keeps are included: etcd's rule.
//!
//! For a compacted revision the result is the hash from before that compaction: see
//! [`crate::hashing::compaction_hash`].

use std::collections::HashSet;

use keystead_checksum::{crc32c, crc32c_append};

use super::history::History;
use crate::hashing::hash_bytes::{BUCKET, bucket_key};
use crate::row::Header;
use crate::{HashKv, KeyValueRef, Query, Read, ReadError, Revision, Store};

impl Store {
    /// The hash of the history up to `revision`, 0 for the current one. Reads the whole history,
    /// unless a compaction at `revision` has left its hash.
    ///
    /// # Errors
    /// [`ReadError::Compacted`] below the compaction revision, or when the hash was aborted to free
    /// space or because the store was replaced. [`ReadError::Future`] above the current revision.
    /// [`ReadError::Corrupt`] and [`ReadError::Storage`].
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, ReadError> {
        if let Some(kept) = self.0.kept_hashes.at(revision) {
            return Ok(kept);
        }
        if revision < 0 {
            // As in etcd, the hash of no rows.
            return Ok(HashKv {
                hash: crc32c(BUCKET),
                compact_revision: self.compacted(),
                hash_revision: revision,
            });
        }
        let (mut history, keys) = self.history_and_keys(revision)?;
        let (upto, compacted) = (history.upto, history.compacted);
        let visible_at = if keys > recreated_keys(&mut history)? {
            upto
        } else {
            compacted
        };
        let superseded = superseded(&mut history, visible_at)?;
        let mut hash = crc32c(BUCKET);
        history.each_row(0, upto, |revision, header, payload| {
            if revision.main > compacted || is_included(revision, header, compacted, &superseded) {
                hash = crc32c_append(hash, &bucket_key(revision, header.tombstone));
                hash = crc32c_append(hash, payload);
            }
        })?;
        Ok(HashKv {
            hash,
            compact_revision: compacted,
            hash_revision: upto,
        })
    }

    /// The hashes that the last finished compactions have left, oldest first. At most ten, and none
    /// from before the last start.
    pub fn compaction_hashes(&self) -> Vec<HashKv> {
        self.0.kept_hashes.all()
    }

    /// The hash of the whole history at the current revision.
    ///
    /// # Errors
    /// As [`hash_kv`](Self::hash_kv).
    pub fn hash(&self) -> Result<u32, ReadError> {
        Ok(self.hash_kv(0)?.hash)
    }

    /// The history up to `revision`, and the number of keys that are live at its end.
    fn history_and_keys(&self, revision: i64) -> Result<(History, u64), ReadError> {
        loop {
            let history = History::of(&self.0, revision)?;
            let all = Query {
                key: b"\0",
                end: b"\0",
                revision: history.upto,
                limit: 0,
                count_only: true,
            };
            match self.read(&all) {
                // A compaction has passed what was the current revision.
                Err(ReadError::Compacted) if revision == 0 => {}
                page => return Ok((history, page?.count)),
            }
        }
    }
}

/// The keys that the last revision deleted and wrote again. As in etcd, they do not count as live.
fn recreated_keys(history: &mut History) -> Result<u64, ReadError> {
    let (mut deleted, mut recreated) = (HashSet::new(), 0);
    history.each_row(history.upto, history.upto, |_, header, payload| {
        let Ok(row) = KeyValueRef::decode(payload) else {
            return;
        };
        if header.tombstone {
            deleted.insert(row.key.to_vec());
        } else if header.previous.is_none() && deleted.contains(row.key) {
            recreated += 1;
        }
    })?;
    Ok(recreated)
}

/// The rows up to the compaction revision that a row up to `visible_at` has replaced.
fn superseded(history: &mut History, visible_at: i64) -> Result<HashSet<Revision>, ReadError> {
    let (mut superseded, compacted) = (HashSet::new(), history.compacted);
    if compacted <= 0 {
        return Ok(superseded);
    }
    let from = history.physically_compacted()?.max(0);
    history.each_row(from, visible_at, |_, header, _| {
        superseded.extend(header.previous.filter(|row| row.main <= compacted));
    })?;
    Ok(superseded)
}

/// Whether a row up to the compaction revision is included in the hash.
fn is_included(
    revision: Revision,
    header: Header,
    compacted: i64,
    superseded: &HashSet<Revision>,
) -> bool {
    debug_assert!(revision.main <= compacted);
    !header.tombstone && !superseded.contains(&revision)
}
