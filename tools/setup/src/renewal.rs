//! Renews certificates. Unless new keys are requested, only public files change and must be copied,
//! and old and new files work together in any mixture.

use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_client::profile;
use keystead_tls::{CaKind, Holder};

use crate::ca::{Usage, holder};
use crate::cluster_dir::{
    CLIENT_CA, ClusterDir, PEER_CA, PEER_CERTIFICATE, REPLICATION_CERTIFICATE, SERVER_CERTIFICATE,
};
use crate::configuration::Configuration;
use crate::error::{Error, Result};
use crate::files;
use crate::host::{AUTHORITY, Host};

/// The certificates that a directory may have: the file, its usage, its issuer, and the file of the
/// issuer's bundle.
pub(crate) const ISSUED: [(&str, Usage, CaKind, &str); 4] = [
    (
        profile::CERTIFICATE,
        Usage::User,
        CaKind::Clients,
        CLIENT_CA,
    ),
    (
        SERVER_CERTIFICATE,
        Usage::Server,
        CaKind::Clients,
        CLIENT_CA,
    ),
    (PEER_CERTIFICATE, Usage::Peer, CaKind::Members, PEER_CA),
    (
        REPLICATION_CERTIFICATE,
        Usage::User,
        CaKind::Clients,
        CLIENT_CA,
    ),
];

/// What to renew, and how.
#[derive(Default)]
pub struct Renewal {
    /// The directory names of the members and profiles to renew. Empty means all.
    pub names: Vec<String>,
    /// Without it, each certificate is valid for as long as it was.
    pub validity: Option<Duration>,
    /// Whether the private keys are replaced too.
    pub new_keys: bool,
}

impl ClusterDir {
    /// Renews both CAs and the requested certificates. Returns the directories whose files must be
    /// copied.
    ///
    /// # Errors
    /// All certificates are signed before the first is written. After an error in writing, some are
    /// new: repeat the call.
    pub fn renew(mut self, renewal: &Renewal) -> Result<Vec<PathBuf>> {
        let dirs = match &renewal.names[..] {
            [] => self.require_all_holders().and_then(|()| self.holders())?,
            names => names.iter().map(|name| self.path.join(name)).collect(),
        };
        self.clients = self.clients.renewed()?;
        self.peers = self.peers.renewed()?;
        let authority = self.path.join(AUTHORITY);
        let mut renewed = vec![
            (authority.join(CLIENT_CA), self.clients.bundle()),
            (authority.join(PEER_CA), self.peers.bundle()),
        ];
        let dirs = Vec::from_iter(dirs.into_iter().filter(|it| *it != authority));
        for dir in &dirs {
            renewed.extend(self.renewed_files(dir, renewal)?);
        }
        for dir in dirs.iter().filter(|_| renewal.new_keys) {
            if let Some(old) = holder_in(dir)? {
                self.first_keys().record_replaced(&old)?;
            }
        }
        for (file, text) in &renewed {
            files::replace(file, text)?;
        }
        Ok(dirs)
    }

    /// The directories of members and profiles.
    pub(crate) fn holders(&self) -> Result<Vec<PathBuf>> {
        let mut dirs = self.dirs_with(CLIENT_CA)?;
        dirs.retain(|dir| !dir.ends_with(AUTHORITY));
        Ok(dirs)
    }

    pub(crate) fn renewed_files(
        &self,
        dir: &Path,
        renewal: &Renewal,
    ) -> Result<Vec<(PathBuf, String)>> {
        let mut renewed = Vec::new();
        for (name, usage, kind, bundle) in ISSUED {
            let (file, issuer) = (dir.join(name), self.authority(kind));
            if !files::exists(&file)? {
                continue;
            }
            let old = holder(&file)?;
            let next = || self.next_generation(&old.name, [old.generation]);
            let generation = renewal.new_keys.then(next).transpose()?;
            let hosts = advertised_hosts(dir, usage);
            let (certificate, key) =
                issuer.reissue(&file, usage, hosts, renewal.validity, generation)?;
            renewed.extend(key.map(|key| (file.with_extension("key"), key)));
            renewed.push((file, certificate));
            let bundle = dir.join(bundle);
            renewed.push((bundle.clone(), issuer.bundle_keeping(&bundle)?));
        }
        match renewed.is_empty() {
            true => Err(Error::NoCertificates(dir.to_owned())),
            false => Ok(renewed),
        }
    }
}

/// The member or user whose certificate is in `dir`.
pub(crate) fn holder_in(dir: &Path) -> Result<Option<Holder>> {
    for file in [PEER_CERTIFICATE, profile::CERTIFICATE].map(|it| dir.join(it)) {
        if files::exists(&file)? {
            return holder(&file).map(Some);
        }
    }
    Ok(None)
}

/// The hosts for which a certificate in `dir` must be valid, according to the member's
/// configuration.
fn advertised_hosts(dir: &Path, usage: Usage) -> Vec<String> {
    let (urls, names): (_, fn(&Host) -> Vec<String>) = match (usage, Configuration::read(dir)) {
        (Usage::Server, Ok(it)) => (it.client_url, Host::with_loopback),
        (Usage::Peer, Ok(it)) => (it.peer_url, Host::peer_names),
        // A missing or rewritten configuration must not prevent a renewal. The certificate keeps
        // its hosts.
        (Usage::User, _) | (_, Err(_)) => return Vec::new(),
    };
    // The other URLs are those of Unix sockets or without TLS.
    let hosts = urls.split(',').filter_map(|url| url.parse().ok());
    hosts.flat_map(|host| names(&host)).collect()
}
