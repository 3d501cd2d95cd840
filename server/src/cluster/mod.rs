//! What a member asks of the other members: changes of the membership, and calls that only the leader answers.

pub(crate) mod auto_promotion;
pub(crate) mod change_queue;
pub(crate) mod leader_request;
pub(crate) mod member_attributes;
pub(crate) mod member_changes;
