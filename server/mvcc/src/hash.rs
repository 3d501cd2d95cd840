//! HashKV: one hash of the history, for comparing members.
//!
//! The hashed bytes are etcd's: the name of its bucket, then each row's key (main revision, `_`, sub revision, `t` for
//! a tombstone) and its encoded `KeyValue`. A row up to the compaction revision is included only if compaction keeps it
//! and no row up to the hashed revision has replaced it. A tombstone exactly at the compaction revision is never
//! included, because older versions of etcd removed it. If no key is live at the hashed revision, all rows that
//! compaction keeps are included: etcd's rule.
//!
//! For a compacted revision the answer is the hash from before that compaction: see [`crate::compaction_hash`].

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use keystead_checksum::{crc32c, crc32c_append};

use crate::compaction_pin::CompactionPin;
use crate::hash_bytes::{BUCKET, bucket_key};
use crate::row::Header;
use crate::shared::KEYS_PER_LOCK;
use crate::{HashKv, KeyValueRef, Query, Read, ReadError, Revision, Row, Store};

/// Rows that are hashed before the read transaction is renewed.
const ROWS_PER_SNAPSHOT: usize = 4096;

impl Store {
    /// The hash of the history up to `revision`, 0 for the current one. Reads the whole history, unless a compaction at
    /// `revision` has left its hash.
    ///
    /// # Errors
    /// [`ReadError::Compacted`] below the compaction revision, or when so many revisions waited for compaction that
    /// rows were removed meanwhile. [`ReadError::Future`] above the current revision. [`ReadError::Corrupt`] and
    /// [`ReadError::Storage`].
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, ReadError> {
        if let Some(kept) = self.0.kept_hashes.at(revision) {
            return Ok(kept);
        }
        let pin = self.0.compaction_pins.pin();
        let (current, compacted) = {
            let state = self.0.state.read();
            (state.published, state.compacted)
        };
        if revision > current {
            return Err(ReadError::Future);
        }
        if revision > 0 && revision < compacted {
            return Err(ReadError::Compacted);
        }
        if revision < 0 {
            // As in etcd, the hash of no rows.
            return Ok(HashKv {
                hash: crc32c(BUCKET),
                compact_revision: compacted,
                hash_revision: revision,
            });
        }
        let upto = if revision == 0 { current } else { revision };
        let visible_at = if self.any_key_at(upto, &pin)? {
            upto
        } else {
            compacted
        };
        let superseded = self.superseded(compacted, visible_at, &pin)?;
        let mut hash = crc32c(BUCKET);
        self.each_row(
            Revision::new(0, 0),
            upto,
            &pin,
            |revision, header, payload| {
                if revision.main > compacted
                    || is_included(revision, header, compacted, &superseded)
                {
                    hash = crc32c_append(hash, &bucket_key(revision, header.tombstone));
                    hash = crc32c_append(hash, payload);
                }
            },
        )?;
        Ok(HashKv {
            hash,
            compact_revision: compacted,
            hash_revision: upto,
        })
    }

    /// The hashes that the last finished compactions have left, oldest first. At most ten, and none from before the
    /// last start.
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

    /// Whether any key is live at a revision. As in etcd, a key does not count if the transaction of that revision
    /// deleted it and wrote it again.
    fn any_key_at(&self, revision: i64, pin: &CompactionPin) -> Result<bool, ReadError> {
        let all = Query {
            key: b"\0",
            end: b"\0",
            revision,
            limit: 0,
            count_only: true,
        };
        let mut live = self.read(&all)?.count;
        let mut deleted = HashSet::new();
        self.each_row(
            Revision::new(revision, 0),
            revision,
            pin,
            |_, header, payload| {
                let Ok(row) = KeyValueRef::decode(payload) else {
                    return;
                };
                if header.tombstone {
                    deleted.insert(row.key.to_vec());
                } else if header.previous.is_none() && deleted.contains(row.key) {
                    live -= 1;
                }
            },
        )?;
        Ok(live > 0)
    }

    /// The rows up to `compacted` that a row up to `visible_at` has replaced.
    fn superseded(
        &self,
        compacted: i64,
        visible_at: i64,
        pin: &CompactionPin,
    ) -> Result<HashSet<Revision>, ReadError> {
        let mut superseded = HashSet::new();
        if compacted <= 0 {
            return Ok(superseded);
        }
        let walked = self.0.physically_compacted.load(Ordering::Acquire);
        let from = Revision::new(walked.max(0), 0);
        self.each_row(from, visible_at, pin, |_, header, _| {
            superseded.extend(header.previous.filter(|row| row.main <= compacted));
        })?;
        Ok(superseded)
    }

    /// Calls `each` for the rows up to `upto`. Durable rows are read from LMDB in short transactions, even if they are
    /// also in memory: memory may still contain rows that compaction has removed.
    fn each_row(
        &self,
        mut next: Revision,
        upto: i64,
        pin: &CompactionPin,
        mut each: impl FnMut(Revision, Header, &[u8]),
    ) -> Result<(), ReadError> {
        loop {
            let state = self.0.state.read();
            if pin.is_broken() {
                return Err(ReadError::Compacted);
            }
            if next.main > state.durable {
                let rows: Vec<Row> = state
                    .recent_rows
                    .from(next)
                    .take(KEYS_PER_LOCK)
                    .cloned()
                    .collect();
                drop(state);
                for row in rows.iter().take_while(|row| row.revision.main <= upto) {
                    each(
                        row.revision,
                        Header {
                            previous: row.previous,
                            tombstone: row.tombstone,
                        },
                        &row.payload,
                    );
                    next = row.revision.next();
                }
                if rows.last().is_none_or(|row| row.revision.main > upto) {
                    return Ok(());
                }
                continue;
            }
            let on_disk = state.durable;
            let snapshot = state.env.snapshot()?;
            drop(state);
            let mut left = ROWS_PER_SNAPSHOT;
            snapshot.walk(next, on_disk.min(upto), |revision, header, payload| {
                each(revision, header, payload);
                next = revision.next();
                left -= 1;
                Ok(left > 0)
            })?;
            if left > 0 {
                if on_disk >= upto {
                    return Ok(());
                }
                next = next.max(Revision::new(on_disk + 1, 0));
            }
        }
    }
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
