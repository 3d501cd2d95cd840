//! `top`: shows who loads the cluster and what fills its store, and disconnects clients.

mod disconnect;
mod members;
mod sums;

use std::ffi::OsString;
use std::time::Duration;

use clap::{Args, Subcommand};
use futures::future::join_all;
use keystead_client::bytes::Bytes;
use keystead_proto::top::{LoadRequest, SpaceRequest, SpaceResponse};

use crate::command_error::Result;
use crate::context::{Context, bytes};
use crate::duration;
use crate::output::top::{Sample, Space};
use crate::terminal::report;
use disconnect::Disconnect;
use members::{Answers, Member, Members};
use sums::Order;

const LOAD: &str = "/keystead.top.Top/Load";
const SPACE: &str = "/keystead.top.Top/Space";

/// Shorter intervals would only make this command the busiest client.
const MIN_INTERVAL: Duration = Duration::from_millis(200);

/// Shows the busiest clients and keys of all members, and what fills the store
#[derive(Args)]
#[command(after_help = "\
Rates are those of the last 5 to 10 seconds. On a terminal the view is renewed until Ctrl-C. In a pipe, or with -w json, \
one sample is printed. With authentication, it needs root.

Example: keystead top --sort bytes")]
pub struct Top {
    /// The order of the clients. `bytes` orders the keys too
    #[arg(long, value_enum, default_value = "calls")]
    sort: Order,
    /// List each connection by itself, with its port
    #[arg(long)]
    connections: bool,
    /// Show what fills the store below this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: OsString,
    /// The most rows of each table [default: what fits the terminal; 20 in a pipe; all in JSON]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Print one sample, also on a terminal
    #[arg(long)]
    once: bool,
    /// How often to renew the view
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "2s")]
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
        let is_live = context.printer.is_interactive() && !self.once;
        let mut sample = self.sample(&mut members, !is_live).await?;
        if !is_live {
            return context.printer.print_top(&sample, self.limit);
        }
        loop {
            context.printer.redraw_top(&sample, self.limit)?;
            tokio::time::sleep(self.interval.max(MIN_INTERVAL)).await;
            sample = match self.sample(&mut members, false).await {
                Ok(next) => next.with_space_of(sample),
                Err(error) => Sample::failed(error.message()),
            };
        }
    }

    async fn sample(&self, members: &mut Members<'_>, awaits_space: bool) -> Result<Sample> {
        let members = members.find().await?;
        let request = LoadRequest {
            by_connection: self.connections,
        };
        let loads = join_all(members.iter().map(|member| member.read(LOAD, &request)));
        let Answers { answered, missing } = Answers::of(&members, loads.await)?;
        let mut sample = sums::add_up(&answered, self.sort);
        sample.missing = missing;
        // All members have the same keys and history.
        if let Some((member, _)) = answered.first() {
            let prefix = bytes(&self.prefix);
            match measure(member, prefix.clone(), awaits_space).await {
                Ok(measured) => sample.space = Some(Space { prefix, measured }),
                Err(cause) => sample.missing.push(cause),
            }
        }
        Ok(sample)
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
        if !std::mem::replace(&mut was_reported, true) {
            report(&format!("{} is measuring the store", member.name));
        }
    }
}
