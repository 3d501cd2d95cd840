//! What the waiters of one client share: the `deletions` that a queue's watch has reported, and the
//! `position` that follows from them. The waiters of a semaphore take `turns` at following its
//! queue.

pub(crate) mod deletions;
pub(crate) mod position;
pub(crate) mod shared;
pub(crate) mod turns;
