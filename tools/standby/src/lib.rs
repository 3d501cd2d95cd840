//! Keeps a standby in sync with its source. The binary runs a [`SourceReplicator`] alongside every member of a standby.
//!
//! ```text
//! every member  selection  chooses the source, if --standby-of lists several clusters
//!               monitor    polls the source's identity and position every second
//!               hand_over  compares the data, and stops the source's writes for a promotion; etcd's with a `fence`
//! the leader    follow     applies the source's feed, and loads a snapshot where the feed cannot continue
//!               leases     after a promotion, renews the leases that clients still renew at the old etcd
//! ```
//! The replicator stores nothing. Its position is part of the replicated state, so any leader continues there.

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
mod selection;
mod source;

pub use replicator::{Following, SourceReplicator};
