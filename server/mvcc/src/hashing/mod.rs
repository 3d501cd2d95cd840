//! HashKV: etcd's hash of the history, for comparing members.

mod blocks;
pub(crate) mod compaction_hash;
pub(crate) mod hash;
pub(crate) mod hash_bytes;
pub(crate) mod history;
