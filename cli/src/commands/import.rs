//! `import`: writes the keys of a file that `export` has printed.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read};
use std::path::PathBuf;

use clap::Args;
use keystead_client::text_file::decode;
use keystead_history::{self as history, File};

use crate::command_error::{CommandError, Exit, Result};
use crate::commands::plan_options::PlanOptions;
use crate::context::{Context, bytes};

/// Imports an exported file: writes the keys that differ from the cluster's, in one revision if they fit
#[derive(Args)]
#[command(after_help = "Example: keystead import config.json --prune --dry-run")]
pub struct Import {
    /// The file in JSON or YAML, or - for stdin
    file: PathBuf,
    /// Replace the file's prefix by this one
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<OsString>,
    /// Delete the keys under the prefix that are not in the file, unless they have a lease
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    options: PlanOptions,
}

impl Import {
    pub async fn run(self, context: Context) -> Result<()> {
        let invalid = |why| {
            let message = format!("{}: {why}", self.file.display());
            CommandError::new(Exit::InvalidInput, message)
        };
        let file = self.read().map_err(invalid)?;
        let import = history::Import {
            prefix: self.prefix.as_deref().map(bytes),
            is_prefix_raw: self.options.raw_prefix,
            prune: self.prune,
        };
        let plan = import.plan(&context.client, file).await?;
        self.options.apply(&context, plan).await.map(drop)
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
