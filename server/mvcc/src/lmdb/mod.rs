//! The data file: LMDB's environment, its directory, and what the system caches of it.

pub(crate) mod durable_state;
pub(crate) mod env;
pub(crate) mod long_read;
pub(crate) mod page_cache;
pub(crate) mod page_tree;
pub(crate) mod read_ahead;
pub(crate) mod snapshot;
pub(crate) mod store_dir;
pub(crate) mod truncation;
pub(crate) mod write_txn;
