//! The members and profiles that a cluster directory must have, according to its records and to the
//! cluster. A command that acts on all of them checks this first, because it would skip one whose
//! directory has moved.

use std::collections::BTreeSet;
use std::fs;

use keystead_client::Client;

use crate::cluster_dir::{CLIENT_CA, ClusterDir, ROOT};
use crate::error::{Error, Result};
use crate::files;
use crate::host::{ADMIN, REMOVED, checked_name};
use crate::sites::linked_members;

impl ClusterDir {
    /// Fails unless each member, site and user that is on record has its directory.
    pub(crate) fn require_all_holders(&self) -> Result<()> {
        let mut names = self.first_keys().names()?;
        // The profiles of root have the names of the sites.
        names.retain(|it| it != ROOT);
        names.push(ADMIN.to_owned());
        for site in self.sites()? {
            names.extend(self.listed_members(&site)?);
            names.push(site);
        }
        self.require(names)
    }

    /// The members of all sites that have no directory here. The primary knows them only if there
    /// are several sites.
    ///
    /// # Errors
    /// [`Error::Cluster`] and [`Error::File`].
    pub async fn members_without_dir(&self, primary: &Client) -> Result<Vec<String>> {
        self.missing(linked_members(primary).await?)
    }

    /// The members that the configurations of a site list.
    pub(crate) fn listed_members(&self, site: &str) -> Result<Vec<String>> {
        let members = self.members()?;
        let own = members.iter().filter(|(_, it)| it.site == site);
        let listed = own.flat_map(|(_, it)| it.initial_members());
        Ok(listed.map(|(name, _)| name.to_owned()).collect())
    }

    /// Fails unless each of these members and profiles has its directory, or has left.
    pub(crate) fn require(&self, names: Vec<String>) -> Result<()> {
        match self.missing(names)? {
            missing if missing.is_empty() => Ok(()),
            missing => Err(Error::MissingHolders {
                names: missing.join(", "),
                removed: self.path.join(REMOVED),
            }),
        }
    }

    /// Records a new member or user. The departure of an earlier one of that name no longer counts.
    pub(crate) fn record_arrival(&self, name: &str, generation: u64) -> Result<()> {
        let departed = self.path.join(REMOVED).join(name);
        if files::exists(&departed)? {
            self.put_away(&departed)?;
        }
        self.first_keys().record(name, generation)
    }

    /// Records that a member has left which had no directory to put away.
    pub(crate) fn record_departure(&self, name: &str) -> Result<()> {
        // A name that another tool has given need not be valid as that of a directory.
        let Ok(name) = checked_name(name) else {
            return Ok(());
        };
        let place = self.path.join(REMOVED).join(name);
        fs::create_dir_all(&place).map_err(Error::at(&place))
    }

    fn missing(&self, names: Vec<String>) -> Result<Vec<String>> {
        let mut missing = Vec::new();
        for name in BTreeSet::from_iter(names) {
            if !files::exists(&self.path.join(&name).join(CLIENT_CA))?
                && !files::exists(&self.path.join(REMOVED).join(&name))?
            {
                missing.push(name);
            }
        }
        Ok(missing)
    }
}
