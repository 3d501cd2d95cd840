//! A member's start: opening its data, and running all its parts on the core thread.

pub(crate) mod auto;
pub(crate) mod core;
pub(crate) mod force_new_cluster;
pub(crate) mod open;
pub(crate) mod recovery;
pub(crate) mod restored;
