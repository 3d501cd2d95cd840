//! Renews and expires leases. Which leases exist is replicated state, but their deadlines are not:
//! the state reads no clock, and logging every renewal would cost a sync. So only the leader's
//! deadlines count, and a new leader must assume that every lease was just renewed.
//!
//! # Terms
//!
//! - The [`Lessor`] holds the deadlines. Followers keep theirs in case they are elected.
//! - The *grace period* is one election timeout, which a new leader adds to each TTL. For that long
//!   after its last contact with a quorum, the old leader may still confirm renewals.
//! - A *checkpoint* is a log record with a lease's remaining time. It proves that the lease has not
//!   been renewed since, so all members count it down while they have a leader (`leader_time`).
//!
//! # The path of a lease
//!
//! 1. Apply reports the grant to the lessor, which sets a deadline (`deadlines`).
//! 2. A keepalive reaches the leader, which moves the deadline in memory.
//! 3. Every 500 ms, `reaper` takes the expired leases, and `revocations` proposes to revoke them.
//! 4. Apply deletes their keys on every member, and the lessor forgets them.
//!
//! # Invariants
//!
//! - A leader change never shortens a lease. A renewal is acknowledged only after `checkpointer`
//!   has cleared the lease's checkpoint through the log.
//! - Elections cannot extend a lease without bound. After a short term, the next leader checkpoints
//!   idle leases, and later leaders continue from there.
//! - Revocations and checkpoints are valid only in the term that decided them, and are never
//!   forwarded to the next leader.
//! - Time without a quorum does not count. The leader steps down, so it can return only in a new
//!   term.
//! - Time during which the member was frozen does not count. `clock` skips the gaps between its
//!   ticks.

mod checkpointer;
mod checkpoints;
mod clock;
mod deadlines;
mod leader_monitor;
mod leader_time;
mod lessor;
mod metrics;
mod reaper;
mod revocations;

pub use checkpointer::{Checkpoint, checkpoint};
pub use checkpoints::Checkpoints;
pub use clock::{BootClock, Clock, RunningClock};
pub use leader_monitor::monitor_leader;
pub use lessor::{Lessor, Remaining, Renewal};
pub use metrics::LeaseMetrics;
pub use reaper::{Revoke, reap};
pub use revocations::Revocations;
