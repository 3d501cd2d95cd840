//! Hashes of the stored history, with which members detect corruption.

pub(crate) mod initial;
pub(crate) mod own_hash;
pub(crate) mod peer_hashes;
