//! Adds a member as a learner, perhaps in the place of another one.
//!
//! All that can be refused is checked before the old member is removed. Each later step is skipped if it was done, so an
//! interrupted call can be repeated.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use keystead_client::{Client, Member, profile};
use keystead_tls::CaKind;

use crate::authority::check_validity;
use crate::cluster_folder::{ClusterFolder, NewMember, endpoints_file};
use crate::configuration::{CONFIGURATION, Configuration, InitialCluster, SETTINGS};
use crate::error::{Error, Result};
use crate::files;
use crate::host::{Host, REMOVED};

/// How long a change is repeated while the cluster calls itself unhealthy. It does so for 5 s after a member connects,
/// and for a moment after one has died.
const SETTLING: Duration = Duration::from_secs(15);
const RETRY: Duration = Duration::from_millis(500);

/// A member that is to join.
pub struct Joining {
    /// Where it is to run.
    pub host: Host,
    /// The name or the id of the member that it replaces.
    pub replaces: Option<String>,
    /// Whether the cluster is a primary. A standby cannot store revocations.
    pub is_primary: bool,
    /// How long its certificates are valid.
    pub validity: Duration,
}

/// A member as the cluster and the folder know it. One of the two may have lost it.
struct Known {
    listed: Option<Member>,
    folder: Option<(PathBuf, Configuration)>,
}

impl ClusterFolder {
    /// Removes the replaced member and revokes its certificate, adds the new one as a learner, writes its directory,
    /// and updates the endpoints of all profiles. The learner requests its own promotion.
    ///
    /// # Errors
    /// After [`Error::Cluster`] or [`Error::File`], the old member may be removed. Repeat the call.
    pub async fn add_member(&self, client: &Client, joining: Joining) -> Result<NewMember> {
        let validity = check_validity(joining.validity)?;
        let mut others = self.known(client.members().await?.members)?;
        let name = joining.host.member.clone();
        let name = name.unwrap_or_else(|| self.free_name(&others));
        let old = joining.replaces.map(|old| take(&mut others, old));
        let old = old.transpose()?;
        let new = NewMember {
            folder: self.path.join(&name),
            host: joining.host,
            name,
        };
        let old_folder = old.as_ref().and_then(Known::path);
        if old_folder != Some(&new.folder) {
            files::refuse_existing(&new.folder)?;
        }
        let is_added = check_room(&others, &new)?;
        // A member that has left may have had older settings than those that remain.
        let models = old
            .iter()
            .chain(others.iter().filter(|it| it.listed.is_some()));
        let model = models.filter_map(|it| it.folder.as_ref()).next();
        let settings = model.map_or(SETTINGS, |(_, it)| &it.settings).to_owned();

        if let Some(old) = old.as_ref().and_then(|old| old.listed.as_ref()) {
            when_settled(async || client.remove_member(old.id).await).await?;
        }
        let mut generation = self.next_generation(&new.name, [])?;
        if joining.is_primary {
            // The cluster revokes nothing for a member that has never started, or that an earlier release has removed.
            let replaced = old.iter().map(Known::name).filter(|name| *name != new.name);
            for name in replaced.chain([new.name.clone()]) {
                let earlier = self
                    .of_all_certificates(client, CaKind::Members, &name, None)
                    .await?;
                self.store(client, &earlier).await?;
                generation = earlier.valid_from;
            }
        }
        if !is_added {
            when_settled(async || client.add_member(vec![new.host.peer_url()], true).await).await?;
        }

        let members = client.members().await?.members;
        let cluster = initial_cluster(&members, &new, settings);
        let contents = self.member(&new, generation, &cluster, validity)?;
        let endpoints = members.into_iter().flat_map(|it| it.client_urls);
        let endpoints = endpoints_file(&Vec::from_iter(endpoints.chain([new.host.client_url()])));
        for folder in self.folders_with(profile::ENDPOINTS)? {
            files::replace(&folder.join(profile::ENDPOINTS), &endpoints)?;
        }
        if let Some(folder) = old_folder {
            self.put_away(folder)?;
        }
        files::create_folder(&new.folder, &contents)?;
        Ok(new)
    }

