//! Adds a member as a learner, perhaps in the place of another one.
//!
//! All that can be refused is checked before the old member is removed. Each later step is skipped
//! if it was done, so an interrupted call can be repeated.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use keystead_client::{Client, Member};

use crate::ca::check_validity;
use crate::cluster_dir::{ClusterDir, NewMember, name_of, prefix};
use crate::configuration::{self, Configuration, InitialCluster};
use crate::error::{Error, Result};
use crate::files;
use crate::host::{Host, REMOVED, checked_name};
use crate::sites::linked_members;
use crate::standby::Changed;

/// How long a change is repeated while the cluster calls itself unhealthy. It does so for 5 s after
/// a member connects, and for a moment after one has died.
const SETTLING: Duration = Duration::from_secs(15);
const RETRY: Duration = Duration::from_millis(500);

/// A member that is to join.
pub struct Joining {
    /// Where it is to run.
    pub host: Host,
    /// The name or the id of the member that it replaces.
    pub replaces: Option<String>,
    /// The site whose cluster it joins.
    pub site: String,
    /// A client of the primary, which stores the revocations. None for a standby whose source is
    /// not in this directory.
    pub primary: Option<Client>,
    /// How long its certificates are valid.
    pub validity: Duration,
}

/// A member as the cluster and the directory know it. One of the two may have lost it.
struct Known {
    listed: Option<Member>,
    dir: Option<(PathBuf, Configuration)>,
}

impl ClusterDir {
    /// Removes the replaced member and revokes its certificates, adds the new one as a learner, and
    /// writes its directory. Then it updates the other members' configurations and the profiles.
    /// The learner requests its own promotion.
    ///
    /// # Errors
    /// After [`Error::Cluster`] or [`Error::File`], the old member may be removed. Repeat the call.
    pub async fn add_member(&self, client: &Client, joining: Joining) -> Result<Changed> {
        let (validity, site) = (check_validity(joining.validity)?, joining.site);
        let mut others = self.known(&site, client.members().await?.members)?;
        let mut old_urls = Vec::from_iter(others.iter().flat_map(Known::client_urls));
        old_urls.extend(
            others
                .iter()
                .flat_map(|it| &it.dir)
                .map(|(_, it)| it.client_url.clone()),
        );
        let number = self.next_number(&site, &Vec::from_iter(others.iter().map(Known::name)))?;
        let name = joining.host.member.clone();
        let name = name.unwrap_or_else(|| format!("{}{number}", prefix(&site)));
        let old = match &joining.replaces {
            Some(old) => self.take(&mut others, old)?,
            None => None,
        };
        let new = NewMember {
            dir: self.path.join(&name),
            host: joining.host,
            site: site.clone(),
            name,
        };
        let old_dir = old.as_ref().and_then(Known::path);
        if old_dir != Some(&new.dir) {
            files::refuse_existing(&new.dir)?;
        }
        restore_addresses(client, &mut others).await?;
        let is_added = check_room(&others, &new)?;
        // A member that has left may have had older settings than those that remain.
        let (listed, left): (Vec<_>, Vec<_>) = old
            .iter()
            .chain(&others)
            .partition(|it| it.listed.is_some());
        let model = listed
            .into_iter()
            .chain(left)
            .find_map(|it| it.dir.as_ref());
        let (model, configuration) = model.ok_or_else(|| Error::NoSettings(self.path.clone()))?;
        let settings = configuration.settings.clone();
        if let Some(primary) = &joining.primary {
            // Only a primary responds to this.
            let mut linked = linked_members(primary).await?;
            // The members of this site are known without their directories. Those of the others
            // must stay in all configurations.
            linked.retain(|name| !old.iter().chain(&others).any(|it| it.name() == *name));
            self.require(linked)?;
        }

        if let Some(old) = old.as_ref().and_then(|old| old.listed.as_ref()) {
            when_settled(async || client.remove_member(old.id).await).await?;
        }
        let mut generation = self.next_generation(&new.name, [])?;
        if let Some(primary) = &joining.primary {
            // The cluster revokes nothing for a member that has never started, or that a recovery
            // has dropped.
            let replaced = old.as_ref().map(Known::name).or(joining.replaces);
            let replaced = replaced.filter(|name| *name != new.name);
            for name in replaced.iter().chain([&new.name]) {
                generation = self.revoke_member(primary, name).await?;
            }
        }
        if !is_added {
            when_settled(async || client.add_member(vec![new.host.peer_url()], true).await).await?;
        }

        let members = self.known(&site, client.members().await?.members)?;
        let (cluster, endpoints) = describe(&members, &new, settings);
        let contents = self.member(&new, generation, &cluster, Some(model), validity)?;
        self.update_profiles(&site, &old_urls, &endpoints)?;
        let mut updated = Vec::new();
        for dir in others.iter().filter_map(Known::path) {
            if configuration::edit(dir, &cluster.entries())? {
                updated.push(dir.clone());
            }
        }
        if let Some(dir) = old_dir {
            self.put_away(dir)?;
        } else if let Some(old) = &old {
            self.record_departure(&old.name())?;
        }
        self.record_arrival(&new.name, generation)?;
        files::create_private_dir(&new.dir, &contents)?;
        if let Some(primary) = &joining.primary {
            updated.extend(self.link_sites(primary, validity).await?);
        }
        updated.retain(|dir| *dir != new.dir);
        updated.sort();
        updated.dedup();
        Ok(Changed {
            added: vec![new],
            updated,
        })
    }

