//! `status`: prints a diagnosis of the cluster, and fails unless the cluster is healthy.

use clap::Args;
use keystead_status::{Cluster, Report};

use crate::command_error::{CommandError, Result};
use crate::context::Context;
use crate::output::response::Response;
use crate::verdict::report_unchecked;

/// Reports whether the cluster is healthy, and how to fix any problems
#[derive(Args)]
#[command(after_help = "\
The command queries every member, does not need a quorum, and exits with 1 unless the cluster is healthy.

Example: keystead status -w json")]
pub struct StatusCommand {}

impl StatusCommand {
    pub async fn run(self, context: Context) -> Result<()> {
        let report = Report::of(&context.options).await?;
        context.print(&Response::ClusterStatus(&report))?;
        for what in report.cluster.iter().flat_map(Cluster::unchecked) {
            report_unchecked(&what);
        }
        match report.is_healthy() {
            true => Ok(()),
            false => Err(CommandError::already_reported()),
        }
    }
}
