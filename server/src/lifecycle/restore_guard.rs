//! Keeps a restore that runs before each start of a member, as in an init container, from creating
//! a second cluster.

use keystead_bootstrap::{PeerPorts, permit_restore};
use keystead_raft::RestorePermit;
use keystead_tls::Revocations;

use super::peer_tls;
use super::ports::listen;
use super::start_error::StartError;
use crate::config::Config;
use crate::net::SocketFiles;

/// Serves the member's peer ports, for which the other members wait. Keep it until the restore is
/// complete.
pub struct RestoreGuard {
    _permit: RestorePermit,
    _peer_files: SocketFiles,
}

impl RestoreGuard {
    /// Waits until every initial member reports that it has no cluster. Returns `None` if the
    /// member can join a cluster instead. `waiting` gets the reason for the wait, several times a
    /// second.
    ///
    /// # Errors
    /// The initial cluster, the peer certificates or the peer ports cannot be used.
    pub async fn acquire(
        config: &Config,
        waiting: &dyn Fn(&str),
    ) -> Result<Option<Self>, StartError> {
        let tls = peer_tls::load(config, &Revocations::default())
            .map_err(|error| StartError::Tls("members", error))?;
        let (listeners, _peer_files) =
            listen(config, &config.listen_peer, "listen-peer-urls")?.for_peers();
        let ports = PeerPorts {
            listeners: &listeners,
            tls: tls.as_ref(),
        };
        let permit = permit_restore(&config.bootstrap(), ports, waiting).await?;
        Ok(permit.map(|_permit| Self {
            _permit,
            _peer_files,
        }))
    }
}
