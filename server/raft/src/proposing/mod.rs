//! The first step of a write: its record waits in the `queue`, by its `priority`, until the
//! `proposer` puts it into a log entry or forwards it to the leader.

pub(crate) mod block;
mod forwarding;
pub(crate) mod priority;
pub(crate) mod proposer;
pub(crate) mod queue;
