//! Leases: how long each one may still live. Which leases exist is part of the replicated state.
//!
//! ```text
//! applier --LeaseChange--> Lessor <--renew-- LeaseKeepAlive
//!                            |
//!                   scan every 500 ms: expired leases --> revoke through the log --> LeaseChange
//!                                      time left of idle ones --> checkpoint through the log --> LeaseChange
//! ```
//!
//! Only the leader's deadlines count. The other members keep theirs in case they are elected.
//!
//! Renewals are not in the log, so a new leader must assume that every lease was just renewed. To keep frequent elections
//! from extending an abandoned lease for ever, a leader whose predecessor did not outlast a lease logs a *checkpoint* of
//! it. No renewal is acknowledged until the checkpoint is cleared through the log. So all members know that the lease is
//! idle and count its time down, and the next leader continues from there.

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
