//! `resolve`: prints the addresses of a service, once or after every change.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use keystead_client::{Kind, Resolve, Resolver, Service};
use tokio::time::timeout;

use crate::child::StopSignals;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::Format;
use crate::output::answer::Answer;
use crate::terminal::notice;

/// How often a watch looks at what its resolver does not report: the connection, and the failing endpoints.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Prints the healthy addresses of a service, one a line
#[derive(Args)]
#[command(after_help = "\
The command ends with 69 if the service has no healthy address.

Example: keystead resolve services/api")]
pub struct ResolveCommand {
    /// The name of the service
    service: OsString,
    /// Print the list again after every change. An empty line ends each list
    #[arg(long)]
    watch: bool,
    /// Also show the failing endpoints with their reasons, and the process of each endpoint
    #[arg(long)]
    all: bool,
    /// Include the services below this one, such as api/admin for api, as Go's resolver does
    #[arg(long, conflicts_with = "all")]
    nested: bool,
}

impl ResolveCommand {
    pub async fn run(self, context: Context) -> Result<()> {
        context.connect().await?;
        if self.watch {
            let mut signals = StopSignals::listen()?;
            return tokio::select! {
                failed = self.follow(&context) => failed,
                () = signals.next() => Ok(()),
            };
        }
        if self.all {
            let service = context.client.service(bytes(&self.service)).await?;
            context.print(&Answer::Service(&service))?;
            return match service.healthy.is_empty() {
                true => Err(CommandError::new(Exit::NoEndpoint, self.why_empty(None))),
                false => Ok(()),
            };
        }
        let endpoints = self.resolver(&context).await?.endpoints()?;
        context.print(&Answer::Endpoints(&endpoints))?;
        if !endpoints.is_empty() {
            return Ok(());
        }
        // The user may lack the permission for the failing endpoints.
        let service = context.client.service(bytes(&self.service)).await.ok();
        Err(CommandError::new(
            Exit::NoEndpoint,
            self.why_empty(service.as_ref()),
        ))
    }

    async fn resolver(&self, context: &Context) -> Result<Resolver> {
        let resolve = Resolve {
            exact: !self.nested,
            ..Resolve::new(bytes(&self.service))
        };
        Ok(context.client.resolve_with(resolve).await?)
    }

    fn why_empty(&self, service: Option<&Service>) -> String {
        let name = self.service.to_string_lossy();
        let hint = match service.map(|service| service.failing.len()) {
            None => String::new(),
            Some(0) if name.ends_with('/') => "; try the name without its last slash".to_owned(),
            Some(0) => "; `keystead services` lists the services".to_owned(),
            Some(count) => format!(", and {count} failing; --all shows why"),
        };
        format!("{name:?} has no healthy endpoint{hint}")
    }

    /// Prints every new list. Returns only an error.
    async fn follow(&self, context: &Context) -> Result<()> {
        let resolver = self.resolver(context).await?;
        let (mut printed_endpoints, mut printed_service) = (None, None);
        let mut was_connected = true;
        loop {
            let endpoints = resolver.endpoints()?;
            if self.all {
                if let Some(service) = self.read_if_reachable(context).await?
                    && printed_service.as_ref() != Some(&service)
                {
                    print_list(context, &Answer::Service(&service))?;
                    printed_service = Some(service);
                }
            } else if printed_endpoints.as_ref() != Some(&endpoints) {
                print_list(context, &Answer::Endpoints(&endpoints))?;
                printed_endpoints = Some(endpoints.clone());
            }
            if let Ok(changed) = timeout(POLL_INTERVAL, resolver.changed(&endpoints)).await {
                changed?;
            } else if resolver.cache().lag().connected != was_connected {
                was_connected = !was_connected;
                notice(match was_connected {
                    true => "connected again",
                    false => "no member answers, so the last list may be out of date",
                });
            }
        }
    }

    async fn read_if_reachable(&self, context: &Context) -> Result<Option<Service>> {
        match context.client.service(bytes(&self.service)).await {
            Ok(service) => Ok(Some(service)),
            // A compaction can come between the reads of one service.
            Err(error)
                if error.retryable
                    || matches!(error.kind, Kind::DeadlineExceeded | Kind::Compacted) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Prints one list of a watch. Lines need a mark at their end, or a list that has become empty would not show.
fn print_list(context: &Context, list: &Answer) -> Result<()> {
    context.print(list)?;
    match context.printer.format {
        Format::Simple => context.printer.line(""),
        _ => Ok(()),
    }
}
