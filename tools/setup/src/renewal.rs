//! Lists and renews certificates. A renewal keeps every key, so only public files change and must be copied, and old
//! and new files work together in any mixture.

use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_client::profile;
use keystead_tls::Validity;

use crate::authority::Usage;
use crate::cluster_folder::{
    CLIENT_CA, ClusterFolder, PEER_CA, PEER_CERTIFICATE, SERVER_CERTIFICATE,
};
use crate::error::{Error, Result};
use crate::files;
use crate::host::AUTHORITY;

/// Returns the certificates of a cluster's folder, a member's folder or a profile.
///
/// # Errors
/// There is none, or a file is unreadable or damaged.
pub fn certificates(folder: &Path) -> Result<Vec<Validity>> {
    let mut entries = files::entries(folder)?;
    if folder.join(AUTHORITY).is_dir() {
        let inner = entries
            .iter()
            .filter(|it| it.is_dir())
            .map(|it| files::entries(it));
        entries = inner.collect::<Result<Vec<_>>>()?.concat();
    }
    entries.retain(|file| file.extension().is_some_and(|it| it == "crt"));
    let mut all = Vec::new();
    for file in entries {
        all.extend(Validity::read(&file).map_err(Error::Certificates)?);
    }
    match all.is_empty() {
        true => Err(Error::NoCertificates(folder.to_owned())),
        false => Ok(all),
    }
}

impl ClusterFolder {
    /// Renews both authorities, and the certificates in the folders with these names, or in all. Without `validity`, each
    /// is valid for as long as it was. Returns the folders whose `.crt` files must be copied.
    ///
    /// # Errors
    /// All certificates are signed before the first is written. After an error in writing, some are new.
    pub fn renew(self, names: &[String], validity: Option<Duration>) -> Result<Vec<PathBuf>> {
        let authority = self.path.join(AUTHORITY);
        let mut folders = match names {
            [] => self.folders_with(CLIENT_CA)?,
            names => names.iter().map(|name| self.path.join(name)).collect(),
        };
        folders.retain(|folder| *folder != authority);
        let (clients, peers) = (self.clients.renewed()?, self.peers.renewed()?);
        let mut renewed = vec![
            (authority.join(CLIENT_CA), clients.certificate.clone()),
            (authority.join(PEER_CA), peers.certificate.clone()),
        ];
        for folder in &folders {
            let kinds = [
                (profile::CERTIFICATE, Usage::User, CLIENT_CA, &clients),
                (SERVER_CERTIFICATE, Usage::Server, CLIENT_CA, &clients),
                (PEER_CERTIFICATE, Usage::Peer, PEER_CA, &peers),
            ];
            let present = Vec::from_iter(kinds.into_iter().filter(|it| folder.join(it.0).exists()));
            if present.is_empty() {
                return Err(Error::NoCertificates(folder.clone()));
            }
            for (name, usage, issuer_name, issuer) in present {
                let file = folder.join(name);
                let certificate = issuer.reissue(&file, usage, validity)?;
                renewed.push((file, certificate));
                renewed.push((folder.join(issuer_name), issuer.certificate.clone()));
            }
        }
        for (file, certificate) in &renewed {
            files::replace(file, certificate)?;
        }
        Ok(folders)
    }
}
