//! Gives members new addresses in the cluster directory, for a restore or a recovery on other
//! hosts. It calls no member, and changes no private key and no user's certificate.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::cluster_dir::{ClusterDir, name_of};
use crate::configuration::{self, Configuration, Entry, address_entries};
use crate::error::{Error, Result};
use crate::host::Host;
use crate::renewal::Renewal;
use crate::sites::{is_linked, source_entries};

/// The new addresses, by the names of their members.
type Moves<'a> = BTreeMap<String, &'a Host>;

impl ClusterDir {
    /// Writes `hosts`, each of which has the name of a member, into the profiles, the
    /// configurations and the certificates of those members. Returns the members' directories that
    /// have changed.
    ///
    /// # Errors
    /// All that can be refused is checked first. After [`Error::File`], repeat the call.
    pub fn relocate(self, hosts: &[Host]) -> Result<Vec<PathBuf>> {
        let members = self.members()?;
        let moves = checked_moves(hosts, &members)?;
        let renewal = Renewal {
            names: moves.keys().cloned().collect(),
            ..Renewal::default()
        };
        // A certificate that cannot be renewed must fail the call before anything is written.
        for name in &renewal.names {
            self.renewed_files(&self.path.join(name), &renewal)?;
        }
        // The profiles come first, because only the configurations have the old addresses.
        for site in self.sites()? {
            let (old, new): (Vec<_>, Vec<_>) = members
                .iter()
                .filter(|(_, it)| it.site == site)
                .filter_map(|(dir, it)| {
                    Some((
                        it.client_url.clone(),
                        moves.get(&name_of(dir))?.client_url(),
                    ))
                })
                .unzip();
            self.update_profiles(&site, &old, &new)?;
        }
        let mut changed = BTreeSet::new();
        for (dir, old) in &members {
            let mut entries = Vec::from_iter(initial_cluster(old, &moves));
            if let Some(host) = moves.get(&name_of(dir)) {
                entries.extend(address_entries(host));
            }
            if is_linked(dir)? {
                entries.extend(source_entries(&self.endpoints_except(&old.site)?));
            }
            if configuration::edit(dir, &entries)? {
                changed.insert(dir.clone());
            }
        }
        changed.extend(self.renew(&renewal)?);
        Ok(Vec::from_iter(changed))
    }
}

/// Checks that each host is for a different member, and that all members can run together
/// afterwards.
fn checked_moves<'a>(hosts: &'a [Host], members: &[(PathBuf, Configuration)]) -> Result<Moves<'a>> {
    let names = Vec::from_iter(members.iter().map(|(dir, _)| name_of(dir)));
    let mut moves = Moves::new();
    for host in hosts {
        let name = host.member.clone().filter(|name| names.contains(name));
        let name = name.ok_or_else(|| Error::NoMemberToMove {
            host: host.bracketed(),
            names: names.join(", "),
        })?;
        if moves.contains_key(&name) {
            return Err(Error::SameName(name));
        }
        moves.values().try_for_each(|it| host.check_alongside(it))?;
        moves.insert(name, host);
    }
    let staying = members
        .iter()
        .filter(|(dir, _)| !moves.contains_key(&name_of(dir)));
    for other in staying.filter_map(|(_, it)| it.client_url.parse().ok()) {
        hosts.iter().try_for_each(|it| it.check_alongside(&other))?;
    }
    Ok(moves)
}

/// The entry `initial-cluster` with the new addresses. None if it lists no member that moves.
fn initial_cluster(old: &Configuration, moves: &Moves<'_>) -> Option<Entry> {
    let listed = old
        .initial_members()
        .map(|(name, url)| match moves.get(name) {
            Some(host) => format!("{name}={}", host.peer_url()),
            None => format!("{name}={url}"),
        });
    let is_affected = old
        .initial_members()
        .any(|(name, _)| moves.contains_key(name));
    is_affected.then(|| ("initial-cluster", Some(Vec::from_iter(listed).join(","))))
}
