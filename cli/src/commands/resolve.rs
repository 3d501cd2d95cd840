//! `resolve`: prints the addresses of a service, once or after every change.

use std::ffi::OsString;
use std::mem::replace;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use keystead_client::{Kind, RegistryEntry, Resolve, Resolver, Service, SkippedKeys};
use keystead_supervisor::StopSignals;
use tokio::time::timeout;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::Format;
use crate::output::response::Response;
use crate::terminal::notice;

/// How often a watch looks at what its resolver does not report: the connection, and the failing
/// endpoints.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Prints the healthy addresses of a service, one a line
#[derive(Args)]
#[command(after_help = "\
The command ends with 69 if the service has no healthy address.

Example: keystead resolve services/api")]
pub struct ResolveCommand {
    /// The name of the service
    service: OsString,
    /// Print only the endpoints with this tag. If it is repeated, they must have all tags
    #[arg(long = "tag", value_name = "TAG", value_parser = NonEmptyStringValueParser::new())]
    tags: Vec<String>,
    /// Print the list again after every change. An empty line ends each list
    #[arg(long)]
    watch: bool,
    /// Also show the endpoints that fail or are in maintenance with their reasons, and the process
    /// of each endpoint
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
        let resolver = self.resolver(&context).await?;
        report_skipped_keys(&resolver, &mut SkippedKeys::default())?;
        if self.all {
            let service = self.read(&context).await?;
            context.print(&Response::Service(&service))?;
            return match service.healthy.is_empty() {
                true => Err(CommandError::new(Exit::NoEndpoint, self.why_empty(None))),
                false => Ok(()),
            };
        }
        let endpoints = resolver.endpoints()?;
        context.print(&Response::Endpoints(&endpoints))?;
        if !endpoints.is_empty() {
            return Ok(());
        }
        // The user may lack the permission for the failing endpoints.
        let service = self.read(&context).await.ok();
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
        let resolver = context.client.resolve_with(resolve).await?;
        Ok(resolver.with_tags(&self.tags))
    }

    /// Reads the endpoints that have the tags, whatever their state.
    async fn read(&self, context: &Context) -> keystead_client::Result<Service> {
        let mut service = context.client.service(bytes(&self.service)).await?;
        let has_tags = |it: &RegistryEntry| self.tags.iter().all(|tag| it.endpoint.has_tag(tag));
        service.healthy.retain(has_tags);
        service.failing.retain(has_tags);
        Ok(service)
    }

    fn why_empty(&self, service: Option<&Service>) -> String {
        let name = self.service.to_string_lossy();
        let counts = service.map(|Service { failing, .. }| {
            let maintenance = failing.iter().filter(|it| it.is_in_maintenance()).count();
            (failing.len() - maintenance, maintenance)
        });
        let hint = match counts {
            None => String::new(),
            Some((0, 0)) if name.ends_with('/') => {
                "; try the name without its last slash".to_owned()
            }
            Some((0, 0)) if !self.tags.is_empty() => {
                "; without --tag, `-w table` shows all tags".to_owned()
            }
            Some((0, 0)) => "; `keystead services` lists the services".to_owned(),
            Some((failing, 0)) => format!(", and {failing} failing; --all shows why"),
            Some((0, maintenance)) => {
                format!(", and {maintenance} in maintenance; --all shows why")
            }
            Some((failing, maintenance)) => {
                format!(", {failing} failing and {maintenance} in maintenance; --all shows why")
            }
        };
        let tags = match &self.tags[..] {
            [] => String::new(),
            [tag] => format!(" with the tag {tag:?}"),
            tags => format!(" with the tags {tags:?}"),
        };
        format!("{name:?} has no healthy endpoint{tags}{hint}")
    }

    /// Prints every new list. Returns only an error.
    async fn follow(&self, context: &Context) -> Result<()> {
        let resolver = self.resolver(context).await?;
        let (mut printed_endpoints, mut printed_service) = (None, None);
        let mut reported = None;
        let (mut skipped, mut checked_revision) = (SkippedKeys::default(), 0);
        loop {
            let revision = resolver.cache().lag().revision;
            if replace(&mut checked_revision, revision) != revision {
                report_skipped_keys(&resolver, &mut skipped)?;
            }
            let endpoints = resolver.endpoints()?;
            if self.all {
                if let Some(service) = self.read_if_reachable(context, &resolver).await?
                    && printed_service.as_ref() != Some(&service)
                {
                    print_list(context, &Response::Service(&service))?;
                    printed_service = Some(service);
                }
            } else if printed_endpoints.as_ref() != Some(&endpoints) {
                print_list(context, &Response::Endpoints(&endpoints))?;
                printed_endpoints = Some(endpoints.clone());
            }
            if let Ok(changed) = timeout(POLL_INTERVAL, resolver.changed(&endpoints)).await {
                changed?;
            }
            let error = resolver.error();
            let problem = error.map(|error| match error.kind {
                Kind::PermissionDenied | Kind::Unauthenticated => error.message,
                _ => "no member responds".to_owned(),
            });
            if replace(&mut reported, problem.clone()) != problem {
                notice(&match problem {
                    None => "connected again".to_owned(),
                    Some(problem) => format!("{problem}, so the last list may be out of date"),
                });
            }
        }
    }

    async fn read_if_reachable(
        &self,
        context: &Context,
        resolver: &Resolver,
    ) -> Result<Option<Service>> {
        match self.read(context).await {
            Ok(service) => Ok(Some(service)),
            // A compaction can come between the reads of one service.
            Err(error)
                if error.retryable
                    || matches!(error.kind, Kind::DeadlineExceeded | Kind::Compacted)
                    || resolver.error().is_some() =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn report_skipped_keys(resolver: &Resolver, skipped: &mut SkippedKeys) -> Result<()> {
    let cache = resolver.cache();
    let keys = cache.range(cache.keys().clone())?;
    for warning in keys.kvs.iter().filter_map(|kv| skipped.warning(kv)) {
        notice(&format!("warning: {warning}"));
    }
    Ok(())
}

/// Prints one list of a watch. Lines need a mark at their end, or a list that has become empty
/// would not show.
fn print_list(context: &Context, list: &Response) -> Result<()> {
    context.print(list)?;
    match context.printer.format {
        Format::Simple => context.printer.line(""),
        _ => Ok(()),
    }
}
