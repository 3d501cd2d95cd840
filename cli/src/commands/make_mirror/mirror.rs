//! `keystead make-mirror`: copies the keys under a prefix to another cluster, and then every
//! change. It copies no leases, and stores no position: after a failure, the error has the revision
//! at which to continue.

use std::sync::atomic::{AtomicU64, Ordering};

use keystead_client::bytes::Bytes;
use keystead_client::{
    Client, Delete, Event, EventKind, KeyRange, KeyValue, Kind, Notice, OnGap, Op, Put, Range,
    Scan, Scanner, Watch,
};

use super::destination::{Destination, Outage};

/// Existing keys are written once they have this size, a third of what servers accept by default.
const BATCH_BYTES: usize = 512 << 10;

/// A copy from one cluster to another.
pub struct Mirror<'a> {
    /// The cluster to read.
    pub source: Client,
    /// The keys with the new prefix.
    pub destination: Destination,
    /// The prefix at the source.
    pub prefix: Bytes,
    /// What replaces the prefix at the destination.
    pub new_prefix: Bytes,
    /// The most changes in one transaction. At least 1.
    pub max_txn_ops: usize,
    pub extra_keys: ExtraKeys,
    /// Whether keys with leases become permanent keys, as with etcdctl, instead of being left out.
    pub copies_leased: bool,
    /// Counts the copied keys and changes.
    pub copied: &'a AtomicU64,
}

/// What to do with keys that only the destination has at the start. They may be its own, or may have
/// been deleted at the source since an earlier run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ExtraKeys {
    Refuse,
    Delete,
    Keep,
}

