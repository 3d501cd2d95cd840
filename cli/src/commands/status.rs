//! `status`: prints the verdict on the cluster, and fails unless all is well.

use clap::Args;
use keystead_status::Report;

use crate::command_error::{CommandError, Result};
use crate::context::Context;
use crate::output::answer::Answer;

/// Says whether the cluster is well, and if not, what to do
#[derive(Args)]
#[command(after_help = "\
It asks every member, needs no quorum, and exits with 1 unless all is well.

Example: keystead status -w json")]
pub struct StatusCommand {}

impl StatusCommand {
    pub async fn run(self, context: Context) -> Result<()> {
        let report = Report::of(&context.options).await?;
        context.print(&Answer::Verdict(&report))?;
        match report.is_healthy() {
            true => Ok(()),
            false => Err(CommandError::already_reported()),
        }
    }
}
