//! A Keystead member: its services, its network layer and the tasks around the replicated state.
//!
//! [`RunningMember`] starts and stops a member; the command line and the Python package embed it. Storage,
//! the replicated state, consensus, bootstrap and traces are crates of their own below this one.

// Known bugs, which only builds for tests contain: see tests/failpoints.
#[cfg(feature = "failpoints")]
#[macro_use]
extern crate keystead_failpoints;
#[cfg(not(feature = "failpoints"))]
macro_rules! failpoint {
    ($bug:ident) => {
        false
    };
}

mod apply_observer;
pub mod auth;
pub mod budget;
mod change_queue;
mod compactor;
pub mod config;
mod corruption;
pub mod error;
mod follower;
mod header;
mod http;
mod leader_request;
pub mod lease;
mod local_member;
mod low_priority;
mod member_attributes;
mod member_changes;
pub mod metrics;
pub mod net;
pub mod offline;
mod open_files;
mod proposals;
mod readers;
mod role;
mod rpc;
mod running_member;
mod service;
pub mod snapshot;
pub mod standby;
mod standing;
mod task;
#[cfg(test)]
mod testing;
mod turns;
pub mod watch;

pub use config::{Config, REPORTED_VERSION};
pub use keystead_bootstrap::{BootstrapError, DiscoveryError, RegistryError, SelfSigned};
/// Makes any panic end the process. See [`keystead_storage::halt::abort_on_panic`].
pub use keystead_storage::halt::abort_on_panic;
/// Certificates and the rules for them.
pub use keystead_tls as tls;
pub use member_attributes::OtherMembersData;
pub use running_member::{Removal, RunningMember, StartError};
