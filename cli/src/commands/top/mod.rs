//! `top`: shows which clients cause load and which keys use storage, and disconnects clients.

mod disconnect;

use std::ffi::OsString;
use std::mem;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use keystead_top::{Error, Member, Members, Order, Sample};

use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::Printer;
use crate::terminal::report;
use disconnect::Disconnect;

/// Shorter intervals would only make this command the busiest client.
const MIN_INTERVAL: Duration = Duration::from_millis(200);

/// Shows the busiest clients and keys of all members, and which prefixes use the most storage
#[derive(Args)]
#[command(after_help = "\
Rates are averaged over the last 5 to 10 seconds. On a terminal the view is refreshed until Ctrl-C. In a pipe, or with -w json, \
one sample is printed. If authentication is enabled, the root role is required.

Example: keystead top --sort bytes")]
pub struct Top {
    /// Sort order of the clients. `bytes` also sorts the keys
    #[arg(long, value_enum, default_value = "calls")]
    sort: Sort,
    /// List each connection separately, with its port
    #[arg(long)]
    connections: bool,
    /// Show the storage usage under this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: OsString,
    /// Maximum number of rows in each table [default: what fits the terminal; 20 in a pipe; all in
    /// JSON]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Print one sample, also on a terminal
    #[arg(long)]
    once: bool,
    /// Refresh interval of the view
    #[arg(long, value_name = "DURATION", value_parser = keystead_duration::parse, default_value = "2s")]
    interval: Duration,
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Sort {
    Calls,
    Bytes,
    Watches,
    Leases,
}

#[derive(Subcommand)]
enum Action {
    Disconnect(Disconnect),
}

impl Top {
    pub async fn run(self, context: Context) -> Result<()> {
        context.printer.require_format_of_top()?;
        let mut members = Members::new(&context.client);
        if let Some(Action::Disconnect(disconnect)) = self.action {
            return disconnect.run(&context, &members.find().await?).await;
        }
        if self.once || !context.printer.is_interactive() {
            return self
                .print_once(&context.printer, &members.find().await?)
                .await;
        }
        let mut sample = self.sample(&mut members).await?;
        loop {
            context.printer.redraw_top(&sample, self.limit)?;
            tokio::time::sleep(self.interval.max(MIN_INTERVAL)).await;
            sample = match self.sample(&mut members).await {
                Ok(next) => next.with_space_of(sample),
                Err(error) => Sample::failed(error.message()),
            };
        }
    }

    /// People get the load first, because a large store that is not in the system's cache is slow
    /// to measure.
    async fn print_once(&self, printer: &Printer, members: &[Member]) -> Result<()> {
        let (mut sample, measuring) = self.load(members).await?;
        if printer.prints_top_in_parts() {
            printer.print_top(&mem::take(&mut sample), self.limit)?;
        }
        self.add_space(&mut sample, measuring, true).await;
        printer.print_top(&sample, self.limit)
    }

    /// Does not wait for a measurement to end.
    async fn sample(&self, members: &mut Members<'_>) -> Result<Sample> {
        let members = members.find().await?;
        let (mut sample, measuring) = self.load(&members).await?;
        self.add_space(&mut sample, measuring, false).await;
        Ok(sample)
    }

    /// Returns a sample without the space, and the member that is to measure it.
    async fn load<'a>(&self, members: &'a [Member]) -> Result<(Sample, Option<&'a Member>)> {
        let order = match self.sort {
            Sort::Calls => Order::Calls,
            Sort::Bytes => Order::Bytes,
            Sort::Watches => Order::Watches,
            Sort::Leases => Order::Leases,
        };
        Ok(keystead_top::load(members, self.connections, order).await?)
    }

    async fn add_space(&self, sample: &mut Sample, member: Option<&Member>, until_done: bool) {
        if let Some(member) = member {
            keystead_top::add_space(sample, member, bytes(&self.prefix), until_done, report).await;
        }
    }
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        match error {
            Error::Cluster(error) => error.into(),
            Error::NoResponse(message) => CommandError::new(Exit::Error, message),
        }
    }
}
