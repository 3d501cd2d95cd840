//! Starts and stops a member, and connects its parts to each other. Start at `running_member.rs`.

mod apply_observer;
mod assembly;
mod background;
mod data_owner;
mod draining;
mod identification;
mod memory;
mod open_files;
mod peer_port;
pub(crate) mod peer_tls;
mod ports;
mod replica;
pub(crate) mod restore_guard;
pub(crate) mod running_member;
mod shards;
#[cfg(feature = "simulation")]
pub(crate) mod simulation;
pub(crate) mod start_error;
mod tls;
mod token_upkeep;
