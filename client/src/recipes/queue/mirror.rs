//! A client's copy of the keys in a range, without their values. An update downloads only what
//! has changed.
//!
//! A filter by revision returns the keys that were written. With these the copy has every key that
//! exists, so any part of it is exact if the server counts as many keys there. A watch would
//! instead send every change of a busy queue to every client.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;

use crate::client::Client;
use crate::engine::channel::Boxed;
use crate::kv::range::{Range, RangeResult, count, keys_only};
use crate::txn::{Op, Txn, ranges};
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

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
    pub(super) entries: BTreeMap<Bytes, i64>,
    /// The entry with the highest revision.
    newest: Option<Entry>,
}

/// What turns a mirror into that of `range` at `revision`. Reading it leaves the mirror unchanged,
/// so a call may be cancelled at any time.
pub(super) struct Delta {
    range: KeyRange,
    revision: i64,
    deleted: Vec<Bytes>,
    written: Vec<Entry>,
}

impl Delta {
    pub(super) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.written.iter().map(|it| &it.0).chain(&self.deleted)
    }
}

impl Mirror {
    /// Reads the changes up to `revision`. The range must always begin at the same key.
    ///
    /// # Errors
    /// `Compacted`, `FutureRevision`: the store lacks `revision` or that of this mirror.
    pub(super) async fn delta(
        &self,
        client: &Client,
        range: KeyRange,
        revision: i64,
    ) -> Result<Delta> {
        let reader = Reader { client, revision };
        let (deleted, written) = match self.changes(reader, &range).await? {
            Some(changes) => changes,
            None => {
                let all = reader.read(range.clone()).await?;
                (self.entries.keys().cloned().collect(), all)
            }
        };
        Ok(Delta {
            range,
            revision,
            deleted,
            written,
        })
    }

    pub(super) fn apply(&mut self, delta: &Delta) {
        for key in &delta.deleted {
            self.entries.remove(key);
            self.newest.take_if(|it| it.0 == key);
        }
        self.entries.extend(delta.written.iter().cloned());
        (self.range, self.revision) = (delta.range.clone(), delta.revision);

        self.newest = match &self.newest {
            Some(old) => delta
                .written
                .iter()
                .chain([old])
                .max_by_key(|it| it.1)
                .cloned(),
            None => {
                let newest = self.entries.iter().max_by_key(|it| it.1);
                newest.map(|(key, revision)| (key.clone(), *revision))
            }
        };
    }

    /// The deleted and the written keys. `None` if the whole range must be read.
    async fn changes(
        &self,
        reader: Reader<'_>,
        range: &KeyRange,
    ) -> Result<Option<(Vec<Bytes>, Vec<Entry>)>> {
        if (self.revision, &self.range) == (reader.revision, range) {
            return Ok(Some(Default::default()));
        }
        let Some(newest) = &self.newest else {
            return Ok(None);
        };

        let (known, beyond) = split(range, (&self.range.end).min(&range.end));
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
            return Ok(None);
        }

        let existing = (written.count + beyond.count) as usize;
        let written = Vec::from_iter(entries(&written).chain(entries(&beyond)));
        let created = written.iter().map(|it| &it.0);
        let created = Vec::from_iter(created.filter(|key| !self.entries.contains_key(*key)));
        let outside = self.entries.range(range.end.clone()..);
        let mut deleted = Vec::from_iter(outside.map(|it| it.0.clone()));

        let kept = self.entries.len() - deleted.len();
        if kept + created.len() != existing {
            let mut candidates = Vec::from_iter(self.entries.keys().take(kept).chain(created));
            candidates.sort();
            deleted.extend(reader.bisect(range.clone(), &candidates, existing).await?);
        }
        Ok(Some((deleted, written)))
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

    /// Finds the deleted `candidates`. The others are all the `existing` keys of `range`.
    fn bisect(
        self,
        range: KeyRange,
        candidates: &'a [&'a Bytes],
        existing: usize,
    ) -> Boxed<'a, Result<Vec<Bytes>>> {
        Box::pin(async move {
            let deleted = candidates.len().saturating_sub(existing);
            if deleted == 0 {
                return Ok(Vec::new());
            }
            if deleted > MAX_DELETIONS || existing <= deleted * KEYS_PER_DELETION {
                let existing = self.read(range).await?;
                let existing: HashSet<_> = existing.iter().map(|it| &it.0).collect();
                let deleted = candidates.iter().filter(|key| !existing.contains(**key));
                return Ok(deleted.copied().cloned().collect());
            }

            let (first, second) = candidates.split_at(candidates.len() / 2);
            let (low, high) = split(&range, second[0]);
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