    /// Pairs the members of a site with their directories. A member that has never run has no name
    /// in the cluster yet.
    fn known(&self, site: &str, mut listed: Vec<Member>) -> Result<Vec<Known>> {
        let mut known = Vec::new();
        for (path, configuration) in self.members()? {
            if configuration.site != site {
                continue;
            }
            let position = listed.iter().position(|it| match it.name.as_str() {
                "" => {
                    it.peer_urls.contains(&configuration.peer_url)
                        && !configuration.has_lost_address(&name_of(&path))
                }
                name => path.ends_with(name),
            });
            known.push(Known {
                listed: position.map(|position| listed.remove(position)),
                dir: Some((path, configuration)),
            });
        }
        known.extend(listed.into_iter().map(|member| Known {
            listed: Some(member),
            dir: None,
        }));
        Ok(known)
    }

    /// Takes the member with this name or id out of `members`. None if an earlier call has put it
    /// away.
    fn take(&self, members: &mut Vec<Known>, name: &str) -> Result<Option<Known>> {
        let id = u64::from_str_radix(name, 16).ok();
        let has_id = |it: &Known| it.listed.as_ref().is_some_and(|it| Some(it.id) == id);
        let position = members
            .iter()
            .position(|it| it.name() == name || has_id(it));
        let is_put_away = checked_name(name).is_ok()
            && files::exists(&self.path.join(REMOVED).join(name))?
            && !files::exists(&self.path.join(name))?;
        match position {
            None if !is_put_away => Err(Error::NoMember(name.to_owned())),
            position => Ok(position.map(|position| members.remove(position))),
        }
    }
}

impl Known {
    fn path(&self) -> Option<&PathBuf> {
        self.dir.as_ref().map(|(path, _)| path)
    }

    fn name(&self) -> String {
        match self.path() {
            Some(path) => name_of(path),
            None => self.listed.as_ref().map(name_or_id).unwrap_or_default(),
        }
    }

    /// A member that has never run has published none yet.
    fn client_urls(&self) -> Vec<String> {
        let configured = self.dir.iter().map(|(_, it)| it.client_url.clone());
        match &self.listed {
            Some(listed) if !listed.client_urls.is_empty() => listed.client_urls.clone(),
            _ => configured.collect(),
        }
    }
}

/// Gives a member its configured peer URL if no new member could reach it at the listed one. That
/// is the case after a restore without its configuration, which assigns the default URL, and after
/// a recovery at a new address.
async fn restore_addresses(client: &Client, members: &mut [Known]) -> Result<()> {
    let is_alone = members.iter().filter(|it| it.listed.is_some()).count() == 1;
    for member in members {
        let (Some(listed), Some((_, configured))) = (&mut member.listed, &member.dir) else {
            continue;
        };
        let has_default = configured.peer_url.starts_with("https://")
            && listed
                .peer_urls
                .iter()
                .all(|url| url.starts_with("http://"));
        // A member publishes its client URLs at each start, so they show that it runs with this
        // configuration.
        let has_moved = is_alone
            && listed.client_urls.contains(&configured.client_url)
            && !listed
                .peer_urls
                .iter()
                .any(|url| configured.peer_url.split(',').any(|it| it.trim() == url));
        if has_default || has_moved {
            listed.peer_urls = vec![configured.peer_url.clone()];
            client
                .update_member(listed.id, listed.peer_urls.clone())
                .await?;
        }
    }
    Ok(())
}

/// Checks that the new member can join the others. Returns true if an earlier call has added it
/// already.
fn check_room(others: &[Known], new: &NewMember) -> Result<bool> {
    let url = new.host.peer_url();
    let mut is_added = false;
    for other in others {
        let Some(listed) = &other.listed else {
            continue;
        };
        let has_url = listed.peer_urls.contains(&url);
        let is_remote = |url: &String| url.parse().is_ok_and(|it: Host| !it.is_loopback());
        if has_url && listed.is_learner && listed.name.is_empty() && other.dir.is_none() {
            is_added = true;
        } else if has_url {
            let member = other.name();
            return Err(Error::AddressTaken { member, url });
        } else if listed.is_learner {
            return Err(Error::OtherLearner(other.name()));
        } else if listed.name == new.name {
            return Err(Error::SameName(new.name.clone()));
        } else if new.host.is_loopback() && listed.peer_urls.iter().any(is_remote) {
            return Err(Error::Loopback(new.host.bracketed()));
        }
    }
    Ok(is_added)
}

/// The cluster with the new member, and its endpoints.
fn describe(members: &[Known], new: &NewMember, settings: String) -> (InitialCluster, Vec<String>) {
    let (mut entries, mut endpoints) = (Vec::new(), Vec::new());
    let own_url = new.host.peer_url();
    for member in members {
        let urls = member.listed.iter().flat_map(|it| &it.peer_urls);
        let urls = Vec::from_iter(urls.filter(|url| **url != own_url));
        if !urls.is_empty() {
            entries.extend(urls.into_iter().map(|url| (member.name(), url.clone())));
            endpoints.extend(member.client_urls());
        }
    }
    entries.push((new.name.clone(), own_url));
    endpoints.push(new.host.client_url());
    let cluster = InitialCluster {
        members: entries,
        is_running: true,
        settings,
    };
    (cluster, endpoints)
}

fn name_or_id(member: &Member) -> String {
    match member.name.as_str() {
        "" => format!("{:x}", member.id),
        name => name.to_owned(),
    }
}

async fn when_settled<T>(change: impl AsyncFn() -> keystead_client::Result<T>) -> Result<T> {
    let began = Instant::now();
    loop {
        match change().await {
            Err(error)
                if error.message.contains("unhealthy cluster") && began.elapsed() < SETTLING =>
            {
                tokio::time::sleep(RETRY).await;
            }
            changed => return Ok(changed?),
        }
    }
}
