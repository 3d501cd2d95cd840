//! `maintenance`: takes an instance or a host out of rotation, puts it back, and lists what is out.

use std::ffi::OsString;

use clap::{Args, Subcommand};
use keystead_client::{MaintenanceTarget, RegistryEntry};

use crate::command_error::{CommandError, Result};
use crate::context::{Context, bytes};
use crate::output::answer::Answer;
use crate::terminal::notice;

/// Takes instances of services out of rotation, and puts them back
#[derive(Subcommand)]
#[command(after_help = "Example: keystead maintenance start --host 10.0.0.1 --reason 'new kernel'")]
pub enum Maintenance {
    /// Takes an instance, or all instances of a host, out of rotation until `maintenance end`
    #[command(after_help = "\
Maintenance outlasts outages and restarts. Callers that ask DNS may need a few seconds to notice it.

Example: keystead maintenance start services/api 10.0.0.1:8080 --reason 'bad disk'")]
    Start {
        #[command(flatten)]
        target: Target,
        /// Why, for others to read
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Puts an instance, or all instances of a host, back into rotation
    #[command(after_help = "Example: keystead maintenance end --host 10.0.0.1")]
    End(Target),
    /// Lists the instances and hosts in maintenance
    #[command(after_help = "\
Without a prefix, the command reads every key of the store.

Example: keystead maintenance list services/")]
    List {
        /// The beginning of the services' names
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
    /// All instances whose address has this host, or whose process runs on a host of this name
    #[arg(long, conflicts_with = "service")]
    host: Option<String>,
    /// With --host, the first part of the services' names
    #[arg(long, default_value = "services/", conflicts_with = "service")]
    prefix: OsString,
}

impl Maintenance {
    pub async fn run(self, context: Context) -> Result<()> {
        match self {
            Maintenance::Start { target, reason } => {
                start(&context, &target.parse()?, &reason.unwrap_or_default()).await
            }
            Maintenance::End(target) => end(&context, &target.parse()?).await,
            Maintenance::List { prefix } => {
                let prefix = prefix.as_deref().map(bytes).unwrap_or_default();
                let marks = context.client.maintenance_marks(prefix.clone()).await;
                let marks = marks.map_err(|it| CommandError::of_listing(it, &prefix))?;
                context.print(&Answer::Marks(&marks))
            }
        }
    }
}

impl Target {
    fn parse(self) -> Result<MaintenanceTarget> {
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
                "name a service and an address, or a host with --host",
            )),
        }
    }
}

async fn start(context: &Context, target: &MaintenanceTarget, reason: &str) -> Result<()> {
    let started = context.client.start_maintenance(target, reason).await?;
    let printer = &context.printer;
    printer.line(&format!("{} is in maintenance", name(target)))?;
    if matches!(target, MaintenanceTarget::Host { .. }) {
        for entry in &started.covered {
            printer.line(&format!("{} is out of rotation", instance(entry)))?;
        }
    }
    if started.covered.is_empty() {
        notice(&match target {
            MaintenanceTarget::Instance { service, .. } => format!(
                "warning: no such instance is registered now; `keystead resolve {} --all` shows the addresses",
                String::from_utf8_lossy(service)
            ),
            MaintenanceTarget::Host { prefix, .. } => format!(
                "warning: the host has no instance below {:?} now; check its spelling and --prefix",
                String::from_utf8_lossy(prefix)
            ),
        });
    }
    for entry in &started.unaware {
        notice(&format!(
            "warning: the client of {} does not follow maintenance; if it registers again, repeat this command",
            instance(entry)
        ));
    }
    Ok(())
}

async fn end(context: &Context, target: &MaintenanceTarget) -> Result<()> {
    let ended = context.client.end_maintenance(target).await?;
    context.printer.line(&match ended.was_marked {
        true => format!("the maintenance of {} has ended", name(target)),
        false => format!("{} had no maintenance of its own to end", name(target)),
    })?;
    for mark in &ended.remaining {
        notice(&format!("{} is still in maintenance", name(&mark.target)));
    }
    for entry in &ended.need_restart {
        notice(&format!(
            "warning: {} returns only when its process restarts, because its client does not follow maintenance",
            instance(entry)
        ));
    }
    Ok(())
}

fn name(target: &MaintenanceTarget) -> String {
    match target {
        MaintenanceTarget::Instance { service, address } => {
            format!("{address} of {}", String::from_utf8_lossy(service))
        }
        MaintenanceTarget::Host { host, .. } => format!("the host {host}"),
    }
}

fn instance(entry: &RegistryEntry) -> String {
    name(&MaintenanceTarget::Instance {
        service: entry.service.clone(),
        address: entry.endpoint.address.clone(),
    })
}
