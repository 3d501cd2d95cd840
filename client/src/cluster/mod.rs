//! The members of the cluster. All operations are in one file, because their responses have the
//! same shape.

pub(crate) mod members;
