//! The Helm chart's preStop hook, which delays the stop of a member. It changes nothing in the
//! cluster.
//!
//! A PodDisruptionBudget counts pods, not members. After a scale-down it allows an eviction at
//! once, although the departed members count for the quorum until the leader removes them. So an
//! evicted member keeps running until then. The pod's grace period bounds the wait.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use keystead_client::{Client, ConnectOptions, Member};
use tokio::task::JoinSet;
use tokio::time::sleep;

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

struct Voter {
    is_permanent: bool,
    is_up: bool,
}

/// Runs the hook. The arguments begin with [`COMMAND`].
pub fn run(args: &[OsString]) -> ExitCode {
    let waited = block_on(PreStop::parse_from(args).wait());
    waited.map_or_else(|failure| failure.report(&[]), |()| ExitCode::SUCCESS)
}

impl PreStop {
    async fn wait(self) -> Result<()> {
        sleep(DRAIN_TIME).await;
        let client = Client::lazy(ConnectOptions::from_profile(&self.profile)?)?;
        let local = client.at(&self.endpoint)?.with_deadline(CALL_TIMEOUT);
        let listed = local.members_of_one().await?;
        let temporary = Vec::from_iter(listed.members.iter().filter(|it| !self.is_permanent(it)));
        if temporary.is_empty() || temporary.iter().any(|it| it.id == listed.header.member_id) {
            return Ok(());
        }
        loop {
            // The first pause lets the members stop whose pods were deleted together with this one.
            sleep(DRAIN_TIME).await;
            if !must_stay(&self.voters(&local).await?) {
                return Ok(());
            }
        }
    }

    async fn voters(&self, local: &Client) -> Result<Vec<Voter>> {
        let listed = local.members_of_one().await?;
        let mut checks = JoinSet::new();
        for member in listed.members.iter().filter(|it| !it.is_learner) {
            let is_permanent = self.is_permanent(member);
            let client = match member.id == listed.header.member_id {
                true => Some(local.clone()),
                false => member
                    .client_urls
                    .first()
                    .and_then(|url| local.at(url).ok()),
            };
            checks.spawn(async move {
                let is_up = match client {
                    Some(client) => client.with_deadline(CALL_TIMEOUT).status().await.is_ok(),
                    None => false,
                };
                Voter {
                    is_permanent,
                    is_up,
                }
            });
        }
        Ok(checks.join_all().await)
    }

    fn is_permanent(&self, member: &Member) -> bool {
        self.permanent.contains(&member.name)
    }
}

/// Whether the quorum needs every running voter, and the leader is about to remove one that is
/// down.
fn must_stay(voters: &[Voter]) -> bool {
    let running = voters.iter().filter(|it| it.is_up).count();
    running == voters.len() / 2 + 1 && voters.iter().any(|it| !it.is_up && !it.is_permanent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_stays_only_while_that_saves_the_quorum_until_a_removal() {
        // The first three voters are permanent.
        for (states, expected) in [
            ("up up up down down", true),
            ("up up up down", true),
            ("up up up", false),
            ("up up up up down", false),
            ("up down down up up", false),
            ("up up down down down", false),
        ] {
            let voters = states.split(' ').enumerate().map(|(index, state)| Voter {
                is_permanent: index < 3,
                is_up: state == "up",
            });
            assert_eq!(must_stay(&Vec::from_iter(voters)), expected, "{states}");
        }
    }
}
