//! Decides how healthy each member is, and which one should lead. No I/O and no clock.
//!
//! ```text
//! observe               decide                          act
//! disks, faults,   ──►  assessment ──► Health      ──►  readiness, streams, alarms, reports
//! backlog                   ▲ ▼
//! the peers' pongs ──►     table   ──► ranking     ──►  transfers, failover, membership changes
//! ```
//!
//! `monitoring` runs the sensors and publishes the result. A new kind of fault needs a sensor and a
//! [`Condition`](condition::Condition), whose row decides about leadership, readiness and clients.

pub(crate) mod assessment;
pub(crate) mod backlog;
pub(crate) mod backoff;
pub(crate) mod condition;
pub(crate) mod faults;
pub(crate) mod ranking;
pub(crate) mod table;
#[cfg(test)]
mod tests;
