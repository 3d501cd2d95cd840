//! Calls and streams on the balancer's connections: logins, retries, and the channel's own requests.

pub(super) mod attempts;
pub(super) mod auth;
pub(super) mod login;
pub(super) mod rebalance;
pub(super) mod status_check;
pub(super) mod stream;
pub(super) mod sync;
