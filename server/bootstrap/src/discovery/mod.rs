//! Finds the initial members of a new cluster: in DNS (`srv.rs`, etcd's `--discovery-srv`) or in
//! the keys of another cluster (`registry.rs`, etcd's `--discovery-endpoints`). Called by
//! `plan.rs`, only while the data directory is new; afterwards the directory stores the members.

mod registry;
mod registry_client;
mod srv;

use std::collections::BTreeMap;

use tokio::runtime::Builder;
use tokio::sync::watch;

use crate::config::{Config, Discovery};
pub use registry::RegistryError;

/// Why discovery gave no initial cluster. The texts start with etcd's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiscoveryError {
    /// There are no usable records. The text has one line for each name that was looked up.
    #[error("error setting up initial cluster: {0}")]
    NotFound(String),
    /// No record resolves to this member.
    #[error("error setting up initial cluster: cannot find local etcd member {0:?} in SRV records")]
    NotNamed(String),
    /// The other cluster does not let this member join.
    #[error("failed to join discovery cluster ({0})")]
    Registry(#[from] RegistryError),
    /// The member was asked to stop.
    #[error("stopped before all members were found")]
    Interrupted,
}

/// Returns the sorted peer URLs of all initial members by name. Blocks until they are known or
/// `interrupted` becomes true.
///
/// # Errors
/// See [`DiscoveryError`].
pub(crate) fn find(
    config: &Config,
    discovery: &Discovery,
    interrupted: &watch::Receiver<bool>,
) -> Result<BTreeMap<String, Vec<String>>, DiscoveryError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| DiscoveryError::NotFound(error.to_string()))?;
    let finding = async {
        match discovery {
            Discovery::Srv(records) => srv::find(config, records).await,
            Discovery::Registry(registry) => Ok(registry::join(config, registry).await?),
        }
    };
    let mut interrupted = interrupted.clone();
    let found = runtime.block_on(async {
        tokio::select! {
            found = finding => found,
            // If the sender is gone, the start can no longer be interrupted.
            Ok(_) = interrupted.wait_for(|stop| *stop) => Err(DiscoveryError::Interrupted),
        }
    });
    // Do not wait for a name lookup that is still running.
    runtime.shutdown_background();
    found
}
