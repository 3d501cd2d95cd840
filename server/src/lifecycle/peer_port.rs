//! Warns when users can bypass authentication: the peer port checks no permissions.

use std::sync::Once;

use crate::config::{Config, Encryption};

/// Whether the peer port admits the member's clients.
pub(crate) struct PeerPort {
    admits_clients: bool,
    warned: Once,
}

impl PeerPort {
    pub(crate) fn of(config: &Config) -> Self {
        let is_encrypted = config
            .listen_peer
            .iter()
            .all(|listen| listen.encryption == Encryption::On);
        let admits_clients = match (
            config.peer_tls.as_ref().filter(|_| is_encrypted),
            &config.client_tls,
        ) {
            (None, _) => true,
            // A file that cannot be read admits no certificate.
            (Some(peers), Some(clients)) => peers.admits_clients_of(clients).unwrap_or(false),
            (Some(peers), None) => !peers.verifies_clients(),
        };
        Self {
            admits_clients,
            warned: Once::new(),
        }
    }

    /// Notes that authentication is on. Warns at most once.
    pub(crate) fn authentication_is_on(&self) {
        if self.admits_clients {
            self.warned.call_once(|| {
                tracing::warn!(
                    "authentication is on, but the peer port accepts every client that the client port accepts, and \
                     checks no permissions: use https peer URLs with a --peer-trusted-ca-file of their own, or with \
                     --peer-cert-allowed-cn"
                );
            });
        }
    }
}
