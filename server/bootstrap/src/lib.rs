//! Determines the cluster of a member with a new data directory: its initial members and their ids,
//! or the running cluster that it joins. The server calls it at a start and when it restores a snapshot.
//!
//! Once the data directory is initialised it stores the cluster, and the flags about the initial
//! cluster are ignored, as in etcd.

mod config;
mod discovery;
mod identify;
mod identity;
pub mod peer_urls;
mod plan;

pub use config::{Config, Discovery, Registry, RegistryEndpoint, SrvRecords};
pub use discovery::{DiscoveryError, RegistryError};
pub use identify::identify;
pub use identity::added_member_id;
pub use plan::{Bootstrap, BootstrapError, plan};
