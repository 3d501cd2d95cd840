//! Leases: how long each one may still live. Which leases exist is part of the replicated state.
//!
//! ```text
//! applier --LeaseChange--> Lessor <--renew-- LeaseKeepAlive
//!                            |
//!                   scan every 500 ms: expired leases --> revoke through the log --> LeaseChange
//!                                      time left of long ones --> checkpoint through the log --> LeaseChange
//! ```
//!
//! Only the leader's deadlines count. The other members keep theirs in case they are elected.

mod checkpointer;
mod checkpoints;
mod clock;
mod deadlines;
mod lessor;
mod metrics;
mod reaper;
mod renewals;
mod revocations;

pub use crate::cluster::leader_request::answer_about_leases as answer;
pub use checkpointer::{Checkpoint, checkpoint};
pub use checkpoints::Checkpoints;
pub use clock::{BootClock, Clock, RunningClock};
pub use lessor::{Lessor, Remaining, Renewal};
pub use metrics::LeaseMetrics;
pub use reaper::{Revoke, reap};
pub use renewals::Renewals;
pub use revocations::Revocations;
