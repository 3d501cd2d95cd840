//! Creates and opens a cluster directory, and creates the directories of members and users in it.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_client::profile;
use keystead_tls::{CaKind, CaName, Revocation};

use crate::authority::{Authority, Subject, Usage, random_id};
use crate::configuration::{self, CONFIGURATION, InitialCluster, SETTINGS};
use crate::error::{Error, Result};
use crate::files::{self, Contents};
use crate::host::{ADMIN, AUTHORITY, Host};

pub(crate) const CLIENT_CA: &str = profile::AUTHORITY;
pub(crate) const PEER_CA: &str = "peer-ca.crt";
pub(crate) const SERVER_CERTIFICATE: &str = "server.crt";
pub(crate) const PEER_CERTIFICATE: &str = "peer.crt";
pub(crate) const CLIENT_CA_KEY: &str = "ca.key";
pub(crate) const PEER_CA_KEY: &str = "peer-ca.key";
/// The user and the role that may do everything.
pub(crate) const ROOT: &str = "root";

/// A cluster directory created by `keystead init`, with its certificate authorities (CAs).
pub struct ClusterFolder {
    pub(crate) path: PathBuf,
    /// Signs the certificates of the client ports and of users.
    pub(crate) clients: Authority,
    /// Signs those of the peer ports, which check no permissions.
    pub(crate) peers: Authority,
}

/// A member whose directory is ready to be copied to its host.
#[derive(Debug)]
pub struct NewMember {
    /// Its name.
    pub name: String,
    /// Where it is to run.
    pub host: Host,
    /// The member's directory.
    pub folder: PathBuf,
}

impl ClusterFolder {
    /// Creates the directory of a new cluster with a member on each host. `path` must be missing or empty.
    ///
    /// # Errors
    /// After [`Error::File`] the directory may be partially written. After any other error nothing was written.
    pub fn create(path: &Path, hosts: &[Host], validity: Duration) -> Result<Vec<NewMember>> {
        let members = founders(path, hosts)?;
        if path.exists() && !files::entries(path)?.is_empty() {
            return Err(Error::Exists(path.to_owned()));
        }
        // The id keeps clusters on the same hosts apart, and their authorities in messages.
        let id = random_id()?;
        let authority = |kind| {
            let cluster = id.clone();
            Authority::new(CaName { kind, cluster }.common_name())
        };
        let generation = Revocation::next_generation([]);
        let folder = ClusterFolder {
            path: path.to_owned(),
            clients: authority(CaKind::Clients)?,
            peers: authority(CaKind::Members)?,
        };
        let urls = members
            .iter()
            .map(|it| (it.name.clone(), it.host.peer_url()));
        let cluster = InitialCluster {
            members: urls.collect(),
            is_running: false,
            settings: format!("{SETTINGS}initial-cluster-token: keystead-{id}\n"),
        };
        let endpoints = Vec::from_iter(hosts.iter().map(Host::client_url));
        let mut folders = vec![
            (path.join(AUTHORITY), folder.authorities()),
            (
                ClusterFolder::admin(path),
                folder.profile(Subject::new(ROOT, generation), &endpoints, validity)?,
            ),
        ];
        for member in &members {
            folders.push((
                member.folder.clone(),
                folder.member(member, generation, &cluster, validity)?,
            ));
        }
        let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
        created.map_err(Error::at(path))?;
        for (path, contents) in &folders {
            files::create_folder(path, contents)?;
        }
        Ok(members)
    }

    /// Loads the CAs of an existing cluster directory.
    ///
    /// # Errors
    /// [`Error::NoCluster`], or [`Error::File`] for a CA that is unreadable or damaged.
    pub fn open(path: &Path) -> Result<ClusterFolder> {
        let file = |name| path.join(AUTHORITY).join(name);
        if !file(CLIENT_CA_KEY).try_exists().unwrap_or(true) {
            return Err(Error::NoCluster(path.to_owned()));
        }
        Ok(ClusterFolder {
            path: path.to_owned(),
            clients: Authority::read(&file(CLIENT_CA), &file(CLIENT_CA_KEY))?,
            peers: Authority::read(&file(PEER_CA), &file(PEER_CA_KEY))?,
        })
    }

