//! Where work runs that must not hold up a shard.

pub(crate) mod concurrency_limit;
pub(crate) mod low_priority;
pub(crate) mod readers;
pub(crate) mod task;
