//! A client's copy of the keys in a range, without their values. `search` keeps one of the items
//! and one of the claims, so that it downloads only what has changed since its last call.
//!
//! A filter by revision returns the keys that were written. With these the copy has every key that
//! exists, so any part of it is exact if the server counts as many keys there. A watch would
//! instead send every change of a busy queue to every client.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::channel::Boxed;
use crate::client::Client;
use crate::error::Result;
use crate::key_range::KeyRange;
use crate::kv::range::{Range, RangeResult, count, keys_only};
use crate::txn::{Op, Txn, ranges};

/// Reading this many keys costs about as much as locating one deletion among them.
const KEYS_PER_DELETION: usize = 32;
/// The most deletions to locate, because each may need a concurrent request.
const MAX_DELETIONS: usize = 128;

/// A key and the revision of its last write.
type Entry = (Bytes, i64);

/// All keys of `range` at `revision`, in order.
#[derive(Clone, Default)]
pub(super) struct Mirror {
    range: KeyRange,
    revision: i64,
    pub(super) entries: Vec<Entry>,
}

impl Mirror {
    /// The mirror of `range` at `revision`. The range must always begin at the same key.
    ///
    /// # Errors
    /// `Compacted`, `FutureRevision`: the store lacks `revision` or that of this mirror.
    pub(super) async fn at(
        &self,
        client: &Client,
        range: KeyRange,
        revision: i64,
    ) -> Result<Mirror> {
        if (self.revision, &self.range) == (revision, &range) {
            return Ok(self.clone());
        }
        let reader = Reader { client, revision };
        let entries = self.updated(reader, range.clone()).await?;
        Ok(Mirror {
            range,
            revision,
            entries,
        })
    }

    async fn updated(&self, reader: Reader<'_>, range: KeyRange) -> Result<Vec<Entry>> {
        let Some(newest) = self.entries.iter().max_by_key(|(_, revision)| revision) else {
            return reader.read(range).await;
        };

        let (known, beyond) = split(&range, (&self.range.end).min(&range.end));
        let written = Range {
            min_mod_revision: self.revision + 1,
            ..keys_only(known)
        };
        let mut reads = vec![
            at(self.revision, count(self.range.clone())),
            at(self.revision, keys_only(KeyRange::key(newest.0.clone()))),
            at(reader.revision, written),
        ];
        if beyond.key < beyond.end {
            reads.push(at(reader.revision, keys_only(beyond)));
        }
        let txn = Txn::when([]).then(reads.into_iter().map(Op::Range));
        let [before, sample, written, beyond] = ranges(reader.client.txn(txn).await?.results);

        // After a restore, the revision of this mirror may belong to another history.
        if before.count as usize != self.entries.len() || !entries(&sample).eq([newest.clone()]) {
            return reader.read(range).await;
        }

        let kept = self.entries.iter().filter(|(key, _)| *key < range.end);
        let mut candidates = BTreeMap::from_iter(kept.cloned());
        candidates.extend(entries(&written).chain(entries(&beyond)));
        let existing = (written.count + beyond.count) as usize;
        reader
            .bisect(range, &Vec::from_iter(candidates), existing)
            .await
    }
}

/// Reads at one revision.
#[derive(Clone, Copy)]
struct Reader<'a> {
    client: &'a Client,
    revision: i64,
}

impl<'a> Reader<'a> {
    async fn read(self, range: KeyRange) -> Result<Vec<Entry>> {
        let read = self.client.range(at(self.revision, keys_only(range)));
        Ok(entries(&read.await?).collect())
    }

    /// Finds the `existing` keys of `range`, which are all among the `candidates`.
    fn bisect(
        self,
        range: KeyRange,
        candidates: &'a [Entry],
        existing: usize,
    ) -> Boxed<'a, Result<Vec<Entry>>> {
        Box::pin(async move {
            let deleted = candidates.len().abs_diff(existing);
            if deleted == 0 {
                return Ok(candidates.to_vec());
            }
            if deleted > MAX_DELETIONS || existing <= deleted * KEYS_PER_DELETION {
                return self.read(range).await;
            }

            let (first, second) = candidates.split_at(candidates.len() / 2);
            let (low, high) = split(&range, &second[0].0);
            let counted = self.client.range(at(self.revision, count(low.clone())));
            let in_low = counted.await?.count as usize;
            let (first, second) = tokio::try_join!(
                self.bisect(low, first, in_low),
                self.bisect(high, second, existing.saturating_sub(in_low))
            )?;
            Ok([first, second].concat())
        })
    }
}

/// The keys of `range` below `key`, and the others.
pub(super) fn split(range: &KeyRange, key: &Bytes) -> (KeyRange, KeyRange) {
    let below = KeyRange::between(range.key.clone(), key.clone());
    (below, KeyRange::between(key.clone(), range.end.clone()))
}

fn at(revision: i64, range: Range) -> Range {
    Range { revision, ..range }
}

/// Copies the keys, because they share the memory of their whole response.
fn entries(read: &RangeResult) -> impl Iterator<Item = Entry> {
    let kvs = read.kvs.iter();
    kvs.map(|kv| (Bytes::copy_from_slice(&kv.key), kv.mod_revision))
}
