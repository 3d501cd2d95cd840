//! Requests from a member to other members: membership changes, and calls that only the leader can
//! serve.

pub(crate) mod auto_promotion;
pub(crate) mod change_queue;
pub(crate) mod leader_request;
mod leader_search;
pub(crate) mod member_attributes;
pub(crate) mod member_changes;
pub(crate) mod renewals;
