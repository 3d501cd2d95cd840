//! The certificates and CA certificates that the member uses, and the warning before one of them
//! expires.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use keystead_raft::PeerTls;
use keystead_tls::{Acceptor, Connector, Expiry, Handshakes, ReloadStatus, Validity};
use tokio::task::spawn_blocking;

use crate::client_certificates::ClientCertificates;

/// How often the member looks for certificates that must be renewed.
const CHECK: Duration = Duration::from_secs(60);
/// How often it repeats the same warnings.
const REMINDER: Duration = Duration::from_secs(24 * 60 * 60);

/// The parts of a member that hold certificates.
#[derive(Clone)]
pub(crate) struct Certificates {
    acceptors: Vec<Arc<Acceptor>>,
    connector: Option<Arc<Connector>>,
    replicator_files: Vec<PathBuf>,
    pub(crate) of_clients: ClientCertificates,
}

impl Certificates {
    pub(crate) fn new(
        clients: Option<&Handshakes>,
        peers: Option<&PeerTls>,
        replicator_files: &[PathBuf],
    ) -> Self {
        let ports = clients.into_iter().chain(peers.map(|it| &*it.handshakes));
        Self {
            acceptors: ports.map(Handshakes::acceptor).collect(),
            connector: peers.map(|it| it.connector.clone()),
            replicator_files: replicator_files.to_vec(),
            of_clients: ClientCertificates::default(),
        }
    }

    /// The certificates of the next handshakes. If a file has several of one subject, as while an
    /// authority is replaced, the one that ends last stands for them.
    pub(crate) fn in_use(&self) -> Vec<Validity> {
        let accepting = self.acceptors.iter().flat_map(|it| it.certificates());
        let dialling = self.connector.iter().flat_map(|it| it.certificates());
        // The replicator reports a file that it cannot read.
        let files = self.replicator_files.iter();
        let following = files.flat_map(|file| Validity::read(file).unwrap_or_default());
        let mut all = Vec::from_iter(accepting.chain(dialling).chain(following));
        all.sort_by(|one, other| other.cmp(one));
        all.dedup_by(|one, other| one.file == other.file && one.subject == other.subject);
        all.reverse();
        all
    }

    /// The status of each file of the client and peer ports. A file that one of its users cannot
    /// load counts as failed.
    pub(crate) fn reloads(&self) -> Vec<ReloadStatus> {
        let accepting = self.acceptors.iter().flat_map(|it| it.reloads());
        let dialling = self.connector.iter().flat_map(|it| it.reloads());
        let mut all = Vec::from_iter(accepting.chain(dialling));
        all.sort_by_key(|it| (it.file.clone(), !it.has_failed));
        all.dedup_by(|one, other| one.file == other.file);
        all
    }

    /// Warns of the certificates that must be renewed: whenever these change, and once a day.
    pub(crate) async fn warn_in_time(self) {
        let (mut warned, mut warned_at) = (Vec::new(), Instant::now());
        loop {
            // Leases expire on this thread, so it must not wait for a disk.
            let certificates = self.clone();
            let due = spawn_blocking(move || certificates.due(SystemTime::now()));
            let due = due.await.unwrap_or_default();
            if due != warned || warned_at.elapsed() >= REMINDER {
                due.iter().for_each(|(it, expiry)| warn(it, *expiry));
                (warned, warned_at) = (due, Instant::now());
            }
            tokio::time::sleep(CHECK).await;
        }
    }

    fn due(&self, now: SystemTime) -> Vec<(Validity, Expiry)> {
        let judged = self.in_use().into_iter().map(|it| {
            let expiry = it.expiry(now);
            (it, expiry)
        });
        judged.filter(|it| it.1 != Expiry::Distant).collect()
    }
}

fn warn(certificate: &Validity, expiry: Expiry) {
    let end = UNIX_EPOCH + Duration::from_secs(certificate.end_secs.try_into().unwrap_or(0));
    let state = match expiry {
        Expiry::Past => "has expired",
        _ => "expires soon",
    };
    tracing::warn!(
        file = %certificate.file.display(),
        subject = certificate.subject,
        expires = %humantime::format_rfc3339_seconds(end),
        "a certificate {state}; replace its file, which needs no restart. After `keystead init`, use `keystead cert renew`"
    );
}
