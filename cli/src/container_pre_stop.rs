//! The Helm chart's preStop hook, which delays the stop of a member while the quorum needs it. It
//! changes nothing in the cluster, and the pod's grace period bounds the wait.
//!
//! Kubernetes stops such a member in two cases. A rollout ignores unready pods with a lower number.
//! And a PodDisruptionBudget counts pods, so after a scale-down it allows an eviction although the
//! departed members still count for the quorum.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use keystead_client::{Client, ConnectOptions, Member};
use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::command_error::Result;
use crate::commands::block_on;

/// The argument that runs the hook. Only the chart uses it, so the help does not list it.
pub const COMMAND: &str = "container-pre-stop";
/// A Service still sends new connections to a pod for a moment after its deletion.
const DRAIN_TIME: Duration = Duration::from_secs(3);
/// A member that takes longer to respond counts as down.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Parser)]
struct PreStop {
    /// A profile for all members
    #[arg(long)]
    profile: PathBuf,
    /// The client URL of the member that will stop
    #[arg(long)]
    endpoint: String,
    /// The names in --initial-cluster. The leader never removes these members
    #[arg(long, value_delimiter = ',', required = true)]
    permanent: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Voter {
    Down,
    /// It responds, but has no leader or reports a fault.
    Unfit,
    Fit,
}

/// Runs the hook. The arguments begin with [`COMMAND`].
pub fn run(args: &[OsString]) -> ExitCode {
    let waited = block_on(PreStop::parse_from(args).wait());
    waited.map_or_else(|failure| failure.report(&[]), |()| ExitCode::SUCCESS)
}

impl PreStop {
    async fn wait(self) -> Result<()> {
        tokio::join!(self.wait_for_others(), sleep(DRAIN_TIME)).0
    }

    /// The first check comes before any pod has drained, so the pods of a healthy cluster that are
    /// deleted together do not wait for each other.
    async fn wait_for_others(&self) -> Result<()> {
        let client = Client::lazy(ConnectOptions::from_profile(&self.profile)?)?;
        let local = client.at(&self.endpoint)?.with_deadline(CALL_TIMEOUT);
        let listed = local.members_of_one().await?;
        let mut temporary = listed
            .members
            .iter()
            .filter(|it| !self.permanent.contains(&it.name))
            .peekable();
        if temporary.peek().is_some() && temporary.all(|it| it.id != listed.header.member_id) {
            // Lets those members stop whose pods a scale-down has just deleted.
            sleep(2 * DRAIN_TIME).await;
        }
        while must_stay(&other_voters(&local).await?) {
            sleep(DRAIN_TIME).await;
        }
        Ok(())
    }
}

/// Empty if the local member is no voter.
async fn other_voters(local: &Client) -> Result<Vec<Voter>> {
    let listed = local.members_of_one().await?;
    let voters = listed.members.into_iter().filter(|it| !it.is_learner);
    let (own, others): (Vec<_>, Vec<_>) = voters.partition(|it| it.id == listed.header.member_id);
    let mut checks = JoinSet::new();
    for member in others.into_iter().filter(|_| !own.is_empty()) {
        let checked = timeout(CALL_TIMEOUT, check(local.clone(), member));
        checks.spawn(async { checked.await.ok().flatten().unwrap_or(Voter::Down) });
    }
    Ok(checks.join_all().await)
}

async fn check(client: Client, member: Member) -> Option<Voter> {
    let url = member.client_urls.first()?;
    // `helm uninstall` removes the pods' names, which ends the wait. The client would continue with
    // their last addresses.
    lookup_host(url.split_once("://")?.1).await.ok()?.next()?;
    let status = client.at(url).ok()?.status().await.ok()?;
    let has_fault = status.errors.iter().any(|it| it.starts_with("condition:"));
    Some(if status.leader == 0 || has_fault {
        Voter::Unfit
    } else {
        Voter::Fit
    })
}

/// Whether there is a quorum with this member, and one without it only when others recover.
fn must_stay(others: &[Voter]) -> bool {
    let voters = others.len() + 1;
    let quorum = voters / 2 + 1;
    let count = |state| others.iter().filter(|it| **it == state).count();
    voters - count(Voter::Down) >= quorum && count(Voter::Fit) < quorum && others.len() >= quorum
}

#[cfg(test)]
mod tests {
    use super::Voter::{Down, Fit, Unfit};
    use super::*;

    #[test]
    fn a_member_stays_only_while_that_saves_the_quorum() {
        for (others, expected) in [
            (&[][..], false),
            (&[Fit], false),
            (&[Fit, Fit], false),
            (&[Fit, Down], true),
            (&[Fit, Unfit], true),
            (&[Unfit, Down], true),
            (&[Down, Down], false),
            (&[Fit, Fit, Down], true),
            (&[Fit, Fit, Fit, Down], false),
            (&[Fit, Fit, Down, Down], true),
            (&[Fit, Down, Down, Down], false),
        ] {
            assert_eq!(must_stay(others), expected, "{others:?}");
        }
    }
}
