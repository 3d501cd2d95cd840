//! etcd's requests for keys: what each reads and changes.

pub(crate) mod compaction;
pub(crate) mod compare;
pub(crate) mod delete_range;
pub(crate) mod put;
pub mod range;
pub mod txn;
