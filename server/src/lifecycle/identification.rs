//! Determines at a start which cluster a member belongs to: from its data directory, or else from
//! its configuration and its peers.

use keystead_bootstrap::{Bootstrap, PeerPorts, permanent_peer_urls};
use keystead_raft::PeerTls;
use keystead_storage::data_dir::has_set_aside;
use tokio::sync::watch;

use super::data_owner::{self, stored_identity};
use super::ports::Ports;
use super::start_error::StartError;
use crate::config::Config;

/// Blocks while a member without data waits for its peers or for discovery. Adds the peer URLs that
/// cannot change to `config`.
pub(super) fn identify(
    config: &mut Config,
    ports: &Ports,
    tls: Option<&PeerTls>,
    interrupted: &watch::Receiver<bool>,
) -> Result<Bootstrap, StartError> {
    // This may set the data of a removed member aside, so `has_set_aside` must follow it.
    let stored = stored_identity::<StartError>(config)?;
    if stored.is_some() && data_owner::was_removed(config)? {
        return Err(StartError::Removed);
    }
    let wanted = keystead_bootstrap::Config {
        was_removed: has_set_aside(&config.data_dir)?,
        ..config.bootstrap()
    };

    let listeners = &ports.peers;
    let peer_ports = PeerPorts { listeners, tls };
    let waiting = |reason: &str| ports.probes.report_wait(reason);
    let bootstrap =
        keystead_bootstrap::identify(&wanted, stored, peer_ports, interrupted, &waiting)?;
    config.consensus.permanent_peer_urls = permanent_peer_urls(&wanted)?;
    Ok(bootstrap)
}
