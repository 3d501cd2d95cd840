//! Loads the certificates of all ports at a start.

use std::sync::Arc;

use keystead_raft::PeerTls;
use keystead_tls::{Acceptor, Handshakes, Revocations};

use super::peer_tls;
use super::start_error::StartError;
use crate::certificates::Certificates;
use crate::config::{Config, Encryption};

/// The protocols that clients can choose over TLS, the preferred one first.
const CLIENT_PROTOCOLS: [&str; 2] = ["h2", "http/1.1"];

/// What a member needs for TLS with its clients and its peers.
pub(super) struct Tls {
    pub(super) clients: Option<Arc<Handshakes>>,
    pub(super) peers: Option<PeerTls>,
    pub(super) certificates: Certificates,
    /// Empty until the member's data is open.
    pub(super) revocations: Revocations,
}

impl Tls {
    /// Generates the self-signed certificates that are missing, and then reads all certificates.
    pub(super) fn load(config: &Config) -> Result<Self, StartError> {
        for certificate in &config.self_signed {
            let made = certificate.ensure();
            made.map_err(|error| StartError::Tls("the generated certificate", error))?;
        }

        let revocations = Revocations::default();
        let clients = client_handshakes(config, &revocations)?.map(Arc::new);
        let peers = peer_tls::load(config, &revocations)
            .map_err(|error| StartError::Tls("members", error))?;
        let certificates = Certificates::new(
            clients.as_deref(),
            peers.as_ref(),
            &config.replicator_certificates,
        );
        Ok(Self {
            clients,
            peers,
            certificates,
            revocations,
        })
    }
}

/// Reads the certificates for clients and starts the threads for TLS handshakes. As in etcd, the
/// certificates are not read if no port uses them.
fn client_handshakes(
    config: &Config,
    revocations: &Revocations,
) -> Result<Option<Handshakes>, StartError> {
    let ports = [
        &config.listen_client,
        &config.listen_client_http,
        &config.listen_metrics,
    ];
    let is_used = ports
        .into_iter()
        .flatten()
        .any(|listen| listen.encryption != Encryption::Off);
    let Some(settings) = config.client_tls.clone().filter(|_| is_used) else {
        return Ok(None);
    };
    let acceptor = Acceptor::new(settings, &CLIENT_PROTOCOLS);
    let acceptor = acceptor.map_err(|error| StartError::Tls("clients", error))?;
    Ok(Some(Handshakes::start(
        acceptor.rejecting(revocations.clone()),
        "tls-client",
        config.shard_count(),
    )?))
}
