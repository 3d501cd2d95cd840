//! Keeps a standby in step with its source. The binary runs a [`SourceReplicator`] beside every member of a standby.
//!
//! ```text
//! every member  monitor    asks the source each second who it is and how far it has come
//!               hand_over  compares the data, and stops the source's writes for a promotion; etcd's with a `fence`
//! the leader    follow     applies the source's feed, and loads a snapshot where the feed cannot continue
//!               leases     after a promotion, renews the leases that clients still renew at the old etcd
//! ```
//! The replicator stores nothing. Its place is part of the replicated state, so any leader continues there.

mod compare;
mod fence;
mod follow;
mod hand_over;
mod leases;
mod member;
mod monitor;
mod problem;
mod progress;
mod replicator;
mod source;

pub use replicator::{Following, SourceReplicator};
