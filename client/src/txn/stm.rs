//! Software transactional memory: runs a function that reads and writes keys as if no other client
//! existed. Its writes are collected and committed in one transaction that fails if anything it
//! read has changed. Then the function runs again.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::Instant;

use super::contention::Contention;
use crate::client::Client;
use crate::kv::delete::Delete;
use crate::kv::put::Put;
use crate::kv::range::Range;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, Txn};
use crate::types::error::{Error, Kind, Result};
use crate::types::key_range::KeyRange;
use crate::types::mutex::Mutex;

/// How runs are isolated from other clients. The levels are those of Go's concurrency package.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Isolation {
    /// All reads are at one revision. The commit fails if a key that was read or is written has
    /// changed since.
    #[default]
    SerializableSnapshot,
    /// All reads are at one revision. The commit fails if a key that was read has changed since.
    Serializable,
    /// Reads may be at different revisions. The commit fails if a key that was read has changed
    /// since.
    RepeatableReads,
    /// Reads return committed values. The commit compares nothing, so other clients never make it
    /// fail.
    ReadCommitted,
}

/// One run of the function passed to [`Client::stm`]. Clones belong to the same run. Writes after
/// the end of the run are lost.
#[derive(Clone)]
pub struct Stm {
    client: Client,
    isolation: Isolation,
    run: Arc<Mutex<Run>>,
}

debug_fields!(Stm, |it| isolation: it.isolation);

/// The reads and the pending writes of a run.
#[derive(Default)]
struct Run {
    reads: Vec<Read>,
    /// The pending write for each key; `None` deletes it.
    writes: BTreeMap<Bytes, Option<Put>>,
    /// A read failed because the revision of the run is no longer available.
    is_outdated: bool,
}

/// Keys as read at a revision.
struct Read {
    keys: KeyRange,
    kvs: Vec<KeyValue>,
    revision: i64,
}

impl Client {
    /// Runs `work` until its writes are committed without a conflict. `work` may run several times,
    /// so it must have no effects other than reads and writes through its [`Stm`]. If it fails,
    /// nothing is written. If a compaction removes the revision that it reads at, that read fails
    /// with `Compacted`, and `work` runs again.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::Isolation;
    /// client.stm(Isolation::default(), |stm| async move {
    ///     let (left, right) = (stm.get("left").await?, stm.get("right").await?);
    ///     stm.put("left", right.unwrap_or_default());
    ///     stm.put("right", left.unwrap_or_default());
    ///     keystead_client::Result::Ok(())
    /// }).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The error of `work`. `CompareFailed`: all attempts until the client's deadline conflicted. A
    /// commit with the outcome `Unknown` is not repeated, because it may have been applied. See
    /// [`Client::txn`] for the rest. By default, a server allows 128 writes and 128 compares. Each
    /// key that is read needs one compare, each range one more, and with `SerializableSnapshot` so
    /// does each key that is written without being read.
    pub async fn stm<T, E, F>(
        &self,
        isolation: Isolation,
        mut work: impl FnMut(Stm) -> F,
    ) -> Result<T, E>
    where
        E: From<Error>,
        F: Future<Output = Result<T, E>>,
    {
        let mut runs = self.stm_runs(isolation);
        loop {
            let stm = runs.begin();
            let done = match work(stm.clone()).await {
                Err(error) if !stm.is_outdated() => return Err(error),
                done => done.ok(),
            };
            if runs.commit(stm).await?
                && let Some(done) = done
            {
                return Ok(done);
            }
        }
    }

    /// Like [`Client::stm`], one step at a time, for callers that cannot pass a closure. Makes no
    /// call to the server.
    #[doc(hidden)]
    pub fn stm_runs(&self, isolation: Isolation) -> StmRuns {
        StmRuns {
            client: self.clone(),
            isolation,
            contention: Contention::new(self),
        }
    }
}

/// The consecutive runs of a function until one is committed.
#[must_use = "nothing is written until `commit` is awaited"]
#[doc(hidden)]
pub struct StmRuns {
    client: Client,
    isolation: Isolation,
    contention: Contention,
}

debug_fields!(StmRuns, |it| isolation: it.isolation);

impl StmRuns {
    /// Starts a run. A run that is never committed changes nothing.
    pub fn begin(&mut self) -> Stm {
        Stm {
            client: self.contention.limit(&self.client),
            isolation: self.isolation,
            run: Arc::default(),
        }
    }

    /// Commits a run and returns true if its writes were applied. After a conflict it returns
    /// false, after an increasing delay; start another run then.
    ///
    /// # Errors
    /// See [`Client::stm`].
    pub async fn commit(&mut self, stm: Stm) -> Result<bool> {
        let sent = Instant::now();
        if stm.commit().await? {
            return Ok(true);
        }
        self.contention.back_off(sent).await?;
        Ok(false)
    }
}

