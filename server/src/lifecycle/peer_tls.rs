//! The certificates with which a member talks to the others, for a running member and for a
//! recovery.

use std::io;
use std::sync::Arc;

use keystead_raft::PeerTls;
use keystead_tls::{Acceptor, Connector, Handshakes, Revocations};

use crate::config::Config;

/// Reads the certificates, if there are any. One thread is enough for the few handshakes of
/// members.
pub(crate) fn load(config: &Config, revocations: &Revocations) -> io::Result<Option<PeerTls>> {
    let Some(settings) = config.peer_tls.clone() else {
        return Ok(None);
    };
    let connector = Connector::new(settings.clone())?;
    let acceptor = Acceptor::new(settings, &[])?;
    Ok(Some(PeerTls {
        connector: Arc::new(connector),
        handshakes: Arc::new(Handshakes::start(acceptor, "tls-peer", 1)?),
        revocations: revocations.clone(),
        local_ip: config.peer_local_ip,
    }))
}
