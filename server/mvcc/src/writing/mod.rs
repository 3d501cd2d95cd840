//! Changes of the store: the applier writes to memory, and the flusher to the disk.

pub(crate) mod checkpoint;
pub(crate) mod checkpoint_state;
pub(crate) mod compact;
mod count;
pub(crate) mod defrag;
pub(crate) mod flush;
pub(crate) mod writer;