    /// The administrator's profile in the cluster directory `path`.
    pub fn admin(path: &Path) -> PathBuf {
        path.join(ADMIN)
    }

    pub(crate) fn authority(&self, kind: CaKind) -> &Authority {
        match kind {
            CaKind::Clients => &self.clients,
            CaKind::Members => &self.peers,
        }
    }

    /// The folders in this one that contain `file`.
    pub(crate) fn folders_with(&self, file: &str) -> Result<Vec<PathBuf>> {
        let mut folders = files::entries(&self.path)?;
        folders.retain(|folder| folder.join(file).exists());
        Ok(folders)
    }

    pub(crate) fn profile(
        &self,
        user: Subject<'_>,
        endpoints: &[String],
        validity: Duration,
    ) -> Result<Contents> {
        let issued = self
            .clients
            .issue(user, Vec::new(), Usage::User, validity)?;
        Ok(vec![
            (profile::ENDPOINTS, endpoints_file(endpoints)),
            (CLIENT_CA, self.clients.bundle()),
            (profile::CERTIFICATE, issued.certificate),
            (profile::KEY, issued.key),
        ])
    }

    pub(crate) fn member(
        &self,
        member: &NewMember,
        generation: u64,
        cluster: &InitialCluster,
        validity: Duration,
    ) -> Result<Contents> {
        let NewMember { name, host, .. } = member;
        let subject = Subject::new(name, generation);
        // A peer port checks the address that a member connects from, which on loopback is not the one it listens on.
        let peer_hosts = match host.is_loopback() {
            true => host.with_loopback(),
            false => vec![host.address.clone()],
        };
        let server = self
            .clients
            .issue(subject, host.with_loopback(), Usage::Server, validity)?;
        let peer = self
            .peers
            .issue(subject, peer_hosts, Usage::Peer, validity)?;
        Ok(vec![
            (CONFIGURATION, configuration::text(name, host, cluster)),
            (CLIENT_CA, self.clients.bundle()),
            (SERVER_CERTIFICATE, server.certificate),
            ("server.key", server.key),
            (PEER_CA, self.peers.bundle()),
            (PEER_CERTIFICATE, peer.certificate),
            ("peer.key", peer.key),
        ])
    }

    fn authorities(&self) -> Contents {
        vec![
            (CLIENT_CA, self.clients.bundle()),
            (CLIENT_CA_KEY, self.clients.key_pem()),
            (PEER_CA, self.peers.bundle()),
            (PEER_CA_KEY, self.peers.key_pem()),
        ]
    }
}

pub(crate) fn endpoints_file(endpoints: &[String]) -> String {
    endpoints.iter().map(|url| format!("{url}\n")).collect()
}

/// Names the members of a new cluster, and checks that they can run together.
fn founders(path: &Path, hosts: &[Host]) -> Result<Vec<NewMember>> {
    let mut members: Vec<NewMember> = Vec::new();
    for (number, host) in (1..).zip(hosts) {
        let name = host.member.clone().unwrap_or_else(|| format!("m{number}"));
        if members.iter().any(|other| other.name == name) {
            return Err(Error::SameName(name));
        }
        if members
            .iter()
            .any(|other| other.host.shares_a_port_with(host))
        {
            return Err(Error::SamePort(host.bracketed()));
        }
        if host.is_loopback() && !hosts.iter().all(Host::is_loopback) {
            return Err(Error::Loopback(host.bracketed()));
        }
        members.push(NewMember {
            folder: path.join(&name),
            host: host.clone(),
            name,
        });
    }
    Ok(members)
}
