//! `compaction`: deletes old history.

use clap::Args;
use keystead_client::Compact;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::revision_or_time::RevisionOrTime;

/// Deletes the history before a revision or a time
#[derive(Args)]
#[command(after_help = "Example: keystead compaction 1000")]
pub struct Compaction {
    /// The oldest revision or time to keep
    #[arg(value_name = "REVISION|TIME", num_args = 0.., allow_negative_numbers = true)]
    args: Vec<String>,
    /// Wait until the history is removed from the store
    #[arg(long)]
    physical: bool,
}

impl Compaction {
    pub async fn run(self, context: Context) -> Result<()> {
        let [revision] = &self.args[..] else {
            return Err(CommandError::arguments(
                "compaction command needs 1 argument",
            ));
        };
        let target: RevisionOrTime = revision
            .parse()
            .map_err(|why| CommandError::new(Exit::Error, format!("{revision:?}: {why}")))?;
        let revision = target.last(&context.client, false).await?;
        let compact = Compact {
            revision,
            physical: self.physical,
        };
        context.client.compact(compact).await?;
        context
            .printer
            .etcdctl_line(&format!("compacted revision {revision}"))
    }
}
