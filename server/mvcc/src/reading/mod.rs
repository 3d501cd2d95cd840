//! Reads of keys, ranges, changes and hashes, on any thread.

pub(crate) mod cold;
mod hash;
mod history;
pub(crate) mod read;
pub(crate) mod read_view;
pub(crate) mod scan;
pub(crate) mod scrub;
pub(crate) mod store;
pub(crate) mod superseded;
pub(crate) mod version_sizes;
mod versions;
