//! What a request needs of space, memory and time, estimated or counted.

pub(crate) mod cost_estimate;
pub mod deletions;
pub mod dry_run;
pub mod quota;
pub(crate) mod stored_rows;
