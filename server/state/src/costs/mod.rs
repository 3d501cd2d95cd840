//! What a request needs of space, memory and time, estimated or counted.

pub(crate) mod cost_estimate;
pub mod quota;
pub mod rehearsal;
pub(crate) mod stored_rows;