impl Mirror<'_> {
    /// Copies all changes from revision `first` on. As in etcdctl, a revision below 2 means the
    /// existing keys too.
    ///
    /// # Errors
    /// It returns only with an [`Error`](enum@Error).
    pub async fn run(mut self, first: i64) -> Result<(), Error> {
        if first >= 2 {
            return self.copy_changes(first).await;
        }
        let any_key = Range {
            limit: 1,
            ..Range::new(self.source_keys())
        };
        let found = self.source.range(any_key).await?;
        let revision = found.header.revision;
        match found.kvs.first() {
            Some(kv) if self.feeds_itself(kv, found.header.cluster_id).await? => {
                return Err(Error::OwnSource);
            }
            None if self.extra_keys == ExtraKeys::Delete => return Err(Error::EmptySource),
            _ => {}
        }
        if self.extra_keys != ExtraKeys::Keep {
            let mut outage = Outage::default();
            while let Err(error) = self.settle_extra_keys(revision).await {
                let Error::Destination(error) = error else {
                    return Err(error);
                };
                outage.wait(error).await.map_err(Error::Destination)?;
            }
            outage.end();
        }
        self.copy_existing(revision).await?;
        self.copy_changes(revision + 1).await
    }

    /// Whether one prefix contains the other within one cluster. `kv` is a key of the source. The
    /// cluster ID alone does not tell, because all clusters with default settings share it.
    async fn feeds_itself(&self, kv: &KeyValue, cluster_id: u64) -> Result<bool, Error> {
        let (old, new) = (&self.prefix, &self.new_prefix);
        if old == new || !(old.starts_with(new) || new.starts_with(old)) {
            return Ok(false);
        }
        let same_key = Range::new(KeyRange::key(kv.key.clone()));
        match self.destination.client.range(same_key).await {
            Ok(found) => Ok(found.header.cluster_id == cluster_id && found.kvs.contains(kv)),
            // The key may lie outside the destination's prefix, and so outside its user's permissions.
            Err(error) if error.kind == Kind::PermissionDenied => Ok(false),
            Err(error) => Err(Error::Destination(error)),
        }
    }

    /// Deletes or refuses the keys that the source lacks at `revision`. Keys with leases belong to
    /// the destination's own clients.
    async fn settle_extra_keys(&mut self, revision: i64) -> Result<(), Error> {
        let mut wanted = self.scan_source(revision);
        let keys = self.destination.keys.clone();
        let mut found = self.destination.client.scan(Scan::new(keys));
        // Both scans are in the same order. No key is empty, so this one precedes all.
        let mut next_wanted = Some(Bytes::new());
        let mut deletions = Vec::new();
        while let Some(kv) = found.next().await.map_err(Error::Destination)? {
            while next_wanted.as_ref().is_some_and(|it| *it < kv.key) {
                let next = self.next_to_copy(&mut wanted).await?;
                next_wanted = next.map(|it| self.renamed(&it.key));
            }
            if kv.lease != 0 || next_wanted.as_ref() == Some(&kv.key) {
                continue;
            }
            if self.extra_keys == ExtraKeys::Refuse {
                return Err(Error::ExtraKey(String::from_utf8_lossy(&kv.key).into()));
            }
            deletions.push(delete(kv.key));
            if deletions.len() == self.max_txn_ops {
                self.write(&deletions).await.map_err(Error::Destination)?;
                deletions.clear();
            }
        }
        self.write(&deletions).await.map_err(Error::Destination)
    }

    async fn copy_existing(&mut self, revision: i64) -> Result<(), Error> {
        let mut existing = self.scan_source(revision);
        let (mut puts, mut size_bytes) = (Vec::new(), 0);
        while let Some(kv) = self.next_to_copy(&mut existing).await? {
            size_bytes += kv.key.len() + kv.value.len();
            puts.push(self.put(&kv));
            if puts.len() == self.max_txn_ops || size_bytes >= BATCH_BYTES {
                self.write(&puts).await.map_err(Error::Destination)?;
                (puts, size_bytes) = (Vec::new(), 0);
            }
        }
        self.write(&puts).await.map_err(Error::Destination)
    }

    /// Copies all changes from revision `first` on, each revision in one transaction if it is not
    /// too large. Returns only on failure.
    async fn copy_changes(&mut self, first: i64) -> Result<(), Error> {
        let mut next = first;
        let watcher = self.source.watch(Watch {
            start_revision: first,
            on_gap: OnGap::Fail,
            prev_kv: !self.copies_leased,
            ..Watch::new(self.source_keys())
        });
        let watcher = watcher.await?;
        while let Some(notice) = watcher.next().await? {
            let Notice::Events {
                revision, events, ..
            } = notice
            else {
                continue;
            };
            let changes = Vec::from_iter(events.iter().filter_map(|it| self.change(it)));
            for changes in changes.chunks(self.max_txn_ops) {
                let written = self.write(changes).await;
                written.map_err(|error| Error::Interrupted(error, next))?;
            }
            next = revision + 1;
        }
        Err(Error::WatchEnded)
    }

    /// A key that gets a lease is deleted. One that had a lease before was never copied, so a key
    /// of that name is the destination's own.
    fn change(&self, event: &Event) -> Option<Op> {
        let is_put = event.kind == EventKind::Put;
        if is_put && self.is_copied(&event.kv) {
            return Some(self.put(&event.kv));
        }
        let was_copied = match &event.prev_kv {
            Some(previous) => self.is_copied(previous),
            // The key is new, or its previous state is compacted.
            None => !is_put || event.kv.version > 1,
        };
        was_copied.then(|| delete(self.renamed(&event.kv.key)))
    }

    fn is_copied(&self, kv: &KeyValue) -> bool {
        kv.lease == 0 || self.copies_leased
    }

    fn source_keys(&self) -> KeyRange {
        KeyRange::prefix(self.prefix.clone())
    }

    fn scan_source(&self, revision: i64) -> Scanner {
        self.source.scan(Scan {
            revision,
            ..Scan::new(self.source_keys())
        })
    }

    async fn next_to_copy(&self, scanner: &mut Scanner) -> Result<Option<KeyValue>, Error> {
        loop {
            match scanner.next().await? {
                Some(kv) if !self.is_copied(&kv) => {}
                next => return Ok(next),
            }
        }
    }

    fn put(&self, kv: &KeyValue) -> Op {
        Op::Put(Put::new(self.renamed(&kv.key), kv.value.clone()))
    }

    /// The name of a key at the destination.
    fn renamed(&self, key: &Bytes) -> Bytes {
        [&self.new_prefix, &key[self.prefix.len()..]]
            .concat()
            .into()
    }

    async fn write(&mut self, changes: &[Op]) -> keystead_client::Result<()> {
        self.destination.write(changes).await?;
        let count = changes.len() as u64;
        self.copied.fetch_add(count, Ordering::Relaxed);
        Ok(())
    }
}

fn delete(key: Bytes) -> Op {
    Op::Delete(Delete::new(KeyRange::key(key)))
}

/// Why a mirror has stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A read or the watch at the source has failed.
    #[error(transparent)]
    Source(#[from] keystead_client::Error),
    /// The destination has refused a call before all existing keys were copied.
    #[error("at the destination: {0}")]
    Destination(keystead_client::Error),
    /// The destination has a key that the source lacks.
    #[error(
        "the destination has keys that the source lacks, such as {0:?}, so nothing was copied; add --prune to delete \
         them, or --merge to keep them"
    )]
    ExtraKey(String),
    /// The source has no key, as after a typing mistake in the prefix.
    #[error(
        "the source has no key with this prefix, so --prune would only empty the destination; nothing was deleted"
    )]
    EmptySource,
    /// The mirror would copy its own writes, or prune its source.
    #[error(
        "the destination is the source, and one prefix contains the other, so nothing was copied"
    )]
    OwnSource,
    /// A change was refused. All changes before the given revision are copied.
    #[error(
        "at the destination: {0}; all changes before revision {1} are copied: continue with --rev {1}"
    )]
    Interrupted(keystead_client::Error, i64),
    /// The source has ended the watch.
    #[error("the watch ended")]
    WatchEnded,
}
