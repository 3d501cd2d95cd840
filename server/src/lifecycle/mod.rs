//! Starts and stops a member, and connects its parts to each other. Start at `running_member.rs`.

mod apply_observer;
mod data_owner;
mod draining;
mod memory;
mod open_files;
mod peer_port;
pub(crate) mod peer_tls;
pub(crate) mod restore_guard;
pub(crate) mod running_member;
mod token_upkeep;
