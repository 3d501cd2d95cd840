//! Chooses the member from which `snapshot save` downloads, and finds out how current its data is.

use std::collections::VecDeque;

use keystead_client::{Client, Error};
use keystead_feed::{RolePoller, survey};
use keystead_status::Status;
use tokio::task::JoinSet;

use crate::command_error::{CommandError, Exit, Result};
use crate::terminal::report;
use crate::verdict::report_unchecked;

/// The members that can be asked for a snapshot. Fit ones come first, in the order of their
/// responses, so that a member that hangs delays nothing.
#[derive(Default)]
pub(super) struct Candidates {
    /// Each returns a member that is current, and whether it is fit.
    examining: JoinSet<Result<(Client, bool), Error>>,
    last_resorts: VecDeque<Client>,
    failure: Option<Error>,
}

/// What a member has reported about itself while it sent a snapshot.
pub(super) struct Origin {
    endpoint: String,
    member: Result<(String, Status), Error>,
    /// Why its site is not the current primary.
    outdated: Result<Option<String>, Error>,
}

impl Candidates {
    /// The member that the user has chosen, whatever its state is.
    pub(super) fn only(member: Client) -> Candidates {
        Candidates {
            last_resorts: [member].into(),
            ..Candidates::default()
        }
    }

    /// The members that serve a linearizable read. If one of the sites is the current primary, they
    /// belong to that site.
    pub(super) async fn of_profile(client: &Client) -> Result<Candidates> {
        let roles = RolePoller::start(client)?;
        // Without a primary, the poller waits for all endpoints, even for one that hangs.
        let primary = tokio::select! {
            primary = roles.primary(None) => primary.ok(),
            true = is_one_site(client) => None,
        };
        // Any other site may have the last copy of the data.
        let among = primary.as_ref().map_or(client, |it| it.source.client());
        let endpoints = among.endpoints().to_vec();
        let mut candidates = Candidates::default();
        for endpoint in endpoints {
            let member = client.at(endpoint)?;
            candidates.examining.spawn(async move {
                member.members().await?;
                let is_fit = Status::from(member.status().await?).condition.is_none();
                Ok((member, is_fit))
            });
        }
        Ok(candidates)
    }

    /// Like [`Candidates::next`], with the reason if there is no candidate at all.
    pub(super) async fn first(&mut self) -> Result<Client> {
        match (self.next().await, self.failure.take()) {
            (Some(member), _) => Ok(member),
            (None, Some(error)) => Err(error.into()),
            (None, None) => Err(CommandError::new(Exit::Error, "no member could be asked")),
        }
    }

    pub(super) async fn next(&mut self) -> Option<Client> {
        while let Some(examined) = self.examining.join_next().await {
            match examined.expect("examining a member does not panic") {
                Ok((member, true)) => return Some(member),
                Ok((member, false)) => self.last_resorts.push_back(member),
                // A member that has lost its quorum fails later than one that is down, and says more.
                Err(error) => self.failure = Some(error),
            }
        }
        self.last_resorts.pop_front()
    }
}

impl Origin {
    pub(super) async fn of(member: &Client) -> Origin {
        let outdated = async {
            let standings = survey(member, None).await.into_iter();
            let standings: Result<Vec<_>, Error> = standings.map(|(_, it)| it).collect();
            let outdated = standings?.into_iter().find_map(|it| it.outdated);
            Ok(outdated.map(|it| it.to_string()))
        };
        let (identified, outdated) = tokio::join!(identify(member), outdated);
        Origin {
            endpoint: member.endpoints().join(","),
            member: identified,
            outdated,
        }
    }

    /// Prints the member and the revision, and warns if the data may be out of date. Without the
    /// revision of a file, it prints the one that the member had at the start.
    pub(super) fn report(&self, in_file: Option<i64>) {
        let (endpoint, member) = (&self.endpoint, self.member.as_ref());
        let source = match member {
            Ok((name, _)) => format!("member {name} ({endpoint})"),
            Err(_) => endpoint.clone(),
        };
        let revision = match (in_file, member) {
            (Some(revision), _) => format!(" at revision {revision}"),
            (None, Ok((_, it))) => format!(" at about revision {}", it.response.header.revision),
            (None, Err(_)) => String::new(),
        };
        report(&format!("Snapshot of {source}{revision}"));

        match &self.outdated {
            Ok(None) => {}
            Ok(Some(outdated)) => warn(&format!("its site {outdated}")),
            Err(error) => report_unchecked(&format!("whether its site is the primary: {error}")),
        }
        match member.map(|(_, it)| (it.response.leader, &it.condition)) {
            Ok((0, _)) => warn("the member knows no leader"),
            Ok((_, Some(condition))) => warn(&format!("the member's condition is {condition}")),
            Ok((_, None)) => {}
            Err(error) => report_unchecked(&format!("whether the member is current: {error}")),
        }
    }
}

/// Whether all endpoints are known to be client URLs of one cluster.
async fn is_one_site(client: &Client) -> bool {
    client.members_serializable().await.is_ok_and(|list| {
        let urls = Vec::from_iter(list.members.iter().flat_map(|it| &it.client_urls));
        client.endpoints().iter().all(|it| urls.contains(&it))
    })
}

/// The name and the status of a member. One that lists no members, as a learner, goes by its id.
async fn identify(member: &Client) -> Result<(String, Status), Error> {
    let status = Status::from(member.status().await?);
    let id = status.response.header.member_id;
    let listed = match status.response.is_learner {
        true => Vec::new(),
        false => member.members_serializable().await?.members,
    };
    let name = listed.into_iter().find(|it| it.id == id).map(|it| it.name);
    Ok((name.unwrap_or_else(|| format!("{id:x}")), status))
}

fn warn(cause: &str) {
    report(&format!(
        "Warning: the snapshot may lack recent writes, because {cause}."
    ));
}