    /// Pairs the cluster's members with their folders. A member that has never run has no name in the cluster yet.
    fn known(&self, mut listed: Vec<Member>) -> Result<Vec<Known>> {
        let mut known = Vec::new();
        for path in self.folders_with(CONFIGURATION)? {
            let configuration = Configuration::read(&path)?;
            let position = listed.iter().position(|it| match it.name.as_str() {
                "" => it.peer_urls.contains(&configuration.peer_url),
                name => path.ends_with(name),
            });
            known.push(Known {
                listed: position.map(|position| listed.remove(position)),
                folder: Some((path, configuration)),
            });
        }
        known.extend(listed.into_iter().map(|member| Known {
            listed: Some(member),
            folder: None,
        }));
        Ok(known)
    }

    /// The first of `m1`, `m2` and so on that follows those of all members.
    fn free_name(&self, members: &[Known]) -> String {
        let number = |member: &Known| member.name().strip_prefix('m')?.parse::<u32>().ok();
        let mut number = u64::from(members.iter().filter_map(number).max().unwrap_or(0)) + 1;
        while self.path.join(format!("m{number}")).exists() {
            number += 1;
        }
        format!("m{number}")
    }

    /// Moves a member's folder to where renewals do not find it. It is not deleted, because it may hold data.
    fn put_away(&self, folder: &Path) -> Result<()> {
        let removed = self.path.join(REMOVED);
        fs::create_dir_all(&removed).map_err(Error::at(&removed))?;
        let mut place = removed.join(folder.file_name().unwrap_or_default());
        while place.exists() {
            place.as_mut_os_string().push("+");
        }
        fs::rename(folder, place).map_err(Error::at(folder))
    }
}

impl Known {
    fn path(&self) -> Option<&PathBuf> {
        self.folder.as_ref().map(|(path, _)| path)
    }

    fn name(&self) -> String {
        match self.path().and_then(|path| path.file_name()) {
            Some(name) => name.to_string_lossy().into_owned(),
            None => self.listed.as_ref().map(name_or_id).unwrap_or_default(),
        }
    }
}

/// Takes the member with this name or id out of `members`.
fn take(members: &mut Vec<Known>, name: String) -> Result<Known> {
    let id = u64::from_str_radix(&name, 16).ok();
    let has_id = |it: &Known| it.listed.as_ref().is_some_and(|it| Some(it.id) == id);
    let position = members
        .iter()
        .position(|it| it.name() == name || has_id(it));
    Ok(members.remove(position.ok_or(Error::NoMember(name))?))
}

/// Checks that the new member can join the others. Returns true if an earlier call has added it already.
fn check_room(others: &[Known], new: &NewMember) -> Result<bool> {
    let url = new.host.peer_url();
    let mut is_added = false;
    for other in others {
        let Some(listed) = &other.listed else {
            continue;
        };
        let has_url = listed.peer_urls.contains(&url);
        let is_remote = |url: &String| url.parse().is_ok_and(|it: Host| !it.is_loopback());
        if has_url && listed.is_learner && listed.name.is_empty() && other.folder.is_none() {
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

fn initial_cluster(members: &[Member], new: &NewMember, settings: String) -> InitialCluster {
    let own_url = new.host.peer_url();
    let entries = members.iter().flat_map(|member| {
        let name = match member.peer_urls.contains(&own_url) {
            true => new.name.clone(),
            false => name_or_id(member),
        };
        member
            .peer_urls
            .iter()
            .map(move |url| (name.clone(), url.clone()))
    });
    InitialCluster {
        members: entries.collect(),
        is_running: true,
        settings,
    }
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