impl Stm {
    /// Returns the value of a key, including this run's own writes.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<Bytes>> {
        let key = key.into();
        if let Some(write) = self.run.lock().writes.get(&key) {
            return Ok(write.as_ref().map(|put| put.value.clone()));
        }
        let read = self.read(KeyRange::key(key)).await?;
        Ok(read.into_iter().next().map(|kv| kv.value))
    }

    /// Returns the keys in a range with their values, including this run's own writes. A key that
    /// another client adds to the range before the commit is a conflict too.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn range(&self, keys: KeyRange) -> Result<Vec<(Bytes, Bytes)>> {
        let stored = self.read(keys.clone()).await?;
        let stored = stored.into_iter().map(|kv| (kv.key, kv.value));
        let mut seen: BTreeMap<Bytes, Bytes> = stored.collect();
        let run = self.run.lock();
        for (key, write) in run.writes.iter().filter(|(key, _)| keys.contains(key)) {
            match write {
                Some(put) => seen.insert(key.clone(), put.value.clone()),
                None => seen.remove(key),
            };
        }
        Ok(seen.into_iter().collect())
    }

    /// Writes a key at the commit, without a lease.
    pub fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.put_with(Put::new(key, value));
    }

    /// Writes a key at the commit, with all options. The result of the put is not available.
    pub fn put_with(&self, put: Put) {
        self.run.lock().writes.insert(put.key.clone(), Some(put));
    }

    /// Deletes a key at the commit. It is not an error if the key does not exist.
    pub fn delete(&self, key: impl Into<Bytes>) {
        self.run.lock().writes.insert(key.into(), None);
    }

    /// Whether a read has failed because of a compaction or a restore. The function's result does
    /// not count then: [`StmRuns::commit`] writes nothing and returns false.
    pub fn is_outdated(&self) -> bool {
        self.run.lock().is_outdated
    }

    /// Reads keys once; later reads of the same keys return the same result, so that a run sees one
    /// state.
    async fn read(&self, keys: KeyRange) -> Result<Vec<KeyValue>> {
        let revision = {
            let run = self.run.lock();
            if let Some(kvs) = run.cached(&keys) {
                return Ok(kvs);
            }
            run.revision().filter(|_| self.isolation.is_snapshot())
        };
        let range = Range {
            revision: revision.unwrap_or(0),
            ..Range::new(keys.clone())
        };
        let response = self.client.range(range).await.inspect_err(|error| {
            let is_gone = matches!(error.kind, Kind::Compacted | Kind::FutureRevision);
            self.run.lock().is_outdated |= is_gone && !failpoint!(FailStmOnCompaction);
        })?;
        self.run.lock().reads.push(Read {
            keys,
            kvs: response.kvs.clone(),
            revision: revision.unwrap_or(response.header.revision),
        });
        Ok(response.kvs)
    }

    /// Returns false after a conflict.
    async fn commit(self) -> Result<bool> {
        let run = std::mem::take(&mut *self.run.lock());
        if run.is_outdated {
            return Ok(false);
        }
        // Reads at a single revision are consistent without a commit.
        if run.writes.is_empty() && self.isolation.is_snapshot() {
            return Ok(true);
        }
        let when = run.conflicts(self.isolation);
        let then = run.writes.into_iter().map(|(key, write)| match write {
            Some(put) => Op::Put(put),
            None => Op::Delete(Delete::new(KeyRange::key(key))),
        });
        Ok(self.client.txn(Txn::when(when).then(then)).await?.succeeded)
    }
}

impl Run {
    /// The result of an earlier read of `keys`.
    fn cached(&self, keys: &KeyRange) -> Option<Vec<KeyValue>> {
        let read = self.reads.iter().find(|read| read.keys == *keys)?;
        Some(read.kvs.clone())
    }

    /// The revision of the oldest read.
    fn revision(&self) -> Option<i64> {
        self.reads.iter().map(|read| read.revision).min()
    }

    /// The conditions for the commit.
    fn conflicts(&self, isolation: Isolation) -> Vec<Compare> {
        if isolation == Isolation::ReadCommitted {
            return Vec::new();
        }
        let mut compares: Vec<Compare> = self.reads.iter().flat_map(Read::unchanged).collect();
        if isolation == Isolation::SerializableSnapshot
            && let Some(revision) = self.revision()
        {
            let untouched = |key: &Bytes| unchanged_since(KeyRange::key(key.clone()), revision);
            let is_unread = |key: &&Bytes| !self.reads.iter().any(|read| read.keys.contains(key));
            compares.extend(self.writes.keys().filter(is_unread).map(untouched));
        }
        compares
    }
}

impl Isolation {
    /// All reads are at one revision.
    fn is_snapshot(self) -> bool {
        matches!(
            self,
            Isolation::SerializableSnapshot | Isolation::Serializable
        )
    }
}

impl Read {
    /// The conditions that no client has written, deleted or added any of the keys.
    fn unchanged(&self) -> Vec<Compare> {
        if self.keys.is_single() {
            let revision = self.kvs.first().map_or(0, |kv| kv.mod_revision);
            let key = self.keys.key.clone();
            return vec![Compare::mod_revision(key, Relation::Equal, revision)];
        }
        // A compare over a range covers only existing keys, so each key also needs a condition that
        // it still exists.
        let each = self.kvs.iter().map(|kv| Compare::present(kv.key.clone()));
        each.chain([unchanged_since(self.keys.clone(), self.revision)])
            .collect()
    }
}

/// The condition that none of `keys` was written after `revision`.
fn unchanged_since(keys: KeyRange, revision: i64) -> Compare {
    Compare::mod_revision(keys.key.clone(), Relation::Less, revision + 1).over(keys)
}
