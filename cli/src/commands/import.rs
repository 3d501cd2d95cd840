//! `import`: writes the keys of a configuration file or an export.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Read};
use std::path::PathBuf;

use clap::Args;
use keystead_history::{self as history, File, Format};

use crate::command_error::{CommandError, Exit, Result};
use crate::commands::plan_options::PlanOptions;
use crate::context::{Context, bytes};
use crate::terminal::notice;

/// Imports a configuration file or an export: writes the keys that differ, in one revision if they
/// fit
#[derive(Args)]
#[command(after_help = "\
It reads JSON, YAML, TOML, .env and .properties files, and the output of `keystead export`, `consul kv export` and `etcdctl get -w json`. Nested maps become paths, such as db/hosts[0]. A list replaces the stored list whole.

Example: keystead import application.yml --prefix config/app/ --prune --dry-run")]
pub struct Import {
    /// The file, or - for stdin
    file: PathBuf,
    /// json, yaml, toml, env, properties, consul, etcdctl or export
    /// [default: by the file's name and shape]
    #[arg(long, value_name = "NAME")]
    format: Option<Format>,
    /// Put this before each key. It replaces the prefix in a file of `keystead export`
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
        let name = self.file.file_name().unwrap_or_default().to_string_lossy();
        let (file, warnings) =
            history::read_file(&name, &bytes, self.format).map_err(|it| it.to_string())?;
        for warning in warnings {
            notice(&format!("warning: {}: {warning}", self.file.display()));
        }
        Ok(file)
    }
}
