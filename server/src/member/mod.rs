//! The state and the rules that all services and background tasks of a member share.

pub(crate) mod auth;
pub(crate) mod availability;
pub(crate) mod cluster_role;
pub(crate) mod header;
pub(crate) mod local_member;
pub(crate) mod proposals;
mod quota;
pub(crate) mod serving;
pub(crate) mod space_requests;
pub(crate) mod stream_end;
