//! `downgrade`: prepares a cluster for members of the previous minor version of etcd.

use std::ffi::OsString;

use clap::Subcommand;
use keystead_client::DowngradeStep;

use crate::command_error::{CommandError, Result};
use crate::context::Context;
use crate::output::response::Response;

/// Prepares a cluster for members of the previous minor version of etcd
#[derive(Subcommand)]
#[command(after_help = "Example: keystead downgrade validate 3.5")]
pub enum Downgrade {
    /// Checks that the cluster can be downgraded to a version
    #[command(after_help = "Example: keystead downgrade validate 3.5")]
    Validate {
        /// The version, such as 3.5
        #[arg(value_name = "TARGET_VERSION", num_args = 0..)]
        args: Vec<String>,
    },
    /// Starts the downgrade to a version
    #[command(after_help = "Example: keystead downgrade enable 3.5")]
    Enable {
        /// The version, such as 3.5
        #[arg(value_name = "TARGET_VERSION", num_args = 0..)]
        args: Vec<String>,
    },
    /// Cancels the downgrade in progress
    #[command(after_help = "Example: keystead downgrade cancel")]
    Cancel {
        #[arg(hide = true, num_args = 0..)]
        args: Vec<OsString>,
    },
}

impl Downgrade {
    pub async fn run(self, context: Context) -> Result<()> {
        let (step, name) = match &self {
            Downgrade::Validate { args } => (DowngradeStep::Validate(target(args)?), "validate"),
            Downgrade::Enable { args } => (DowngradeStep::Enable(target(args)?), "enable"),
            Downgrade::Cancel { args } if args.is_empty() => (DowngradeStep::Cancel, "cancel"),
            Downgrade::Cancel { .. } => {
                return Err(CommandError::arguments(
                    "downgrade cancel takes no arguments",
                ));
            }
        };
        let cluster = &context.client.downgrade(step).await?;
        context.print(&Response::Downgrade { name, cluster })
    }
}

fn target(args: &[String]) -> Result<&str> {
    let message = match args {
        [] => "TARGET_VERSION not provided",
        [version] if version.is_empty() => "target version not provided",
        [version] => return Ok(version),
        _ => "too many arguments",
    };
    Err(CommandError::arguments(message))
}
