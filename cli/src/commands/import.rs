//! `import`: writes the keys of a file that `export` has printed.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read};
use std::path::PathBuf;

use clap::Args;
use keystead_client::text_file::decode;
use keystead_history::{Action, File, import};

use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::answer::Answer;

/// Writes those keys of an exported file that differ from the cluster's
#[derive(Args)]
#[command(after_help = "Example: keystead import config.json --prune --dry-run")]
pub struct Import {
    /// The file, or - for the standard input
    file: PathBuf,
    /// Replace the file's prefix by this one
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<OsString>,
    /// Delete the keys with the prefix that the file lacks, unless they have a lease
    #[arg(long)]
    prune: bool,
    /// Only print what would be done
    #[arg(long)]
    dry_run: bool,
}

impl Import {
    pub async fn run(self, context: Context) -> Result<()> {
        let invalid = |why| {
            let message = format!("{}: {why}", self.file.display());
            CommandError::new(Exit::InvalidInput, message)
        };
        let mut file = self.read().map_err(invalid)?;
        if let Some(prefix) = &self.prefix {
            file = file.moved_to(bytes(prefix));
        }
        let plan = import(&context.client, file, self.prune).await?;
        let done = match self.dry_run {
            true => plan.preview(),
            false => plan.apply(&context.client).await?,
        };
        context.print(&Answer::Written {
            report: &done,
            dry_run: self.dry_run,
        })?;
        let mut actions = done.items.iter().map(|item| item.action);
        if actions.any(|action| matches!(action, Action::KeepLater(_))) {
            let message =
                "another client has changed keys during the import; repeat it to overwrite them";
            return Err(CommandError::new(Exit::Error, message));
        }
        Ok(())
    }

    fn read(&self) -> Result<File, String> {
        let mut bytes = Vec::new();
        let read = match self.file.as_os_str() == "-" {
            true => io::stdin().read_to_end(&mut bytes),
            false => fs::File::open(&self.file).and_then(|mut it| it.read_to_end(&mut bytes)),
        };
        read.map_err(|error| error.to_string())?;
        let text =
            decode(&bytes).ok_or("the file is neither UTF-8 nor UTF-16; save it as UTF-8")?;
        File::parse(&text).map_err(|error| error.to_string())
    }
}
