//! What `keystead top` shows of a member: the load of its clients, the busiest keys, and what fills
//! the store.
//!
//! ```text
//!   a call's meter ─► connection ─► clients ─┐
//!          └─► request_key ─► paths ─────────┴► load ─────────┐
//!                                                             ├► service/top.rs
//!   the store ─► usage ─► measurements ───────────────────────┘
//! ```
//!
//! Each shard counts for itself, in tables of a fixed size. Nothing here changes the store or needs
//! a quorum.
//!
//! A response covers two periods of 5 s, so a single call yields rates. Space is measured on
//! demand, by a walk of the index in steps of 256 versions (`mvcc/src/reading/version_sizes.rs`)
//! that callers share. The command and the web UI aggregate across members.

mod clients;
mod connection;
mod levels;
mod load;
mod measurements;
mod paths;
mod request_key;
mod usage;

pub(crate) use connection::{ConnectionLoad, RenewedLeases};
pub(crate) use load::{Load, ShardLoad};
pub(crate) use measurements::{Measurements, range_of_prefix};
pub(crate) use request_key::RequestKey;
