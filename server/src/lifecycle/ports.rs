//! Binds a member's ports at a start. The shards and consensus accept their connections later.

use std::sync::Arc;

use keystead_raft::PeerListener;
use keystead_tls::Handshakes;

use super::start_error::StartError;
use crate::config::{Config, Listen, ListenAddress};
use crate::net::{Bound, Probes, SocketFiles, Traffic, bind};

/// The bound ports of a member.
pub(super) struct Ports {
    /// The ports for gRPC, HTTP and metrics, which the shards serve.
    pub(super) clients: Vec<(Bound, Traffic)>,
    /// The addresses of `--listen-client-urls`, with the actual ports in place of port 0.
    pub(super) client_addresses: Vec<ListenAddress>,
    pub(super) peers: Vec<PeerListener>,
    pub(super) peer_files: SocketFiles,
    /// Serves the health checks of the metrics ports while the shards do not.
    pub(super) probes: Probes,
}

impl Ports {
    pub(super) fn bind(config: &Config, tls: Option<Arc<Handshakes>>) -> Result<Self, StartError> {
        let grpc = listen(config, &config.listen_client, "listen-client-urls")?;
        let http = listen(
            config,
            &config.listen_client_http,
            "listen-client-http-urls",
        )?;
        let metrics = listen(config, &config.listen_metrics, "listen-metrics-urls")?;
        let (peers, peer_files) =
            listen(config, &config.listen_peer, "listen-peer-urls")?.for_peers();

        let traffic = match http.addresses() {
            [] => Traffic::All,
            _ => Traffic::Grpc,
        };
        Ok(Self {
            probes: Probes::new(&metrics, tls)?,
            client_addresses: grpc.addresses().to_vec(),
            clients: vec![
                (grpc, traffic),
                (http, Traffic::Http),
                (metrics, Traffic::Metrics),
            ],
            peers,
            peer_files,
        })
    }
}

pub(super) fn listen(
    config: &Config,
    addresses: &[Listen],
    flag: &'static str,
) -> Result<Bound, StartError> {
    bind(addresses, config.share_ports).map_err(|(address, error)| StartError::Listen {
        address,
        flag,
        error,
    })
}
