//! The data file: LMDB's environment, its transactions and its directory.
//!
//! LMDB trusts its file, so the store verifies what it gets. Rows and table entries have checksums,
//! the [`manifest`] shows that none is missing or outdated, and [`page_check`] keeps LMDB from
//! changing a malformed page.

mod audit;
mod disk_copy;
pub(crate) mod durable_state;
pub(crate) mod env;
pub(crate) mod long_read;
mod manifest;
mod page;
pub(crate) mod page_cache;
mod page_check;
pub(crate) mod page_scrub;
pub(crate) mod page_tree;
pub(crate) mod read_ahead;
mod records;
mod roots;
pub(crate) mod sections;
pub(crate) mod snapshot;
pub(crate) mod store_dir;
mod table_entry;
pub(crate) mod truncation;
pub(crate) mod write_txn;
