//! `maintenance`: takes an instance or a host out of rotation, puts it back, and lists those in
//! maintenance.

use std::ffi::OsString;

use clap::{Args, Subcommand};
use keystead_client::MaintenanceTarget;

use crate::arguments::refuse_empty;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::response::Response;

/// Takes instances of services out of rotation, and puts them back
#[derive(Subcommand)]
#[command(after_help = "Example: keystead maintenance start --host 10.0.0.1 --reason 'new kernel'")]
pub enum Maintenance {
    /// Takes an instance, or all instances of a host, out of rotation until `maintenance end`
    #[command(after_help = "\
Maintenance persists across outages and restarts. Clients that use DNS may need a few seconds to notice it.

Example: keystead maintenance start services/api 10.0.0.1:8080 --reason 'bad disk'")]
    Start {
        #[command(flatten)]
        target: Target,
        /// The reason for the maintenance, shown to other users
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
        /// Start it even if no such instance is registered now, for those that register later
        #[arg(long)]
        force: bool,
    },
    /// Puts an instance, or all instances of a host, back into rotation
    #[command(after_help = "Example: keystead maintenance end --host 10.0.0.1")]
    End(Target),
    /// Lists the instances and hosts in maintenance
    #[command(after_help = "\
Without a prefix, the command reads every key of the store.

Example: keystead maintenance list services/")]
    List {
        /// List only services whose names have this prefix
        prefix: Option<OsString>,
    },
}

/// An instance or a host.
#[derive(Args)]
pub struct Target {
    /// The service of the instance, such as services/api
    service: Option<OsString>,
    /// The address of the instance as it is registered, such as 10.0.0.1:8080
    address: Option<String>,
    /// All instances whose address contains this host, or whose process runs on a host with this
    /// name
    #[arg(long, conflicts_with = "service")]
    host: Option<String>,
    /// With --host, only services whose names have this prefix
    #[arg(long, default_value = "services/", conflicts_with = "service")]
    prefix: OsString,
}

impl Maintenance {
    pub async fn run(self, context: Context) -> Result<()> {
        match self {
            Maintenance::Start {
                target,
                reason,
                force,
            } => {
                let (target, reason) = (target.parse()?, reason.unwrap_or_default());
                if !force && !context.client.knows_maintenance_target(&target).await? {
                    return Err(unknown(&target));
                }
                let started = context.client.start_maintenance(&target, &reason).await?;
                context.printer.print_maintenance_started(&target, &started)
            }
            Maintenance::End(target) => {
                let target = target.parse()?;
                let ended = context.client.end_maintenance(&target).await?;
                context.printer.print_maintenance_ended(&target, &ended)
            }
            Maintenance::List { prefix } => {
                let prefix = prefix.as_deref().map(bytes).unwrap_or_default();
                let marks = context.client.maintenance_marks(prefix.clone()).await;
                let marks = marks.map_err(|it| CommandError::of_listing(it, &prefix))?;
                context.print(&Response::Marks(&marks))
            }
        }
    }
}

/// An operator who has mistyped a host must not go on to reboot it.
fn unknown(target: &MaintenanceTarget) -> CommandError {
    let cause = match target {
        MaintenanceTarget::Instance { service, .. } => format!(
            "no such instance is registered; `keystead resolve {} --all` shows the addresses",
            String::from_utf8_lossy(service)
        ),
        MaintenanceTarget::Host { prefix, .. } => format!(
            "the host has no instance below {:?}; check its spelling and --prefix",
            String::from_utf8_lossy(prefix)
        ),
    };
    let message =
        format!("{cause}. --force starts the maintenance for instances that register later");
    CommandError::new(Exit::Error, message)
}

impl Target {
    fn parse(self) -> Result<MaintenanceTarget> {
        if let Some(service) = &self.service {
            refuse_empty(service, "the name of a service")?;
        }
        match (self.service, self.address, self.host) {
            (Some(service), Some(address), None) => Ok(MaintenanceTarget::Instance {
                service: bytes(&service),
                address,
            }),
            (None, None, Some(host)) => Ok(MaintenanceTarget::Host {
                prefix: bytes(&self.prefix),
                host,
            }),
            _ => Err(CommandError::arguments(
                "specify a service and an address, or a host with --host",
            )),
        }
    }
}
