//! Who leads: following the elections, and what a leader does to keep, give up or move its role.

pub(crate) mod election_backoff;
pub(crate) mod failover;
pub(crate) mod handover;
pub(crate) mod incarnation;
pub(crate) mod leadership;
pub(crate) mod step_down;
pub(crate) mod transfer;
