//! The state that `Store`, `Writer` and `Flusher` share, and the lock that protects it.
//!
//! A reader holds the lock shared for at most a few hundred keys, the writer for one operation, the
//! flusher for a few hundred rows. It is never held during an LMDB commit. A reader that needs rows
//! from LMDB opens its LMDB transaction before it releases the lock. So each row that it found in
//! the index is either in memory or in that transaction.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use parking_lot::RwLock;

use crate::counters::AtomicCounters;
use crate::hashing::compaction_hash::KeptHashes;
use crate::index::Index;
use crate::lmdb::env::Environment;
use crate::lmdb::long_read::LongReads;
use crate::lmdb::page_cache::PageCache;
use crate::recent_rows::RecentRows;
use crate::{Options, Table};

/// How many keys or rows a thread visits before it releases the lock.
const KEYS_PER_LOCK: usize = 256;

/// The memory that one queued entry needs beside its rows and table changes.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The store's shared state.
pub(crate) struct Shared {
    pub state: RwLock<StoreState>,
    pub dir: PathBuf,
    pub options: Options,
    pub counters: AtomicCounters,
    pub long_reads: LongReads,
    pub kept_hashes: KeptHashes,
    pub page_cache: PageCache,
    /// The size of the data file and of its used pages at the last flush.
    pub total_bytes: AtomicU64,
    pub in_use_bytes: AtomicU64,
    /// See [`Store::stranded_bytes`](crate::Store::stranded_bytes).
    pub stranded_bytes: AtomicU64,
}

/// The state that the lock protects.
pub(crate) struct StoreState {
    pub index: Index,
    pub recent_rows: RecentRows,
    /// Applied log entries that are not durable yet, in log order.
    pub queue: VecDeque<Arc<SealedEntry>>,
    pub queued_bytes: u64,
    pub env: Arc<Environment>,
    /// The newest revision that readers see. The index may already contain newer versions, from the
    /// entry that is being applied.
    pub published: i64,
    /// The newest revision that is on disk.
    pub durable: i64,
    /// Reads below this revision are refused. -1 before the first compaction.
    pub compacted: i64,
}

/// An applied log entry that waits for its flush.
pub(crate) struct SealedEntry {
    pub position: u64,
    pub applied: Bytes,
    /// The store's revision and compaction revision after this entry.
    pub revision: i64,
    pub compacted: i64,
    /// The entry's first compaction, if it has any.
    pub first_compaction: Option<i64>,
    pub tables: Vec<TableChange>,
    pub row_bytes: usize,
}

/// A write to a small table. `None` as the value removes the key.
#[derive(Clone)]
pub(crate) struct TableChange {
    pub key: Bytes,
    pub value: Option<Bytes>,
}

impl Shared {
    pub(crate) fn keys_per_lock(&self) -> usize {
        self.options.chunk_size(KEYS_PER_LOCK)
    }
}

impl SealedEntry {
    /// The memory that the entry uses until it is flushed.
    pub(crate) fn cost(&self) -> usize {
        let tables: usize = self.tables.iter().map(TableChange::cost).sum();
        self.row_bytes + tables + self.applied.len() + ENTRY_OVERHEAD_BYTES
    }
}

impl TableChange {
    pub(crate) fn new(table: Table, key: &[u8], value: Option<&[u8]>) -> Self {
        Self {
            key: table.stored_key(key).into(),
            value: value.map(Bytes::copy_from_slice),
        }
    }

    fn cost(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len) + size_of::<Self>()
    }
}
