//! `elect`: campaigns in an election and leads until it is stopped, or prints the leaders.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use keystead_client::{Election, Header, KeyRange, LeaderEvent, Range, RangeResult};
use keystead_supervisor::StopSignals;

use crate::arguments::refuse_empty;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::response::Response;
use crate::terminal::notice;

/// The TTL of the session, and so the longest time until a dead leader is replaced. As in etcdctl.
const TTL: Duration = Duration::from_secs(60);

/// Campaigns in an election, or prints its leaders
#[derive(Args)]
#[command(after_help = "Example: keystead elect elections/scheduler 10.0.0.1:8080")]
pub struct Elect {
    /// The election, and the value to proclaim as its leader
    #[arg(value_names = ["NAME", "PROPOSAL"], num_args = 0..)]
    args: Vec<OsString>,
    /// Print the current leader and all later ones
    #[arg(long, short)]
    listen: bool,
}

impl Elect {
    pub async fn run(self, context: Context) -> Result<()> {
        match &self.args[..] {
            [name] if self.listen => observe(&context, &context.client.election(bytes(name))).await,
            [_] => Err(CommandError::arguments(
                "no proposal argument but -l not set",
            )),
            [_, _] if self.listen => Err(CommandError::arguments("proposal given but -l is set")),
            [name, proposal] => campaign(&context, name, proposal).await,
            _ => Err(CommandError::arguments(
                "elect takes one election name argument and an optional proposal argument",
            )),
        }
    }
}

async fn campaign(context: &Context, name: &OsString, proposal: &OsString) -> Result<()> {
    refuse_empty(name, "the name of an election")?;
    let mut signals = StopSignals::listen()?;
    let election = context.client.election(bytes(name)).with_ttl(TTL);
    let leadership = tokio::select! {
        won = election.campaign(bytes(proposal)) => won?,
        () = signals.next() => {
            context.client.end_sessions().await?;
            return Err(CommandError::new(Exit::Error, "interrupted while waiting for the leadership"));
        }
    };
    let own = Range::new(KeyRange::key(leadership.key().clone()));
    let own = context.client.range(own).await?;
    context.print(&Response::Range(&own))?;
    let done = tokio::select! {
        () = signals.next() => Ok(()),
        loss = leadership.lost() => {
            Err(CommandError::new(Exit::Error, format!("elect: session expired: {loss}")))
        }
    };
    let resigned = leadership.resign().await;
    let closed = context.client.end_sessions().await;
    done?;
    resigned?;
    Ok(closed?)
}

async fn observe(context: &Context, election: &Election) -> Result<()> {
    context.connect().await?;
    let mut signals = StopSignals::listen()?;
    let mut observer = election.observe();
    loop {
        let event = tokio::select! {
            event = observer.next() => event?,
            () = signals.next() => return Ok(()),
        };
        if event == LeaderEvent::Disconnected {
            notice("the cluster is unreachable, so the last leader may be out of date");
        }
        if let LeaderEvent::Leader(kv) = event {
            let header = Header {
                revision: kv.mod_revision,
                ..Header::default()
            };
            let leader = RangeResult {
                header,
                kvs: vec![kv],
                ..RangeResult::default()
            };
            context.print(&Response::Range(&leader))?;
        }
    }
}
