//! What a waiting lock knows of its queue: the `deletions` that a watch has reported, and the `position` that follows
//! from them. The locks of a client share this state, as its consumers share the `idle` work queues.

pub(crate) mod deletions;
pub(crate) mod idle;
pub(crate) mod position;
