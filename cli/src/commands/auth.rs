//! `auth`: turns authentication on and off.

use std::ffi::OsString;

use clap::Subcommand;
use keystead_client::Client;

use crate::command_error::{CommandError, Result};
use crate::context::Context;
use crate::output::response::Response;

/// The name of the administrator's user and role.
const ROOT: &str = "root";
/// Part of etcd's message if the user `root` does not have the role `root`.
const NO_ROOT_ROLE: &str = "root user does not have root role";

/// Turns authentication on and off
#[derive(Subcommand)]
#[command(after_help = "Example: keystead user add root:secret && keystead auth enable")]
pub enum Auth {
    /// Turns authentication on. The user root must exist and gets the role root
    #[command(after_help = "Example: keystead user add root:secret && keystead auth enable")]
    Enable {
        #[arg(hide = true, num_args = 0..)]
        args: Vec<OsString>,
    },
    /// Turns authentication off. Users and roles are kept
    #[command(after_help = "Example: keystead auth disable --user root:secret")]
    Disable {
        #[arg(hide = true, num_args = 0..)]
        args: Vec<OsString>,
    },
    /// Shows whether authentication is on
    #[command(after_help = "Example: keystead auth status --user root:secret")]
    Status {
        #[arg(hide = true, num_args = 0..)]
        args: Vec<OsString>,
    },
}

impl Auth {
    pub async fn run(self, context: Context) -> Result<()> {
        let (Auth::Enable { args } | Auth::Disable { args } | Auth::Status { args }) = &self;
        if !args.is_empty() {
            return Err(CommandError::arguments(format!(
                "auth {} command does not accept any arguments",
                self.name()
            )));
        }
        match self {
            Auth::Enable { .. } => {
                enable(&context.client).await?;
                context.printer.etcdctl_line("Authentication Enabled")
            }
            Auth::Disable { .. } => {
                context.client.disable_auth().await?;
                context.printer.etcdctl_line("Authentication Disabled")
            }
            Auth::Status { .. } => {
                let status = context.client.auth_status().await?;
                context.print(&Response::AuthStatus(&status))
            }
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Auth::Enable { .. } => "enable",
            Auth::Disable { .. } => "disable",
            Auth::Status { .. } => "status",
        }
    }
}

/// Turns authentication on. If necessary, it first grants the role `root` to the user `root`.
async fn enable(client: &Client) -> Result<()> {
    match client.enable_auth().await {
        Err(error) if error.message.contains(NO_ROOT_ROLE) => {}
        done => return Ok(done.map(drop)?),
    }
    client.add_role(ROOT).await?;
    client.grant_role(ROOT, ROOT).await?;
    client.enable_auth().await?;
    Ok(())
}
