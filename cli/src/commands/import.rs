//! `import`: writes the keys of a configuration file or an export.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, Read};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::{Args, Command};
use keystead_client::text_file;
use keystead_history::{self as history, File, Format};

use crate::arguments::refuse_empty_prefix;
use crate::command_error::{CommandError, Exit, Result};
use crate::commands::plan_options::PlanOptions;
use crate::context::{Context, bytes};
use crate::terminal::notice;

/// Imports a configuration file or an export: writes the keys that differ, in one revision if they
/// fit
#[derive(Args)]
#[command(after_help = "\
It reads JSON, YAML, TOML, .env and .properties files, and the output of `keystead export`, `consul kv export` and `etcdctl get -w json`. With --key, a file of any format is one value, which `keystead get KEY --raw` returns. Otherwise nested maps become paths, such as db/hosts[0]. A list replaces the stored list whole.

Example: keystead import application.yml --key config/application.yml --diff
Example: keystead import application.yml --prefix config/app/ --prune --dry-run")]
pub struct Import {
    /// The file, or - for stdin
    file: PathBuf,
    /// json, yaml, toml, env, properties, consul, etcdctl or export
    /// [default: by the file's name and shape]
    #[arg(long, value_name = "NAME")]
    format: Option<Format>,
    /// Store the file unchanged under this one key, after validating it if its format is known.
    /// --key KEY means the same, unless it is the private key of --cert or ETCDCTL_CERT
    #[arg(long, value_name = "KEY", conflicts_with_all = ["prefix", "prune"])]
    to_key: Option<OsString>,
    /// Put this before each key. It replaces the prefix in a file of `keystead export`
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<OsString>,
    /// Delete the keys under the prefix that are not in the file, unless they have a lease
    #[arg(long)]
    prune: bool,
    /// Show the changes of the values as a unified diff. They may contain secrets
    #[arg(long)]
    diff: bool,
    #[command(flatten)]
    options: PlanOptions,
}

impl Import {
    /// Refuses a `--key` that belongs to a certificate, but was evidently meant as `--to-key`.
    /// Without TLS or before a second `--key`, nothing would read it, and the file would be
    /// flattened instead.
    pub fn check_private_key(&self, args: &[OsString]) -> Result<()> {
        if self.to_key.is_some() || self.prefix.is_some() {
            return Ok(());
        }
        let mut keys = key_options(args).filter_map(|(index, rest)| match rest {
            [] => args.get(index + 1).map(Path::new),
            [_, value @ ..] => Some(Path::new(OsStr::from_bytes(value))),
        });
        match keys.find(|key| is_no_private_key(key)) {
            Some(key) => Err(CommandError::arguments(format!(
                "with --cert or ETCDCTL_CERT, --key is a file with a private key, which {} is not; \
                 --to-key KEY stores a file whole",
                key.display()
            ))),
            None => Ok(()),
        }
    }

    pub async fn run(self, context: Context) -> Result<()> {
        if let Some(prefix) = &self.prefix {
            refuse_empty_prefix(prefix, self.options.raw_prefix)?;
        }
        let invalid = |why| {
            let message = format!("{}: {why}", self.file.display());
            CommandError::new(Exit::InvalidInput, message)
        };
        let file = self.read().map_err(invalid)?;
        let import = history::Import {
            prefix: self.prefix.as_deref().map(bytes),
            is_prefix_raw: self.options.raw_prefix,
            prune: self.prune,
            with_values: self.diff,
        };
        let plan = import.plan(&context.client, file).await?;
        self.options.apply(&context, plan).await.map(drop)
    }

    fn read(&self) -> Result<File, String> {
        let mut contents = Vec::new();
        let read = match self.file.as_os_str() == "-" {
            true => io::stdin().read_to_end(&mut contents),
            false => fs::File::open(&self.file).and_then(|mut it| it.read_to_end(&mut contents)),
        };
        read.map_err(|error| error.to_string())?;
        let name = self.file.file_name().unwrap_or_default().to_string_lossy();
        let parsed = match &self.to_key {
            Some(key) => history::read_whole_file(&name, contents.into(), self.format, bytes(key)),
            None => history::read_file(&name, &contents, self.format),
        };
        let (file, warnings) = parsed.map_err(|it| it.to_string())?;
        for warning in warnings {
            notice(&format!("warning: {}: {warning}", self.file.display()));
        }
        Ok(file)
    }
}

/// A pipe is not checked, because it can be read only once.
fn is_no_private_key(path: &Path) -> bool {
    let lacks_key =
        |bytes: Vec<u8>| text_file::decode(&bytes).is_some_and(|it| !it.contains("PRIVATE KEY"));
    match fs::metadata(path) {
        Ok(metadata) => metadata.is_file() && fs::read(path).is_ok_and(lacks_key),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Replaces the last `--key` by `--to-key` in a line of `import` that failed with `error`, and
/// returns whether it did. The global `--key` is the private key of `--cert`, and is an error unless
/// both stand on the same side of the command's name, so no valid line changes its meaning.
pub fn expand_key(program: Command, args: &mut [OsString], error: &clap::Error) -> bool {
    let keys = key_options(args).map(|(index, rest)| (index, [b"--to-key", rest].concat()));
    let mut keys = Vec::from_iter(keys);
    let Some((index, expanded)) = keys.pop() else {
        return false;
    };
    if error.kind() != ErrorKind::MissingRequiredArgument {
        return false;
    }
    let matches = program.ignore_errors(true).try_get_matches_from(&*args);
    let is_target = matches.is_ok_and(|it| {
        // A certificate needs one `--key` for itself.
        it.subcommand_name() == Some("import") && !(it.contains_id("cert") && keys.is_empty())
    });
    if is_target {
        args[index] = OsString::from_vec(expanded);
    }
    is_target
}

/// The index of each `--key`, and the rest of that argument: nothing, or `=VALUE`.
fn key_options(args: &[OsString]) -> impl Iterator<Item = (usize, &[u8])> {
    args.iter().enumerate().filter_map(|(index, arg)| {
        let rest = arg.as_bytes().strip_prefix(b"--key")?;
        matches!(rest, [] | [b'=', ..]).then_some((index, rest))
    })
}
