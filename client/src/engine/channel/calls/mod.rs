//! Calls and streams on the balancer's connections: logins, retries, and the channel's own requests.

pub(super) mod attempts;
pub(super) mod auth;
mod evidence;
pub(super) mod login;
pub(super) mod pacer;
pub(super) mod proxy_check;
pub(super) mod status_check;
pub(super) mod stream;
pub(super) mod sync;
