//! The sites of a cluster directory: a primary cluster and its standbys. They share the CAs, so one
//! profile reaches all.
//!
//! Each site has an administrator's profile with its own endpoints only, and is named after it: the
//! site of `keystead init` is `admin`. All other profiles list the endpoints of all sites. Every
//! member lists the other sites in `standby-of`, so the sites exchange their roles without a change
//! of configuration. It calls them as a user of its own, which can be revoked together with the
//! member.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Kind, profile};
use keystead_tls::{CaKind, REPLICATION_USER_PREFIX, Revocation, replication_user};

use crate::ca::{Subject, Usage};
use crate::cluster_dir::{CLIENT_CA, ClusterDir, REPLICATION_CERTIFICATE, ROOT, name_of};
use crate::configuration::{self, Entry};
use crate::error::{Error, Result, unless_it_exists};
use crate::files;
use crate::host::ADMIN;

const REPLICATION_KEY: &str = "replication.key";

impl ClusterDir {
    /// The names of the sites that have members.
    ///
    /// # Errors
    /// A member's configuration is unreadable.
    pub fn sites(&self) -> Result<Vec<String>> {
        let mut sites = Vec::from_iter(self.members()?.into_iter().map(|(_, it)| it.site));
        sites.sort_by_key(|site| (site != ADMIN, site.clone()));
        sites.dedup();
        Ok(sites)
    }

    /// The site of the member with this directory name, or else the first site.
    ///
    /// # Errors
    /// A member's configuration is unreadable.
    pub fn site_of(&self, member: Option<&str>) -> Result<String> {
        let mut members = self.members()?.into_iter();
        let found = members.find(|(dir, _)| Some(name_of(dir).as_str()) == member);
        let first = self.sites()?.into_iter().next();
        let site = found.map(|(_, it)| it.site).or(first);
        Ok(site.unwrap_or_else(|| ADMIN.to_owned()))
    }

    /// The endpoints in the profile of a site, or those of its members if that profile is lost.
    ///
    /// # Errors
    /// The profile or a member's configuration is unreadable.
    pub fn endpoints_of(&self, site: &str) -> Result<Vec<String>> {
        let profile = self.path.join(site);
        if files::exists(&profile)? {
            return Ok(ConnectOptions::from_profile(profile)?.endpoints);
        }
        let own = self
            .members()?
            .into_iter()
            .filter(|(_, it)| it.site == site);
        Ok(own.map(|(_, it)| it.client_url).collect())
    }

    /// The endpoints of all sites but one.
    ///
    /// # Errors
    /// As [`endpoints_of`](Self::endpoints_of).
    pub fn endpoints_except(&self, site: &str) -> Result<Vec<String>> {
        let mut endpoints = Vec::new();
        for other in self.sites()?.iter().filter(|it| *it != site) {
            endpoints.extend(self.endpoints_of(other)?);
        }
        Ok(endpoints)
    }

    /// Replaces the `old` endpoints of a site with the `new` ones in all profiles but those of the
    /// other sites. Comments and other endpoints stay.
    pub(crate) fn update_profiles(&self, site: &str, old: &[String], new: &[String]) -> Result<()> {
        let sites = self.sites()?;
        for dir in self.dirs_with(profile::ENDPOINTS)? {
            let name = name_of(&dir);
            if name != site && sites.contains(&name) {
                continue;
            }
            let file = dir.join(profile::ENDPOINTS);
            let text = files::read(&file)?;
            let kept = text.lines().filter(|line| {
                let endpoint = line.split('#').next().unwrap_or_default().trim();
                let is_meant = |url: &String| {
                    url == endpoint || url.strip_prefix("https://") == Some(endpoint)
                };
                !old.iter().chain(new).any(is_meant)
            });
            let lines = kept.chain(new.iter().map(String::as_str));
            files::replace(&file, &String::from_iter(lines.flat_map(|it| [it, "\n"])))?;
        }
        Ok(())
    }

