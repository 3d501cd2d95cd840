//! Creates and opens a cluster directory, and creates the directories of members and users in it.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_client::profile;
use keystead_tls::{CaKind, CaName, Revocation};

use crate::ca::{CertificateAuthority, Subject, Usage, random_id};
use crate::configuration::{self, CONFIGURATION, Configuration, InitialCluster, SETTINGS, SITE};
use crate::error::{Error, Result};
use crate::files::{self, Contents};
use crate::first_keys::{self, FirstKeys};
use crate::host::{ADMIN, AUTHORITY, Host, REMOVED};

pub(crate) const CLIENT_CA: &str = profile::AUTHORITY;
pub(crate) const PEER_CA: &str = "peer-ca.crt";
pub(crate) const SERVER_CERTIFICATE: &str = "server.crt";
pub(crate) const PEER_CERTIFICATE: &str = "peer.crt";
/// The certificate with which a member calls the other sites.
pub(crate) const REPLICATION_CERTIFICATE: &str = "replication.crt";
pub(crate) const CLIENT_CA_KEY: &str = "ca.key";
pub(crate) const PEER_CA_KEY: &str = "peer-ca.key";
/// The user and the role that may do everything.
pub(crate) const ROOT: &str = "root";

/// A cluster directory created by `keystead init`, with its certificate authorities (CAs).
pub struct ClusterDir {
    pub(crate) path: PathBuf,
    /// Signs the certificates of the client ports and of users.
    pub(crate) clients: CertificateAuthority,
    /// Signs those of the peer ports, which check no permissions.
    pub(crate) peers: CertificateAuthority,
}

/// A member whose directory is ready to be copied to its host.
#[derive(Debug)]
pub struct NewMember {
    /// Its name.
    pub name: String,
    /// Where it is to run.
    pub host: Host,
    /// The member's directory.
    pub dir: PathBuf,
    /// The name of the administrator's profile for its cluster.
    pub site: String,
}

