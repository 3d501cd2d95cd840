//! `standby`: shows how far a standby is behind its source, and changes which of the two clusters
//! serves clients.

use std::time::Duration;

use clap::Subcommand;
use futures::future::join_all;
use keystead_checklist as checklist;
use keystead_client::bytes::Bytes;
use keystead_client::relay::Relay;
use keystead_client::{CallOptions, Client, Error, Kind, Outcome};
use keystead_proto::internal::Role;
use keystead_proto::replication::{
    AbortRequest, AbortResponse, DemoteRequest, PromoteRequest, PromoteResponse, ResumeRequest,
    StatusRequest, StatusResponse,
};
use keystead_server::offline::LOST_REVISIONS;
use keystead_status::Member;
use prost::Message;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::output::response::Response;
use crate::terminal::report;
use crate::verdict::conclude;

const STATUS: &str = "/keystead.replication.Replication/Status";
const PROMOTE: &str = "/keystead.replication.Replication/Promote";
const DEMOTE: &str = "/keystead.replication.Replication/Demote";
const ABORT: &str = "/keystead.replication.Replication/Abort";
const RESUME: &str = "/keystead.replication.Replication/Resume";

/// The default time limit of a promotion. It exceeds the member's limit for a stalled step, whose
/// error has the cause.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The same for an abort, which calls the source a few times.
const ABORT_TIMEOUT: Duration = Duration::from_secs(60);

/// Shows the replication lag of a standby cluster, and performs a switchover or failover
#[derive(Subcommand)]
#[command(after_help = "\
`keystead serve --standby-of URLS` starts a standby.

Example: keystead standby status")]
pub enum Standby {
    /// Shows the cluster's role and its lag. Fails if there is a problem, or if a member of a
    /// standby is not healthy
    #[command(after_help = "Example: keystead standby status -w json")]
    Status,
    /// Performs a switchover: stops writes on the source, waits for its last change, and makes the
    /// standby the primary
    #[command(after_help = "\
The command is safe to repeat, and waits up to 15 minutes unless --command-timeout is given.

Example: keystead --endpoints 10.0.1.1:2379 standby promote")]
    Promote {
        /// Fail over without waiting for the source, which must be down. Its last writes may be
        /// lost, and existing leases cannot be renewed
        #[arg(long)]
        force: bool,
        /// With --force: add this to the revision, instead of taking the new one from the clock. It
        /// must exceed the number of lost writes
        #[arg(long, value_name = "N", requires = "force")]
        bump_revision: Option<u64>,
    },
    /// Makes the cluster refuse all reads and writes, so that another one can take over
    #[command(after_help = "\
If no other cluster has taken over, `keystead standby promote --force --bump-revision 0` undoes it.

Example: keystead --endpoints 10.0.0.1:2379 standby demote")]
    Demote,
    /// Aborts a promotion that is in progress or was interrupted, and lets the source accept writes
    /// again
    #[command(after_help = "Example: keystead --endpoints 10.0.1.1:2379 standby abort")]
    Abort,
    /// Resumes replication from a source that has lost data, or lets a superseded primary accept
    /// writes again
    #[command(after_help = "\
The standby compares itself with a new snapshot, and may then delete the keys that the source lacks. Save a snapshot first.

Example: keystead --endpoints 10.0.1.1:2379 standby resume")]
    Resume,
}

