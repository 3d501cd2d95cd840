//! Sessions: leases that are kept alive, and the keys that this process holds through them. The public handle is in
//! `lease/session.rs`.
//!
//! ```text
//!   Session ──┐                                   ┌─► KeepaliveStreams: one stream for many leases
//!   guards ───┼─► SessionHandle ─► orders ─► task of the session ──► jobs: acquisitions, releases
//!   jobs ─────┘    └─► LeaseValidity: the state   └─► revokes the lease at the end
//! ```
//!
//! All users of a session hold its `SessionHandle`. When the last reference is dropped, the task revokes the lease.
//! Dropping a guard or a session therefore never waits; it only sends the task an order.

pub(crate) mod clock;
pub(crate) mod lease_validity;
mod ledger;
pub(crate) mod names;
mod renewal;
mod renewal_link;
pub(crate) mod shared;
pub(crate) mod task;
