//! `defrag`: returns free space in the members' data files to the file system, one member at a
//! time. With `--data-dir` it works on a stopped member, as in etcdutl.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use indicatif::ProgressBar;
use keystead_server::offline;
use tokio::time::Instant;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::data_lock::when_released;
use crate::data_owner::OwnerGuard;
use crate::global_options::GlobalOptions;
use crate::go_format::size;
use crate::terminal::{escape, report};

/// How often the spinner moves.
const TICK: Duration = Duration::from_millis(100);

/// Returns free space in the members' data files to the file system
#[derive(Args)]
#[command(after_help = "Example: keystead defrag --cluster --command-timeout 60s")]
pub struct Defrag {
    /// Defragment all members of the cluster
    #[arg(long)]
    cluster: bool,
    /// Defragment the data directory of a stopped member instead
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "cluster")]
    data_dir: Option<PathBuf>,
}

impl Defrag {
    pub async fn run(self, globals: GlobalOptions) -> Result<()> {
        if let Some(dir) = &self.data_dir {
            return of_stopped_member(dir, None).map(drop);
        }
        let context = Context::new(globals).await?;
        let mut failed = false;
        let (endpoints, _) = context.each_endpoint(self.cluster).await?;
        for endpoint in endpoints {
            let client = context.at(&endpoint)?;
            let spinner = spinner(&endpoint);
            let began = Instant::now();
            let done = client.defragment().await;
            let took = keystead_duration::format(began.elapsed());
            spinner.finish_and_clear();
            match done {
                Ok(_) => {
                    let line =
                        format!("Finished defragmenting etcd member[{endpoint}]. took {took}");
                    context.printer.etcdctl_line(&line)?;
                }
                Err(error) => {
                    failed = true;
                    let why = error.message;
                    report(&format!(
                        "Failed to defragment etcd member[{endpoint}]. took {took}. ({why})"
                    ));
                }
            }
        }
        if failed {
            Err(CommandError::already_reported())
        } else {
            Ok(())
        }
    }
}

/// Defragments a data directory, and returns its new size in bytes. As in etcdutl, the standard
/// output stays empty.
pub fn of_stopped_member(dir: &Path, timeout: Option<Duration>) -> Result<u64> {
    let _owner = OwnerGuard::new(dir, None);
    let name = dir.display().to_string();
    let spinner = spinner(&name);
    let done = when_released(timeout, || offline::defragment(dir));
    spinner.finish_and_clear();
    let done = done.map_err(|error| {
        let message = format!("Failed to defragment etcd data[{name}] ({error})");
        CommandError::new(Exit::Error, message)
    })?;
    let (before, after) = (size(done.before_bytes), size(done.after_bytes));
    report(&format!("Defragmented {name} from {before} to {after}"));
    Ok(done.after_bytes)
}

fn spinner(name: &str) -> ProgressBar {
    let message = format!("defragmenting {}", escape(name.as_bytes()));
    let spinner = ProgressBar::new_spinner().with_message(message);
    spinner.enable_steady_tick(TICK);
    spinner
}
