//! The member as a whole: its start and stop, and what all its services share.

pub(crate) mod apply_observer;
pub(crate) mod header;
pub(crate) mod local_member;
mod memory;
pub(crate) mod open_files;
pub(crate) mod proposals;
pub(crate) mod running_member;
