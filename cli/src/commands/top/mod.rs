//! `top`: shows which clients cause load and which keys use storage, and disconnects clients.

mod disconnect;
mod members;
mod sums;

use std::ffi::OsString;
use std::mem;
use std::time::Duration;

use clap::{Args, Subcommand};
use futures::future::join_all;
use keystead_client::bytes::Bytes;
use keystead_proto::top::{LoadRequest, SpaceRequest, SpaceResponse};

use crate::command_error::Result;
use crate::context::{Context, bytes};
use crate::output::Printer;
use crate::output::top::{Sample, Space};
use crate::terminal::report;
use disconnect::Disconnect;
use members::{Answers, Member, Members};
use sums::Order;

const LOAD: &str = "/keystead.top.Top/Load";
const SPACE: &str = "/keystead.top.Top/Space";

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
    sort: Order,
    /// List each connection separately, with its port
    #[arg(long)]
    connections: bool,
    /// Show the storage usage under this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: OsString,
    /// Maximum number of rows in each table [default: what fits the terminal; 20 in a pipe; all in JSON]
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

#[derive(Subcommand)]
enum Action {
    Disconnect(Disconnect),
}

impl Top {
    pub async fn run(self, context: Context) -> Result<()> {
        context.printer.require_format_of_top()?;
        let mut members = Members::new(&context);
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

    /// People get the load first, because a large store that is not in the system's cache is slow to measure.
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
        let request = LoadRequest {
            by_connection: self.connections,
        };
        let loads = join_all(members.iter().map(|member| member.read(LOAD, &request)));
        let Answers { answered, missing } = Answers::of(members, loads.await)?;
        let mut sample = sums::add_up(&answered, self.sort);
        sample.missing = missing;
        // All members have the same keys and history, but a learner may not have received them yet.
        let candidates = answered.iter().map(|(member, _)| *member);
        Ok((sample, candidates.min_by_key(|member| member.is_learner)))
    }

    async fn add_space(&self, sample: &mut Sample, member: Option<&Member>, until_done: bool) {
        let Some(member) = member else { return };
        let prefix = bytes(&self.prefix);
        match measure(member, prefix.clone(), until_done).await {
            Ok(measured) => sample.space = Some(Space { prefix, measured }),
            Err(cause) => sample.missing.push(cause),
        }
    }
}

/// Asks a member for the space below a prefix, and with `until_done` repeats that while it measures.
async fn measure(
    member: &Member,
    prefix: Bytes,
    until_done: bool,
) -> Result<SpaceResponse, String> {
    let (request, mut was_reported) = (SpaceRequest { prefix }, false);
    loop {
        let space = member.read::<SpaceResponse>(SPACE, &request).await;
        let space = space.map_err(|error| {
            format!(
                "{} cannot measure the store: {}",
                member.name, error.message
            )
        })?;
        if space.done || !until_done {
            return Ok(space);
        }
        if !mem::replace(&mut was_reported, true) {
            report(&format!("{} is measuring the store", member.name));
        }
    }
}
