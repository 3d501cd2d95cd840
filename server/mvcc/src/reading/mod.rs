//! Reads of keys, ranges and changes, on any thread.

pub(crate) mod cold;
pub(crate) mod query;
pub(crate) mod read;
pub(crate) mod read_view;
pub(crate) mod scan;
pub(crate) mod store;
pub(crate) mod version_sizes;
mod versions;
