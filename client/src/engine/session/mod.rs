//! Keeps leases alive, and decides when they are lost. The server cannot notify a disconnected
//! holder that its lease has expired, so the client must conclude that from its own clock, and
//! earlier than the server.
//!
//! # Terms
//!
//! - A *session* is a lease, the task that renews it, and the keys that this process holds through
//!   it. The public handle is in `lease/session.rs`.
//! - A *shared* session serves all locks, elections and registrations of one client that have the
//!   same TTL, or the `slots` of one namespace. It ends after about a minute without a user.
//! - A session is *active*, *suspect* after half a TTL without a confirmed renewal, or *lost*.
//! - An *order* is a message to the session's task, such as the release of a lock.
//!
//! # The path of a session
//!
//! 1. `shared` finds the session for a TTL, or grants a lease and starts its `task`. Each user
//!    holds a `SessionHandle`.
//! 2. `renewal` sends the keepalives of many leases on one stream. If a response is late,
//!    `renewal_link` repeats the request on the spare connection or a new one, and keeps the stream
//!    that responds first. `channel/policy/hedging.rs` decides when it is late.
//! 3. `lease_validity` derives the state from the last confirmed renewal, so guards check it
//!    without a request.
//! 4. When the last handle is dropped, the task revokes the lease.
//!
//! # Invariants
//!
//! - A running process learns of a lost lease before the lease can expire. The deadline counts from
//!   when the renewal was sent, minus a margin, on a `clock` that includes suspend. After a pause,
//!   only guarded writes are safe.
//! - Renewals run on the I/O thread (`background/`), so an application that blocks its runtime does
//!   not delay them.
//! - Dropping a guard or a session never waits; it only sends an order. `ledger` tracks what a
//!   shutdown must wait for.

pub(crate) mod clock;
pub(crate) mod lease_validity;
mod ledger;
pub(crate) mod names;
mod renewal;
mod renewal_link;
pub(crate) mod shared;
pub(crate) mod slots;
pub(crate) mod task;