    /// Makes every member list the other sites, with a certificate for them. Returns the
    /// directories that have changed.
    pub(crate) async fn link_sites(
        &self,
        primary: &Client,
        validity: Duration,
    ) -> Result<Vec<PathBuf>> {
        let mut changed = Vec::new();
        for (dir, configuration) in self.members()? {
            let others = self.endpoints_except(&configuration.site)?;
            let was_linked = is_linked(&dir)?;
            if others.is_empty() && !was_linked {
                continue;
            }
            if !was_linked {
                self.add_replication_user(primary, &dir, validity).await?;
            }
            if configuration::edit(&dir, &source_entries(&others))? || !was_linked {
                changed.push(dir.clone());
            }
            if others.is_empty() {
                self.delete_replication_user(primary, &name_of(&dir))
                    .await?;
                for name in [REPLICATION_CERTIFICATE, REPLICATION_KEY] {
                    let file = dir.join(name);
                    fs::remove_file(&file).map_err(Error::at(&file))?;
                }
            }
        }
        Ok(changed)
    }

    /// Revokes all certificates of a member that has left its cluster. Returns the first generation
    /// that stays valid.
    pub(crate) async fn revoke_member(&self, primary: &Client, name: &str) -> Result<u64> {
        if is_linked(&self.path.join(name))?
            || linked_members(primary).await?.iter().any(|it| it == name)
        {
            self.delete_replication_user(primary, name).await?;
        }
        let earlier = self.of_all_certificates(primary, CaKind::Members, name, None);
        let earlier = earlier.await?;
        self.store(primary, &earlier).await?;
        Ok(earlier.valid_from)
    }

    async fn add_replication_user(
        &self,
        primary: &Client,
        dir: &Path,
        validity: Duration,
    ) -> Result<()> {
        let user = replication_user(&name_of(dir));
        let generation = self.revoke_user(primary, &user).await?;
        unless_it_exists(primary.add_user_without_password(&user).await)?;
        primary.grant_role(&user, ROOT).await?;
        let subject = Subject::new(&user, generation);
        let issued = self
            .clients
            .issue(subject, Vec::new(), Usage::User, validity)?;
        files::replace(&dir.join(REPLICATION_KEY), &issued.key)?;
        files::replace(&dir.join(REPLICATION_CERTIFICATE), &issued.certificate)
    }

    async fn delete_replication_user(&self, primary: &Client, member: &str) -> Result<()> {
        let user = replication_user(member);
        self.revoke_user(primary, &user).await?;
        match primary.delete_user(user).await {
            Err(error) if error.kind != Kind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    async fn revoke_user(&self, primary: &Client, user: &str) -> Result<u64> {
        let earlier = self.of_all_certificates(primary, CaKind::Clients, user, None);
        let earlier = Revocation {
            cluster: None,
            ..earlier.await?
        };
        self.store(primary, &earlier).await?;
        Ok(earlier.valid_from)
    }
}

/// Whether the member in `dir` has a certificate for the other sites.
pub(crate) fn is_linked(dir: &Path) -> Result<bool> {
    files::exists(&dir.join(REPLICATION_CERTIFICATE))
}

/// The entries of a configuration that follows the cluster at these endpoints. Without endpoints
/// they remove the keys.
pub(crate) fn source_entries(endpoints: &[String]) -> [Entry; 4] {
    let value = |text: &str| (!endpoints.is_empty()).then(|| text.to_owned());
    [
        ("standby-of", value(&endpoints.join(","))),
        ("standby-cacert", value(CLIENT_CA)),
        ("standby-cert", value(REPLICATION_CERTIFICATE)),
        ("standby-key", value(REPLICATION_KEY)),
    ]
}

/// The members that have a user for calling the other sites, whether or not they have a directory.
pub(crate) async fn linked_members(primary: &Client) -> Result<Vec<String>> {
    let mut members = Vec::new();
    for user in primary.users().await?.users {
        if let Some(member) = user.strip_prefix(REPLICATION_USER_PREFIX)
            && primary.user(&user).await?.roles.iter().any(|it| it == ROOT)
        {
            members.push(member.to_owned());
        }
    }
    Ok(members)
}
