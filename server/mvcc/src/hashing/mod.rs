//! The bytes of etcd's HashKV, and the hash that a compaction computes and keeps. `reading/hash.rs`
//! serves the request.

mod blocks;
pub(crate) mod compaction_hash;
pub(crate) mod hash_bytes;
