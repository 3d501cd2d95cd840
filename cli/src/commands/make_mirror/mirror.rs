//! `keystead make-mirror`: copies the keys under a prefix to another cluster, and then every
//! change. It copies no leases, and stores no position: after a failure, the error has the revision
//! at which to continue.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use keystead_client::bytes::Bytes;
use keystead_client::{
    Client, Delete, Event, EventKind, KeyRange, Notice, OnGap, Op, Put, Scan, Txn, Watch,
};
use tokio::task::{JoinError, JoinSet};

/// The most writes of existing keys in progress. More would not make the copy faster.
const CONCURRENT_WRITES: usize = 64;

/// A copy from one cluster to another.
pub struct Mirror {
    /// The cluster to read.
    pub source: Client,
    /// The cluster to write.
    pub destination: Client,
    /// The prefix at the source.
    pub prefix: Bytes,
    /// What replaces the prefix at the destination.
    pub new_prefix: Bytes,
    /// The most changes in one transaction. At least 1.
    pub max_txn_ops: usize,
    /// Counts the copied keys and changes.
    pub copied: AtomicU64,
}

impl Mirror {
    /// Copies all changes from revision `first` on. As in etcdctl, a revision below 2 means the
    /// existing keys too.
    ///
    /// # Errors
    /// It returns only with an [`Error`](enum@Error).
    pub async fn run(self: &Arc<Self>, first: i64) -> Result<(), Error> {
        let first = match first {
            2.. => first,
            _ => self.copy_existing().await? + 1,
        };
        self.copy_changes(first).await
    }

    /// Copies all existing keys. Returns the revision at which they were read.
    async fn copy_existing(self: &Arc<Self>) -> Result<i64, Error> {
        let keys = KeyRange::prefix(self.prefix.clone());
        let mut existing = self.source.scan(Scan::new(keys));
        let mut writes = JoinSet::new();
        while let Some(kv) = existing.next().await? {
            if writes.len() == CONCURRENT_WRITES {
                finish(writes.join_next().await)?;
            }
            let (mirror, put) = (self.clone(), Put::new(self.renamed(&kv.key), kv.value));
            writes.spawn(async move { mirror.write(vec![Op::Put(put)]).await });
        }
        while !writes.is_empty() {
            finish(writes.join_next().await)?;
        }
        Ok(existing.revision())
    }

    /// Copies all changes from revision `first` on, each revision in one transaction if it is not
    /// too large. Returns only on failure.
    async fn copy_changes(&self, first: i64) -> Result<(), Error> {
        let mut next = first;
        let watcher = self.source.watch(Watch {
            start_revision: first,
            on_gap: OnGap::Fail,
            ..Watch::new(KeyRange::prefix(self.prefix.clone()))
        });
        let watcher = watcher.await?;
        while let Some(notice) = watcher.next().await? {
            let Notice::Events {
                revision, events, ..
            } = notice
            else {
                continue;
            };
            for events in events.chunks(self.max_txn_ops) {
                let changes = events.iter().map(|event| self.change(event)).collect();
                let written = self.write(changes).await;
                written.map_err(|error| Error::Interrupted(error, next))?;
            }
            next = revision + 1;
        }
        Err(Error::WatchEnded)
    }

    fn change(&self, event: &Event) -> Op {
        let key = self.renamed(&event.kv.key);
        match event.kind {
            EventKind::Put => Op::Put(Put::new(key, event.kv.value.clone())),
            EventKind::Delete => Op::Delete(Delete::new(KeyRange::key(key))),
        }
    }

    /// The name of a key at the destination.
    fn renamed(&self, key: &Bytes) -> Bytes {
        [&self.new_prefix, &key[self.prefix.len()..]]
            .concat()
            .into()
    }

    async fn write(&self, changes: Vec<Op>) -> keystead_client::Result<()> {
        let count = changes.len() as u64;
        self.destination.txn(Txn::default().then(changes)).await?;
        self.copied.fetch_add(count, Ordering::Relaxed);
        Ok(())
    }
}

/// Fails if a write has failed.
fn finish(written: Option<Result<keystead_client::Result<()>, JoinError>>) -> Result<(), Error> {
    match written {
        Some(written) => written?.map_err(Error::Destination),
        None => Ok(()),
    }
}

/// Why a mirror has stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A read or the watch at the source has failed.
    #[error(transparent)]
    Source(#[from] keystead_client::Error),
    /// The destination has failed before all existing keys were copied.
    #[error("at the destination: {0}")]
    Destination(keystead_client::Error),
    /// A change could not be written. All changes before the given revision are copied.
    #[error(
        "at the destination: {0}; all changes before revision {1} are copied: continue with --rev {1}"
    )]
    Interrupted(keystead_client::Error, i64),
    /// The source has ended the watch.
    #[error("the watch ended")]
    WatchEnded,
    /// A task has panicked.
    #[error(transparent)]
    Task(#[from] JoinError),
}
