//! Revokes certificates: stores revocations in the cluster, and keeps a copy in the cluster
//! directory.
//!
//! A restore brings back the revocations that its snapshot had. The copy lets the administrator
//! send the later ones again.

use std::io;
use std::path::{Path, PathBuf};

use keystead_client::{Access, Client, KeyRange, Kind, Permission, profile};
use keystead_tls::{CaKind, Revocation, Revocations, replication_user};

use crate::ca::holder;
use crate::cluster_dir::{ClusterDir, REPLICATION_CERTIFICATE, ROOT};
use crate::error::{Error, Result, unless_it_exists};
use crate::files;
use crate::host::{ADMIN, AUTHORITY, REMOVED, checked_name};
use crate::renewal::{Renewal, holder_in};
use crate::sites::linked_members;

/// The copy, with one revocation on each line.
const RECORD: &str = "revocations";

/// Which certificates of a member or user to revoke.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Revoked {
    /// All that have been issued.
    All,
    /// All except those for the key in its directory.
    Superseded,
}

/// The revocations that a cluster has acknowledged.
pub struct Stored {
    /// All that were requested.
    pub revocations: Vec<Revocation>,
    /// The holders for whom nothing has changed, because the cluster had their revocation already.
    pub repeated: Vec<String>,
    /// The holders whose superseded keys were revoked, although none is known.
    pub without_known_key: Vec<String>,
}

impl Stored {
    /// Whether the member of a primary that `client` calls has applied all revocations.
    ///
    /// # Errors
    /// [`Error::Cluster`].
    pub async fn is_applied(&self, client: &Client) -> Result<bool> {
        let applied = stored(client).await?;
        let is_applied = |wanted| applied.iter().any(|it| it.includes(wanted));
        Ok(self.revocations.iter().all(is_applied))
    }
}

impl ClusterDir {
    /// Revokes certificates of the members and users with these names.
    ///
    /// # Errors
    /// All names are checked before the first is revoked. After [`Error::Cluster`], repeat the
    /// call.
    pub async fn revoke(
        &self,
        client: &Client,
        names: &[String],
        which: Revoked,
    ) -> Result<Stored> {
        let (mut revocations, mut without_known_key) = (Vec::new(), Vec::new());
        for name in names {
            revocations.push(self.revocation_of(client, name, which).await?);
            if which == Revoked::Superseded
                && let Some(current) = holder_in(&self.path.join(name))?
                && self.first_keys().had_earlier_key(&current)?.is_none()
            {
                without_known_key.push(name.clone());
            }
            let file = self.path.join(name).join(REPLICATION_CERTIFICATE);
            if files::exists(&file)? {
                let it = holder(&file)?;
                revocations.push(match which {
                    Revoked::Superseded => self.older_than(it.ca.kind, &it.name, it.generation),
                    Revoked::All => {
                        let generation = Some(it.generation);
                        self.of_all_certificates(client, it.ca.kind, &it.name, generation)
                            .await?
                    }
                });
            } else if which == Revoked::All
                && !files::exists(&self.path.join(name))?
                && linked_members(client).await?.contains(name)
            {
                let user = replication_user(name);
                let all = self.of_all_certificates(client, CaKind::Clients, &user, None);
                revocations.push(all.await?);
            }
        }
        let earlier = stored(client).await?;
        for revocation in &revocations {
            self.store(client, revocation).await?;
        }
        let is_repeated = |new: &&Revocation| earlier.iter().any(|it| it.includes(new));
        let repeated = revocations.iter().filter(is_repeated);
        Ok(Stored {
            repeated: repeated.map(|it| it.name.clone()).collect(),
            revocations,
            without_known_key,
        })
    }

    /// The profiles of the sites are also those of root. Gives new keys to those that the recorded
    /// revocations cover, and returns their directories.
    ///
    /// # Errors
    /// A file cannot be read or written. Repeat the call.
    pub fn reissue_site_profiles(&self) -> Result<Vec<PathBuf>> {
        let recorded = self.recorded()?.into_iter().filter(|it| it.name == ROOT);
        let valid_from = recorded.map(|it| it.valid_from).max().unwrap_or(0);
        let renewal = Renewal {
            new_keys: true,
            ..Renewal::default()
        };
        let mut reissued = Vec::new();
        for site in self.sites()?.iter().filter(|it| *it != ADMIN) {
            let dir = self.path.join(site);
            let certificate = dir.join(profile::CERTIFICATE);
            if files::exists(&certificate)? && holder(&certificate)?.generation < valid_from {
                for (file, text) in self.renewed_files(&dir, &renewal)? {
                    files::replace(&file, &text)?;
                }
                reissued.push(dir);
            }
        }
        Ok(reissued)
    }

    /// Sends all recorded revocations to the cluster again.
    ///
    /// # Errors
    /// The record is damaged. After [`Error::Cluster`], repeat the call.
    pub async fn revoke_again(&self, client: &Client) -> Result<Stored> {
        let recorded = self.recorded()?;
        for revocation in &recorded {
            send(client, revocation).await?;
        }
        Ok(Stored {
            revocations: recorded,
            repeated: Vec::new(),
            without_known_key: Vec::new(),
        })
    }

    /// A generation for `name` that is above all `known` ones, and that no recorded revocation
    /// covers.
    pub(crate) fn next_generation(
        &self,
        name: &str,
        known: impl IntoIterator<Item = u64>,
    ) -> Result<u64> {
        let recorded = self.recorded()?.into_iter().filter(|it| it.name == name);
        let known = recorded.map(|it| it.valid_from).chain(known);
        Ok(Revocation::next_generation(known))
    }