impl Standby {
    pub async fn run(self, context: Context) -> Result<()> {
        match self {
            Standby::Status => {
                // A member without a leader can tell its status too.
                let client = context.client.with_options(CallOptions {
                    requires_leader: false,
                    ..context.client.call_options()
                });
                let status = status(&client).await?;
                context.print(&Response::Standby(&status))?;
                match (status.problem.is_empty(), status.role()) {
                    (false, _) => Err(CommandError::already_reported()),
                    (true, Role::Standby | Role::Loading) => check_members(&context).await,
                    (true, Role::Primary | Role::Demoted) => Ok(()),
                }
            }
            Standby::Promote {
                force,
                bump_revision,
            } => {
                // A cluster that cannot be reached or has no leader fails here, within the usual
                // time limit.
                status(&context.client).await?;
                let request = PromoteRequest {
                    force,
                    bump_revision: bump_revision.unwrap_or(LOST_REVISIONS),
                    bump_to_clock: bump_revision.is_none(),
                };
                let limit = context.explicit_timeout.unwrap_or(PROMOTION_TIMEOUT);
                let promoted: PromoteResponse =
                    change(&context.client.with_deadline(limit), PROMOTE, request).await?;
                warn(&promoted.warnings);
                context.print(&Response::Promoted(&promoted))
            }
            Standby::Demote => {
                let demoted = change(&context.client, DEMOTE, DemoteRequest {}).await?;
                context.print(&Response::Demoted(&demoted))
            }
            Standby::Abort => {
                status(&context.client).await?;
                let limit = context.explicit_timeout.unwrap_or(ABORT_TIMEOUT);
                let client = context.client.with_deadline(limit);
                let aborted: AbortResponse = change(&client, ABORT, AbortRequest {}).await?;
                warn(&aborted.warnings);
                context.print(&Response::Aborted(&aborted))
            }
            Standby::Resume => {
                let resumed = change(&context.client, RESUME, ResumeRequest {}).await?;
                context.print(&Response::Resumed(&resumed))
            }
        }
    }
}

/// `endpoint health` fails on a standby, so this decides whether an upgrade may stop the next member.
async fn check_members(context: &Context) -> Result<()> {
    let cluster = keystead_status::standby(&context.options).await;
    let cluster = cluster.map_err(|failures| {
        let causes = failures.iter().map(|it| format!("\n  {it}"));
        let message = format!("the members cannot be checked{}", String::from_iter(causes));
        CommandError::new(Exit::Error, message)
    })?;
    let mut checklist = cluster.check_members(&context.client).await;

    if checklist.verdict().is_ok() {
        // Each member has its own flags and its own connection to the source.
        let ask = async |(member, address): (&Member, &str)| {
            (member.name.clone(), replication_at(context, address).await)
        };
        for (name, outcome) in join_all(cluster.responding_voters().map(ask)).await {
            checklist.record(name, outcome);
        }
    }
    conclude(&checklist, "not all members of the standby are healthy").map(drop)
}

async fn replication_at(context: &Context, address: &str) -> checklist::Outcome {
    match async { status(&context.at(address)?).await }.await {
        Ok(status) if status.problem.is_empty() => checklist::Outcome::Confirmed,
        Ok(status) => checklist::Outcome::Failed(status.problem),
        Err(error) => checklist::Outcome::Unknown(error.message().to_owned()),
    }
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        report(&format!("Warning: {warning}"));
    }
}

pub(super) async fn status(client: &Client) -> Result<StatusResponse> {
    let request = StatusRequest {}.encode_to_vec();
    decode(Relay::new(client, None).read(STATUS, &request).await)
}

async fn change<A: Message + Default>(
    client: &Client,
    method: &'static str,
    request: impl Message,
) -> Result<A> {
    let request = request.encode_to_vec();
    decode(Relay::new(client, None).write(method, &request).await)
}

fn decode<A: Message + Default>(response: Result<Bytes, Error>) -> Result<A> {
    let failed = |message: String| CommandError::new(Exit::Error, message);
    match response {
        Ok(response) => A::decode(response).map_err(|error| failed(error.to_string())),
        Err(error) if error.kind == Kind::Unimplemented => Err(failed(format!(
            "{} is etcd or an older Keystead: --endpoints must specify a cluster that can be a standby",
            error.endpoint
        ))),
        Err(error) if error.outcome == Outcome::Unknown && error.kind != Kind::PermissionDenied => {
            Err(failed(format!(
                "{}; the change may still happen, and the command is safe to repeat",
                error.message
            )))
        }
        Err(error) => Err(error.into()),
    }
}
