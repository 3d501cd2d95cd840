//! Operations on keys and values, with one file for each. Each file converts plain structs to etcd's messages and back,
//! and applies the client's namespace.

pub(crate) mod compact;
pub(crate) mod delete;
pub(crate) mod get;
pub(crate) mod put;
pub(crate) mod range;
pub(crate) mod scan;