impl ClusterDir {
    /// Creates the directory of a new cluster with a member on each host. `path` must be missing or
    /// empty.
    ///
    /// # Errors
    /// After [`Error::File`] the directory may be partially written. After any other error nothing
    /// was written.
    pub fn create(path: &Path, hosts: &[Host], validity: Duration) -> Result<Vec<NewMember>> {
        let members = initial_members(path, hosts, ADMIN, 1)?;
        if path.exists() && !files::entries(path)?.is_empty() {
            return Err(Error::Exists(path.to_owned()));
        }
        // The id keeps clusters on the same hosts apart, and their authorities in messages.
        let id = random_id()?;
        let authority = |kind| {
            let cluster = id.clone();
            CertificateAuthority::new(CaName { kind, cluster }.common_name())
        };
        let generation = Revocation::next_generation([]);
        let dir = ClusterDir {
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
        let mut authority = dir.authorities();
        let holders = members.iter().map(|it| it.name.as_str()).chain([ROOT]);
        authority.push(first_keys::initial(holders, generation));
        let mut dirs = vec![
            (path.join(AUTHORITY), authority),
            (
                ClusterDir::admin(path),
                dir.profile(Subject::new(ROOT, generation), &endpoints, validity)?,
            ),
        ];
        for member in &members {
            dirs.push((
                member.dir.clone(),
                dir.member(member, generation, &cluster, None, validity)?,
            ));
        }
        let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
        created.map_err(Error::at(path))?;
        for (path, contents) in &dirs {
            files::create_private_dir(path, contents)?;
        }
        Ok(members)
    }

    /// Loads the CAs of an existing cluster directory.
    ///
    /// # Errors
    /// [`Error::NoCluster`], or [`Error::File`] for a CA that is unreadable or damaged.
    pub fn open(path: &Path) -> Result<ClusterDir> {
        let file = |name| path.join(AUTHORITY).join(name);
        if !file(CLIENT_CA_KEY).try_exists().unwrap_or(true) {
            return Err(Error::NoCluster(path.to_owned()));
        }
        Ok(ClusterDir {
            path: path.to_owned(),
            clients: CertificateAuthority::read(&file(CLIENT_CA), &file(CLIENT_CA_KEY))?,
            peers: CertificateAuthority::read(&file(PEER_CA), &file(PEER_CA_KEY))?,
        })
    }

    /// The administrator's profile in the cluster directory `path`.
    pub fn admin(path: &Path) -> PathBuf {
        path.join(ADMIN)
    }

    pub(crate) fn authority(&self, kind: CaKind) -> &CertificateAuthority {
        match kind {
            CaKind::Clients => &self.clients,
            CaKind::Members => &self.peers,
        }
    }

    pub(crate) fn first_keys(&self) -> FirstKeys {
        FirstKeys::of(&self.path)
    }

    /// The directories in this one that contain `file`.
    pub(crate) fn dirs_with(&self, file: &str) -> Result<Vec<PathBuf>> {
        let mut dirs = Vec::new();
        for dir in files::entries(&self.path)? {
            if files::exists(&dir.join(file))? {
                dirs.push(dir);
            }
        }
        Ok(dirs)
    }

    /// The directories of all members, with their configurations.
    pub(crate) fn members(&self) -> Result<Vec<(PathBuf, Configuration)>> {
        let dirs = self.dirs_with(CONFIGURATION)?.into_iter();
        dirs.map(|it| Ok((it.clone(), Configuration::read(&it)?)))
            .collect()
    }

    /// The number of the next member of a site. It follows those of all directories, and of the
    /// `listed` names.
    pub(crate) fn next_number(&self, site: &str, listed: &[String]) -> Result<u64> {
        let dirs = files::entries(&self.path)?;
        let names = dirs
            .iter()
            .map(|it| name_of(it))
            .chain(listed.iter().cloned());
        let number = |name: String| name.strip_prefix(&prefix(site))?.parse::<u32>().ok();
        Ok(u64::from(names.filter_map(number).max().unwrap_or(0)) + 1)
    }

    /// Moves a directory to where renewals do not find it. It is not deleted, because it may hold
    /// data.
    pub(crate) fn put_away(&self, dir: &Path) -> Result<()> {
        let removed = self.path.join(REMOVED);
        fs::create_dir_all(&removed).map_err(Error::at(&removed))?;
        let mut place = removed.join(name_of(dir));
        while place.exists() {
            place.as_mut_os_string().push("+");
        }
        fs::rename(dir, place).map_err(Error::at(dir))
    }

    /// A new profile trusts the same CAs as the administrator's.
    pub(crate) fn profile(
        &self,
        user: Subject<'_>,
        endpoints: &[String],
        validity: Duration,
    ) -> Result<Contents> {
        let issued = self
            .clients
            .issue(user, Vec::new(), Usage::User, validity)?;
        let trusted = ClusterDir::admin(&self.path).join(CLIENT_CA);
        Ok(vec![
            (profile::ENDPOINTS, endpoints_file(endpoints)),
            (CLIENT_CA, self.clients.bundle_keeping(&trusted)?),
            (profile::CERTIFICATE, issued.certificate),
            (profile::KEY, issued.key),
        ])
    }

    /// A new member trusts the same CAs as the member in the directory `model`.
    pub(crate) fn member(
        &self,
        member: &NewMember,
        generation: u64,
        cluster: &InitialCluster,
        model: Option<&Path>,
        validity: Duration,
    ) -> Result<Contents> {
        let NewMember { name, host, .. } = member;
        let subject = Subject::new(name, generation);
        let server = self
            .clients
            .issue(subject, host.with_loopback(), Usage::Server, validity)?;
        let peer = self
            .peers
            .issue(subject, host.peer_names(), Usage::Peer, validity)?;
        let bundle = |authority: &CertificateAuthority, file: &str| match model {
            Some(model) => authority.bundle_keeping(&model.join(file)),
            None => Ok(authority.bundle()),
        };
        let mut contents = vec![
            (CONFIGURATION, configuration::text(name, host, cluster)),
            (CLIENT_CA, bundle(&self.clients, CLIENT_CA)?),
            (SERVER_CERTIFICATE, server.certificate),
            ("server.key", server.key),
            (PEER_CA, bundle(&self.peers, PEER_CA)?),
            (PEER_CERTIFICATE, peer.certificate),
            ("peer.key", peer.key),
        ];
        if member.site != ADMIN {
            contents.push((SITE, format!("{}\n", member.site)));
        }
        Ok(contents)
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

/// The name of the member or profile in a directory.
pub(crate) fn name_of(dir: &Path) -> String {
    let name = dir.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// What precedes the number in the default name of a member of a site.
pub(crate) fn prefix(site: &str) -> String {
    match site {
        ADMIN => "m".to_owned(),
        site => format!("{site}-"),
    }
}

/// Names the members of a new cluster from the number `first` on, and checks that they can run
/// together.
pub(crate) fn initial_members(
    path: &Path,
    hosts: &[Host],
    site: &str,
    first: u64,
) -> Result<Vec<NewMember>> {
    let mut members: Vec<NewMember> = Vec::new();
    for (number, host) in (first..).zip(hosts) {
        let name = host.member.clone();
        let name = name.unwrap_or_else(|| format!("{}{number}", prefix(site)));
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
            dir: path.join(&name),
            host: host.clone(),
            site: site.to_owned(),
            name,
        });
    }
    Ok(members)
}
