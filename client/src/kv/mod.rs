//! Operations on keys and values, with one file for each. Each file converts plain structs to
//! etcd's messages and back, and applies the client's namespace.

// The order of the groups is that of the client's methods in rustdoc.
pub(crate) mod borrowed;
pub(crate) mod get;
pub(crate) mod put;

pub(crate) mod delete;
pub(crate) mod range;
pub(crate) mod scan;

pub(crate) mod compact;
