//! Whole stores: an export, and the stores that are built from rows of another.

pub(crate) mod export;
pub(crate) mod import;
pub(crate) mod new_store;
