//! The multi-version store: a key index and the recent rows in memory, the whole history in LMDB.
//!
//! [`Store`] serves readers on any thread. [`Writer`] belongs to the applier, [`Flusher`] to the
//! thread that makes rows durable; a store has one of each. The crate uses no protobuf messages, no
//! async code and no Raft types, and what it stores never depends on a clock.

// Known bugs, which only builds for tests contain: see tests/checkers/failpoints.
#[macro_use]
extern crate keystead_failpoints;

mod copying;
mod counters;
mod flush_error;
mod hashing;
mod index;
mod key_value;
mod lmdb;
mod open;
mod options;
mod pacing;
mod query;
mod reading;
mod recent_rows;
mod remedy;
mod revision;
mod row;
mod row_run;
mod shared;
mod stamp;
mod storage_error;
mod table;
mod writing;

pub use copying::export::{Cut, Export, TableEntry};
pub use copying::import::{Import, Imported};
pub use copying::new_store::NewStore;
pub use counters::Counters;
pub use flush_error::FlushError;
pub use key_value::{KeyValueRef, Malformed, strip_value};
pub use lmdb::page_cache::without_waiting;
pub use open::{OpenError, Opened};
pub use options::Options;
pub use query::{HashKv, Page, Query, ReadError, Sizes};
pub use reading::read::Read;
pub use reading::scan::Scan;
pub use reading::scrub::Scrub;
pub use reading::store::{Store, View};
pub use reading::superseded::Superseded;
pub use reading::version_sizes::VersionSize;
pub use remedy::REMEDY;
pub use revision::{Meta, Revision, Version};
pub use row::{DamagedRow, Row};
pub use row_run::Rows;
pub use stamp::Stamp;
pub use storage_error::StorageError;
pub use table::Table;
pub use writing::checkpoint::Checkpointed;
pub use writing::compact::CompactStep;
pub use writing::defrag::{Copied, Defragment, Defragmented};
pub use writing::flush::{Flushed, Flusher};
pub use writing::writer::{Sealed, Txn, Writer};
