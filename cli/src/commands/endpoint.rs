//! `endpoint`: checks each member separately.

use clap::{Args, Subcommand};
use keystead_client::{Alarm, AlarmKind, Client, Kind};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::output::response::{Health, Response};
use crate::revision_or_time::RevisionOrTime;
use crate::terminal::report;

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
    /// Checks that a linearizable read succeeds and no alarm is active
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
        let endpoints = context.each_endpoint(self.cluster).await?;
        match self.query {
            Query::Health => health(&context, endpoints).await,
            Query::Status => status(&context, endpoints).await,
            Query::Hashkv { rev } => {
                let revision = rev.last(&context.client, true).await?;
                hash(&context, endpoints, revision).await
            }
        }
    }
}

/// Checks all endpoints at the same time, so that a dead one does not delay the others.
async fn health(context: &Context, endpoints: Vec<String>) -> Result<()> {
    let mut checks = JoinSet::new();
    for (at, endpoint) in endpoints.into_iter().enumerate() {
        let client = context.at(&endpoint)?;
        checks.spawn(async move { (at, check_health(client, endpoint).await) });
    }
    let mut results = checks.join_all().await;
    results.sort_by_key(|(at, _)| *at);
    let results: Vec<Health> = results.into_iter().map(|(_, health)| health).collect();
    context.print(&Response::Health(&results))?;
    if results.iter().any(|health| health.error.is_some()) {
        let causes = results.iter().flat_map(|health| &health.error);
        return Err(CommandError::new(Exit::Error, "unhealthy cluster").caused_by(causes));
    }
    Ok(())
}

async fn check_health(client: Client, endpoint: String) -> Health {
    let began = Instant::now();
    let read = client.get("health").await;
    let took = began.elapsed();
    let error = match read {
        Err(error) if error.kind != Kind::PermissionDenied => Some(error.message),
        // A denied read is healthy too, because the permission check needs a quorum.
        Ok(_) | Err(_) => match client.alarms().await {
            Ok(alarms) if alarms.alarms.is_empty() => None,
            Ok(alarms) => Some(active(&alarms.alarms)),
            Err(_) => Some("Unable to fetch the alarm list".to_owned()),
        },
    };
    Health {
        endpoint,
        took,
        error,
    }
}

fn active(alarms: &[Alarm]) -> String {
    let names = alarms.iter().map(|alarm| match alarm.kind {
        AlarmKind::NoSpace => "NOSPACE ",
        AlarmKind::Corrupt => "CORRUPT ",
        _ => "UNKNOWN ",
    });
    format!("Active Alarm(s): {}", names.collect::<String>())
}

async fn status(context: &Context, endpoints: Vec<String>) -> Result<()> {
    let mut results = Vec::new();
    let mut causes = Vec::new();
    for endpoint in endpoints {
        match context.at(&endpoint)?.status().await {
            Ok(status) => results.push((endpoint, status)),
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
    if causes.is_empty() {
        Ok(())
    } else {
        Err(CommandError::already_reported().caused_by(&causes))
    }
}

async fn hash(context: &Context, endpoints: Vec<String>, revision: i64) -> Result<()> {
    let mut results = Vec::new();
    let mut failed = None;
    for endpoint in endpoints {
        match context.at(&endpoint)?.hash(revision).await {
            Ok(hash) => results.push((endpoint, hash)),
            Err(error) => {
                let why = &error.message;
                report(&format!(
                    "Failed to get the hash of endpoint {endpoint} ({why})"
                ));
                failed = Some(error);
            }
        }
    }
    context.print(&Response::Hashes(&results))?;
    failed.map_or(Ok(()), |error| Err(error.into()))
}
