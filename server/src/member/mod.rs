//! The member as a whole: its start and stop, and what all its services share.

pub(crate) mod apply_observer;
mod data_owner;
pub(crate) mod header;
mod lag;
pub(crate) mod local_member;
mod memory;
pub(crate) mod open_files;
pub(crate) mod peer_tls;
pub(crate) mod proposals;
pub(crate) mod running_member;
