//! Starts a member. An empty data directory may mean a new cluster, a new member or a lost volume,
//! and a wrong guess creates a second cluster or a voter that has forgotten its votes. The *start
//! mode*, `--initial-cluster-state`, decides.
//!
//! | start mode | a member without data |
//! |---|---|
//! | `new` | *bootstraps*: it creates a cluster with the other initial members, unless one reports a conflict |
//! | `existing` | *joins* a cluster to which an operator has added it |
//! | `auto` | asks the others, and then joins, bootstraps or waits (`auto`) |
//!
//! An *incarnation* identifies the cluster's history, and changes with each bootstrap, restore
//! (`restored`) and forced recovery (`recovery`, `force_new_cluster`).
//!
//! # The path of a start
//!
//! 1. `keystead_bootstrap::identify` determines the cluster and member ids. Stored ids override the
//!    start mode.
//! 2. `open` opens the log and the store, and checks that they match.
//! 3. `core` starts openraft on the core thread, and then the member's `tasks`.
//! 4. The member compares incarnations in each handshake, before any Raft message
//!    (`peers/history_rules.rs`).
//!
//! # Invariants
//!
//! - In the mode `auto`, silence never counts as an empty member, and nothing is written before the
//!   decision.
//! - `--force-new-cluster` acts only once on a data directory.
//! - A member publishes its client URLs and serves only once its incarnation has an id. So a member
//!   that is known to have published and has no id has lost its data. The timeline cannot serve for
//!   this: a standby shares it with its source, and it changes within one log.
//! - A removal counts only within one incarnation.

pub(crate) mod auto;
pub(crate) mod core;
pub(crate) mod force_new_cluster;
pub(crate) mod open;
pub(crate) mod recovery;
pub(crate) mod restored;
mod tasks;
