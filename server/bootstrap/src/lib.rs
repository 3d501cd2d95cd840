//! What a member does at its first start: it determines the initial members and their ids, or the
//! running cluster that it joins, and creates self-signed certificates. The restore of a snapshot
//! uses it too.
//!
//! Once the data directory is initialised it stores the cluster, and the flags about the initial
//! cluster are ignored, as in etcd.

mod config;
mod discovery;
mod identify;
mod ids;
pub mod peer_urls;
mod plan;
mod self_signed;

pub use config::{
    ClusterState, Config, DEFAULT_PEER_URL, Discovery, Registry, RegistryEndpoint, SrvRecords,
};
pub use discovery::{DiscoveryError, RegistryError};
pub use identify::{PeerPorts, identify, permit_restore};
pub use ids::added_member_id;
pub use plan::{
    Bootstrap, BootstrapError, check_restored, other_listed_members, permanent_peer_urls, plan,
};
pub use self_signed::SelfSigned;
