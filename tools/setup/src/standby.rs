//! Adds a standby to a cluster directory, rebuilds a lost site as a standby, and removes a site.

use std::path::PathBuf;
use std::time::Duration;

use keystead_client::{Client, profile};

use crate::ca::{Subject, check_validity, random_id};
use crate::cluster_dir::{ClusterDir, NewMember, ROOT, endpoints_file, initial_members, name_of};
use crate::configuration::{self, Configuration, InitialCluster};
use crate::error::{Error, Result};
use crate::files;
use crate::host::{ADMIN, Host, checked_name};
use crate::sites::{is_linked, linked_members, source_entries};

/// A standby that is to be created.
pub struct NewSite {
    /// The name of the site, and of its administrator's profile.
    pub name: String,
    /// Where its members are to run.
    pub hosts: Vec<Host>,
    /// Whether it takes the place of the site with this name.
    pub replaces: bool,
    /// How long its certificates are valid.
    pub validity: Duration,
}

/// The directories that must be copied after a change of the members or the sites.
#[derive(Debug, Default)]
pub struct Changed {
    /// The members to start.
    pub added: Vec<NewMember>,
    /// The directories of the other members whose files have changed.
    pub updated: Vec<PathBuf>,
}

impl ClusterDir {
    /// Writes the directories of a standby, and adds its endpoints to the profiles and to the other
    /// sites. `primary` has the endpoints of the other sites.
    ///
    /// # Errors
    /// All that can be refused is checked first. After [`Error::Cluster`] or [`Error::File`],
    /// repeat the call with `replaces`.
    pub async fn add_site(&self, primary: &Client, site: NewSite) -> Result<Changed> {
        let validity = check_validity(site.validity)?;
        let name = site_name(&site.name)?;
        let (old, others) = self.members_by_site(name)?;
        let profile = self.path.join(name);
        if !old.is_empty() && !site.replaces {
            return Err(Error::SiteExists(name.to_owned()));
        } else if old.is_empty() && name != ADMIN {
            files::refuse_existing(&profile)?;
        }
        let added = initial_members(&self.path, &site.hosts, name, self.next_number(name, &[])?)?;
        for member in &added {
            check_place(member, &others)?;
            if !old.iter().any(|(dir, _)| *dir == member.dir) {
                files::refuse_existing(&member.dir)?;
            }
        }
        // Only a primary responds to this.
        self.require(linked_members(primary).await?)?;

        let (model, configuration) = old.first().unwrap_or(&others[0]);
        let mut entries = Vec::from(source_entries(&self.endpoints_except(name)?));
        entries.push((
            "initial-cluster-token",
            Some(format!("keystead-{}", random_id()?)),
        ));
        let urls = added.iter().map(|it| (it.name.clone(), it.host.peer_url()));
        let cluster = InitialCluster {
            members: urls.collect(),
            is_running: false,
            settings: configuration::edited(&configuration.settings, &entries),
        };
        for (dir, _) in &old {
            self.revoke_member(primary, &name_of(dir)).await?;
        }
        let mut dirs = Vec::new();
        for member in &added {
            let generation = self.revoke_member(primary, &member.name).await?;
            let contents = self.member(member, generation, &cluster, Some(model), validity)?;
            dirs.push((member, generation, contents));
        }
        let endpoints = Vec::from_iter(site.hosts.iter().map(Host::client_url));
        self.withdraw(name, &old, &endpoints)?;
        for (member, generation, contents) in dirs {
            self.record_arrival(&member.name, generation)?;
            files::create_private_dir(&member.dir, &contents)?;
        }
        if files::exists(&profile)? {
            files::replace(
                &profile.join(profile::ENDPOINTS),
                &endpoints_file(&endpoints),
            )?;
        } else {
            let subject = Subject::new(ROOT, self.next_generation(ROOT, [])?);
            files::create_private_dir(&profile, &self.profile(subject, &endpoints, validity)?)?;
        }
        let mut updated = self.link_sites(primary, validity).await?;
        updated.retain(|dir| !added.iter().any(|it| it.dir == *dir));
        Ok(Changed { added, updated })
    }

    /// Revokes the members of a site, and removes it from the profiles and from the other sites.
    /// `primary` has the endpoints of the other sites.
    ///
    /// # Errors
    /// [`Error::NoSite`] and [`Error::LastSite`]. After [`Error::Cluster`], repeat the call.
    pub async fn remove_site(
        &self,
        primary: &Client,
        name: &str,
        validity: Duration,
    ) -> Result<Changed> {
        let (old, _) = self.members_by_site(site_name(name)?)?;
        if old.is_empty() {
            return Err(Error::NoSite(name.to_owned()));
        }
        self.require(linked_members(primary).await?)?;
        for (dir, _) in &old {
            self.revoke_member(primary, &name_of(dir)).await?;
        }
        self.withdraw(name, &old, &[])?;
        let profile = self.path.join(name);
        if name == ADMIN {
            // The other commands connect with this profile.
            let endpoints = endpoints_file(&self.endpoints_except(name)?);
            files::replace(&profile.join(profile::ENDPOINTS), &endpoints)?;
        } else if files::exists(&profile)? {
            self.put_away(&profile)?;
        }
        Ok(Changed {
            updated: self.link_sites(primary, validity).await?,
            ..Changed::default()
        })
    }

    /// The members of a site, and those of the other sites, of which there is at least one.
    fn members_by_site(&self, site: &str) -> Result<(Members, Members)> {
        self.require(self.listed_members(site)?)?;
        let (own, others): (Members, Members) = self
            .members()?
            .into_iter()
            .partition(|(_, it)| it.site == site);
        for (dir, it) in &others {
            if it.source.as_ref().is_some_and(|source| !source.is_empty()) && !is_linked(dir)? {
                return Err(Error::OtherSource(dir.clone()));
            }
        }
        match others.is_empty() {
            true => Err(Error::LastSite(site.to_owned())),
            false => Ok((own, others)),
        }
    }

    /// Puts the `old` members of a site away, and gives the profiles the site's new `endpoints`.
    fn withdraw(&self, site: &str, old: &Members, endpoints: &[String]) -> Result<()> {
        let mut urls = Vec::from_iter(old.iter().map(|(_, it)| it.client_url.clone()));
        if !old.is_empty() {
            urls.extend(self.endpoints_of(site)?);
        }
        self.update_profiles(site, &urls, endpoints)?;
        old.iter().try_for_each(|(dir, _)| self.put_away(dir))
    }
}

type Members = Vec<(PathBuf, Configuration)>;

fn site_name(name: &str) -> Result<&str> {
    match name {
        ADMIN => Ok(name),
        name => checked_name(name),
    }
}

/// Checks that a new member can run alongside the members of the other sites, and reach them.
fn check_place(new: &NewMember, others: &Members) -> Result<()> {
    for (_, other) in others {
        if let Ok(host) = other.client_url.parse() {
            new.host.check_alongside(&host)?;
        }
    }
    match new.name == new.site {
        true => Err(Error::SameName(new.name.clone())),
        false => Ok(()),
    }
}