    /// The revocation of all certificates that exist for `name`. The next certificate may have its
    /// `valid_from`.
    pub(crate) async fn of_all_certificates(
        &self,
        client: &Client,
        kind: CaKind,
        name: &str,
        generation_in_dir: Option<u64>,
    ) -> Result<Revocation> {
        let stored = stored(client).await?.into_iter();
        let known = stored.filter(|it| it.name == name).map(|it| it.valid_from);
        let valid_from = self.next_generation(name, known.chain(generation_in_dir))?;
        Ok(self.older_than(kind, name, valid_from))
    }

    /// Records a revocation, and stores it in the cluster.
    pub(crate) async fn store(&self, client: &Client, revocation: &Revocation) -> Result<()> {
        let mut recorded = self.recorded()?;
        recorded.retain(|earlier| !revocation.includes(earlier));
        let lines = recorded
            .iter()
            .chain([revocation])
            .map(|it| format!("{it}\n"));
        files::replace(&self.record(), &String::from_iter(lines))?;
        send(client, revocation).await
    }

    async fn revocation_of(
        &self,
        client: &Client,
        name: &str,
        which: Revoked,
    ) -> Result<Revocation> {
        let name = match name {
            ADMIN => ADMIN,
            ROOT => return Err(Error::LastAdmin),
            name => checked_name(name)?,
        };
        let dir = self.path.join(name);
        match (holder_in(&dir)?, which) {
            (Some(it), _) if it.name == ROOT && it.ca.kind == CaKind::Clients && name != ADMIN => {
                Err(Error::LastAdmin)
            }
            (Some(it), Revoked::Superseded) if it.generation == 0 => {
                Err(Error::NoGeneration(name.to_owned()))
            }
            (Some(it), Revoked::Superseded)
                if self.first_keys().had_earlier_key(&it)? == Some(false) =>
            {
                Err(Error::NothingSuperseded(name.to_owned()))
            }
            (Some(it), Revoked::Superseded) => {
                Ok(self.older_than(it.ca.kind, &it.name, it.generation))
            }
            (None, Revoked::Superseded) => Err(Error::NoCertificates(dir)),
            (_, Revoked::All) if name == ADMIN => Err(Error::LastAdmin),
            (Some(it), Revoked::All) => {
                let generation = Some(it.generation);
                self.of_all_certificates(client, it.ca.kind, &it.name, generation)
                    .await
            }
            (None, Revoked::All) => {
                let kind = self.kind_without_dir(client, name).await?;
                self.of_all_certificates(client, kind, name, None).await
            }
        }
    }

    async fn kind_without_dir(&self, client: &Client, name: &str) -> Result<CaKind> {
        let members = client.members().await?.members;
        if client.users().await?.users.iter().any(|it| it == name) {
            Ok(CaKind::Clients)
        } else if members.iter().any(|it| it.name == name)
            || files::exists(&self.path.join(REMOVED).join(name))?
        {
            Ok(CaKind::Members)
        } else {
            Err(Error::NoHolder(name.to_owned()))
        }
    }

    fn older_than(&self, kind: CaKind, name: &str, valid_from: u64) -> Revocation {
        Revocation {
            kind,
            name: name.to_owned(),
            cluster: self.authority(kind).ca_name().map(|it| it.cluster),
            valid_from,
            unless_member: None,
        }
    }

    fn recorded(&self) -> Result<Vec<Revocation>> {
        read_record(&self.record())
    }

    fn record(&self) -> PathBuf {
        self.path.join(AUTHORITY).join(RECORD)
    }
}

/// The revocations that are recorded in the cluster directory `dir`, or in the one that contains
/// it.
pub(crate) fn recorded_for(dir: &Path) -> Result<Revocations> {
    let revocations = Revocations::default();
    let authorities = [dir.join(AUTHORITY), dir.join("..").join(AUTHORITY)];
    for record in authorities.map(|it| it.join(RECORD)) {
        // The user of a profile may have no access to the CAs.
        let is_foreign = |error: io::Error| error.kind() == io::ErrorKind::PermissionDenied;
        if !record.try_exists().is_err_and(is_foreign) && files::exists(&record)? {
            revocations.replace(read_record(&record)?);
            break;
        }
    }
    Ok(revocations)
}

fn read_record(file: &Path) -> Result<Vec<Revocation>> {
    if !file.try_exists().map_err(Error::at(file))? {
        return Ok(Vec::new());
    }
    let text = std::fs::read_to_string(file).map_err(Error::at(file))?;
    let parse = |(number, line): (usize, &str)| {
        let damaged = || Error::damaged(file, format!("line {number} is not a revocation"));
        Revocation::parse(line.as_bytes()).ok_or_else(damaged)
    };
    (1..).zip(text.lines()).map(parse).collect()
}

async fn stored(client: &Client) -> Result<Vec<Revocation>> {
    let permissions = match client.role(Revocation::ROLE).await {
        Err(error) if error.kind == Kind::NotFound => Vec::new(),
        role => role?.permissions,
    };
    let parsed = permissions
        .iter()
        .filter_map(|it| Revocation::parse(&it.keys.key));
    Ok(parsed.collect())
}

/// Stores a revocation, and then deletes those that it includes, so that the role does not grow
/// with each new key.
async fn send(client: &Client, revocation: &Revocation) -> Result<()> {
    let earlier = stored(client).await?;
    if earlier.iter().any(|it| it.includes(revocation)) {
        return Ok(());
    }
    unless_it_exists(client.add_role(Revocation::ROLE).await)?;
    let permission = Permission {
        access: Access::Read,
        keys: KeyRange::key(revocation.to_string()),
    };
    client
        .grant_permission(Revocation::ROLE, permission)
        .await?;
    for included in earlier.iter().filter(|it| revocation.includes(it)) {
        let keys = KeyRange::key(included.to_string());
        client.revoke_permission(Revocation::ROLE, keys).await?;
    }
    Ok(())
}
