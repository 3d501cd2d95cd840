//! Where work runs that must not hold up a shard.

pub(crate) mod low_priority;
pub(crate) mod readers;
pub(crate) mod task;
pub(crate) mod turns;
