//! `endpoint`: checks each member separately.

use std::time::Duration;

use clap::{Args, Subcommand};
use keystead_checklist::{Checklist, Outcome};
use keystead_client::{Alarm, AlarmKind, Client, Header, Kind, Member};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::output::response::{Health, Response};
use crate::revision_or_time::RevisionOrTime;
use crate::terminal::report;
use crate::verdict::{conclude, report_unchecked};

/// Checks each endpoint separately
#[derive(Args)]
#[command(after_help = "Example: keystead endpoint status --cluster -w table")]
pub struct Endpoint {
    /// Check all members of the cluster
    #[arg(long, global = true)]
    cluster: bool,
    #[command(subcommand)]
    query: Query,
}

#[derive(Subcommand)]
enum Query {
    /// Checks that a linearizable read succeeds, writes commit and no alarm is active
    #[command(after_help = "Example: keystead endpoint health --cluster")]
    Health,
    /// Shows version, sizes, leader and Raft state
    #[command(after_help = "Example: keystead endpoint status -w json")]
    Status,
    /// Shows the hash of the keys and their history
    #[command(after_help = "Example: keystead endpoint hashkv --cluster --rev 1000")]
    Hashkv {
        /// Last revision or time to include. 0 means the newest
        #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
        rev: RevisionOrTime,
    },
}

impl Endpoint {
    pub async fn run(self, context: Context) -> Result<()> {
        let (endpoints, members) = context.each_endpoint(self.cluster).await?;
        let mut progress = Progress {
            checklist: Checklist::of(endpoints.clone()),
            unseen: members,
        };
        let failure = match self.query {
            Query::Health => health(&context, endpoints, &mut progress).await?,
            Query::Status => status(&context, endpoints, &mut progress).await?,
            Query::Hashkv { rev } => {
                let revision = rev.last(&context.client, true).await?;
                hash(&context, endpoints, revision, &mut progress).await?
            }
        };
        progress.conclude(failure)
    }
}

/// The endpoints that must respond, and the members that should be behind them.
struct Progress {
    checklist: Checklist<String>,
    /// With `--cluster`, the members that have not responded.
    unseen: Vec<Member>,
}

impl Progress {
    fn confirm(&mut self, endpoint: &str, response: &Header) {
        self.checklist
            .record(endpoint.to_owned(), Outcome::Confirmed);
        self.unseen.retain(|it| it.id != response.member_id);
    }

    /// `failure` is etcdctl's error, if an endpoint has failed.
    fn conclude(self, failure: Option<CommandError>) -> Result<()> {
        if let Some(failure) = failure {
            return Err(failure);
        }
        conclude(&self.checklist, "not all endpoints were checked")?;
        // etcdctl succeeds in both cases. etcd's gRPC proxy lists itself, without an id.
        for member in self.unseen.into_iter().filter(|it| it.id != 0) {
            let cause = match member.client_urls.is_empty() {
                true => "it has not started",
                false => "its client URLs lead to another member",
            };
            report_unchecked(&format!("member {:x}: {cause}", member.id));
        }
        Ok(())
    }
}

/// Checks all endpoints at the same time, so that a dead one does not delay the others.
async fn health(
    context: &Context,
    endpoints: Vec<String>,
    progress: &mut Progress,
) -> Result<Option<CommandError>> {
    let mut checks = JoinSet::new();
    for (at, endpoint) in endpoints.iter().enumerate() {
        let client = context.at(endpoint)?;
        checks.spawn(async move { (at, check_health(client).await) });
    }
    let mut checked = checks.join_all().await;
    checked.sort_by_key(|(at, _)| *at);

    let mut results = Vec::new();
    for (endpoint, (_, (took, response))) in endpoints.into_iter().zip(checked) {
        if let Ok(header) = &response {
            progress.confirm(&endpoint, header);
        }
        results.push(Health {
            endpoint,
            took,
            error: response.err(),
        });
    }
    context.print(&Response::Health(&results))?;
    let causes = Vec::from_iter(results.iter().flat_map(|health| &health.error));
    let failure = CommandError::new(Exit::Error, "unhealthy cluster");
    Ok((!causes.is_empty()).then(|| failure.caused_by(causes)))
}

/// Returns the duration of the read, and the header of the last response or the problem.
async fn check_health(client: Client) -> (Duration, Result<Header, String>) {
    let began = Instant::now();
    let read = client.get("health").await;
    let took = began.elapsed();
    let response = match read {
        Err(error) if error.kind != Kind::PermissionDenied => Err(error.message),
        // A denied read is healthy too, because the permission check needs a quorum.
        Ok(_) | Err(_) => match client.alarms().await {
            Ok(alarms) if alarms.alarms.is_empty() => Ok(alarms.header),
            Ok(alarms) => Err(active(&alarms.alarms)),
            Err(_) => Err("Unable to fetch the alarm list".to_owned()),
        },
    };
    (took, response)
}

fn active(alarms: &[Alarm]) -> String {
    let names = alarms.iter().map(|alarm| match alarm.kind {
        AlarmKind::NoSpace => "NOSPACE ",
        AlarmKind::Corrupt => "CORRUPT ",
        _ => "UNKNOWN ",
    });
    format!("Active Alarm(s): {}", names.collect::<String>())
}

async fn status(
    context: &Context,
    endpoints: Vec<String>,
    progress: &mut Progress,
) -> Result<Option<CommandError>> {
    let mut results = Vec::new();
    let mut causes = Vec::new();
    for endpoint in endpoints {
        match context.at(&endpoint)?.status().await {
            Ok(status) => {
                progress.confirm(&endpoint, &status.header);
                results.push((endpoint, status));
            }
            Err(error) => {
                let why = error.message;
                report(&format!(
                    "Failed to get the status of endpoint {endpoint} ({why})"
                ));
                causes.push(why);
            }
        }
    }
    context.print(&Response::Statuses(&results))?;
    Ok((!causes.is_empty()).then(|| CommandError::already_reported().caused_by(&causes)))
}

async fn hash(
    context: &Context,
    endpoints: Vec<String>,
    revision: i64,
    progress: &mut Progress,
) -> Result<Option<CommandError>> {
    let mut results = Vec::new();
    let mut failure = None;
    for endpoint in endpoints {
        match context.at(&endpoint)?.hash(revision).await {
            Ok(hash) => {
                progress.confirm(&endpoint, &hash.header);
                results.push((endpoint, hash));
            }
            Err(error) => {
                let why = &error.message;
                report(&format!(
                    "Failed to get the hash of endpoint {endpoint} ({why})"
                ));
                failure = Some(error.into());
            }
        }
    }
    context.print(&Response::Hashes(&results))?;
    Ok(failure)
}
