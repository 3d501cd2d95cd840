//! Replicates one cluster to another, and switches their roles without losing a write. Raft cannot
//! do this: a second site would slow down every write, and etcd cannot be a peer. The binary runs a
//! [`SourceReplicator`] alongside every member that has `--standby-of`.
//!
//! # Terms
//!
//! - A *standby* is an ordinary cluster, with its own members and log, that copies a *source*. Only
//!   a *primary* accepts writes, expires leases and compacts automatically.
//! - A *promotion* makes a standby the primary. A *switchover* is a planned one, which first
//!   *demotes* the source; etcd is stopped with an alarm instead, the *fence*. A *forced* promotion
//!   proceeds without the source.
//! - A *timeline* identifies a sequence of revisions. Each promotion begins one, with the
//!   promotion's id.
//! - A *held* standby has stopped replicating, because its source has lost data that it still has.
//!
//! # The path of a change
//!
//! 1. `selection` chooses the source among the listed clusters, and `monitor` polls it for the lag
//!    and for split brain.
//! 2. On the leader, `follow` reads a batch from the source's feed (`keystead_feed`).
//! 3. `server/src/standby` proposes the batch as one `Follow` record, which every member applies.
//! 4. Where the feed cannot continue, `follow` *loads* a snapshot instead
//!    (`server/state/src/load`).
//!
//! # The path of a switchover
//!
//! It is a two-phase commit between two logs. `server/state/src/standby/succession.rs` has the
//! rules, and `server/src/service/replication/promotion.rs` drives the standby through them.
//!
//! 1. The standby raises its Raft term above the source's, because clients compare terms under one
//!    cluster id.
//! 2. `compare` checks that both have the same data.
//! 3. `switchover` stops the source's writes, waits for the last changes, and gets the source's
//!    confirmation.
//! 4. The standby accepts writes. `leases` renews the leases that clients still keep alive at a
//!    fenced etcd.
//!
//! # Invariants
//!
//! - Unless a promotion is forced, at most one cluster accepts writes. Delayed requests cannot
//!   change that (`server/src/standby/ticket.rs`, `fence`).
//! - No change is applied twice. The replicator stores nothing: its cursor is replicated, so any
//!   leader resumes there.
//! - A standby keeps a consistent state, and never gives it up for a source that is known to have
//!   lost data.

mod compare;
mod fence;
mod follow;
mod leases;
mod member;
mod monitor;
mod problem;
mod progress;
mod replicator;
mod selection;
mod source;
mod switchover;

pub use replicator::{Following, SourceReplicator};
