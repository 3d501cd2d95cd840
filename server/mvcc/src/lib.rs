//! The multi-version store: a key index and the recent rows in memory, the whole history in LMDB.
//!
//! [`Store`] serves readers on any thread. [`Writer`] belongs to the applier, [`Flusher`] to the thread that makes rows
//! durable; a store has one of each. The crate uses no protobuf messages, no async code and no Raft types, and what it
//! stores never depends on a clock.

// Known bugs, which only builds for tests contain: see tests/failpoints.
#[cfg(feature = "failpoints")]
#[macro_use]
extern crate keystead_failpoints;
#[cfg(not(feature = "failpoints"))]
macro_rules! failpoint {
    ($bug:ident) => {
        false
    };
}

mod checkpoint;
mod checkpoint_state;
mod cold;
mod compact;
mod compaction_hash;
mod counters;
mod defrag;
mod durable_state;
mod env;
mod export;
mod flush;
mod hash;
mod hash_bytes;
mod history;
mod import;
mod index;
mod key_value;
mod long_read;
mod new_store;
mod open;
mod options;
mod pacing;
mod page_cache;
mod page_tree;
mod query;
mod read;
mod read_ahead;
mod read_view;
mod recent_rows;
mod revision;
mod row;
mod scan;
mod shared;
mod storage_error;
mod store;
mod store_dir;
mod table;
mod writer;

pub use checkpoint::Checkpointed;
pub use compact::CompactStep;
pub use counters::Counters;
pub use defrag::{Copied, Defragment, Defragmented};
pub use export::{Cut, Export, TableEntry};
pub use flush::{FlushError, Flushed, Flusher};
pub use import::{Import, Imported};
pub use key_value::{KeyValueRef, Malformed, strip_value};
pub use new_store::NewStore;
pub use open::{OpenError, Opened};
pub use options::Options;
pub use page_cache::without_waiting;
pub use query::{HashKv, Page, Query, ReadError, Sizes};
pub use read::Read;
pub use revision::{Meta, Revision, Version};
pub use row::{DamagedRow, Row};
pub use scan::Scan;
pub use storage_error::StorageError;
pub use store::{Store, View};
pub use table::Table;
pub use writer::{Sealed, Txn, Writer};
