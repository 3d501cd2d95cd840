//! `lease`: grants, revokes, renews and lists leases.

use std::time::Duration;

use clap::Subcommand;
use keystead_client::{Client, Grant, Kind};
use tokio::time::{Instant, sleep};

use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, lease_id};
use crate::output::Format;
use crate::output::response::Response;

/// The pause after a failed renewal.
const RETRY: Duration = Duration::from_millis(500);

/// Grants, revokes, renews and lists leases. Lease ids are hexadecimal
#[derive(Subcommand)]
#[command(after_help = "Example: keystead lease grant 60")]
pub enum Lease {
    /// Grants a lease
    #[command(after_help = "Example: keystead lease grant 60")]
    Grant {
        /// Seconds that the lease lives without being renewed
        #[arg(value_name = "TTL", num_args = 0.., allow_negative_numbers = true)]
        args: Vec<String>,
    },
    /// Revokes a lease and deletes its keys
    #[command(after_help = "Example: keystead lease revoke 32695410dcc0ca06")]
    Revoke {
        /// Lease id
        #[arg(value_name = "LEASE", num_args = 0..)]
        args: Vec<String>,
    },
    /// Shows the remaining time of a lease
    #[command(after_help = "Example: keystead lease timetolive 32695410dcc0ca06 --keys")]
    Timetolive {
        /// Lease id
        #[arg(value_name = "LEASE", num_args = 0..)]
        args: Vec<String>,
        /// Also show the keys attached to the lease
        #[arg(long)]
        keys: bool,
    },
    /// Lists all leases
    #[command(after_help = "Example: keystead lease list")]
    List,
    /// Renews a lease until the command is stopped
    #[command(after_help = "Example: keystead lease keep-alive 32695410dcc0ca06")]
    KeepAlive {
        /// Lease id
        #[arg(value_name = "LEASE", num_args = 0..)]
        args: Vec<String>,
        /// Renew the lease only once
        #[arg(long)]
        once: bool,
    },
}

impl Lease {
    pub async fn run(self, context: Context) -> Result<()> {
        match self {
            Lease::Grant { args } => grant(&context, &args).await,
            Lease::Revoke { args } => {
                let lease = only(&args, "lease revoke command needs 1 argument")?;
                let revoked = context.client.revoke(lease).await;
                let header = revoked.map_err(|error| {
                    CommandError::from(error)
                        .map_message(|why| format!("failed to revoke lease ({why})"))
                })?;
                context.print(&Response::Revoked {
                    lease,
                    header: &header,
                })
            }
            Lease::Timetolive { args, keys } => {
                let usage = "lease timetolive command needs lease ID as argument";
                let lease = only(&args, usage)?;
                let asked = match keys {
                    true => context.client.time_to_live_with_keys(lease).await,
                    false => context.client.time_to_live(lease).await,
                };
                context.print(&Response::TimeToLive {
                    lease: &asked.map_err(connection_error)?,
                    keys,
                })
            }
            Lease::List => {
                let leases = context.client.leases_with_header().await;
                context.print(&Response::Leases(&leases.map_err(connection_error)?))
            }
            Lease::KeepAlive { args, once } => {
                let usage = "lease keep-alive command needs lease ID as argument";
                let lease = only(&args, usage)?;
                match once {
                    true => renew(&context, &context.client, lease)
                        .await
                        .map(drop)
                        .map_err(renewal_error),
                    false => keep_alive(&context, lease).await,
                }
            }
        }
    }
}

async fn grant(context: &Context, args: &[String]) -> Result<()> {
    let [ttl] = args else {
        return Err(CommandError::arguments(
            "lease grant command needs TTL argument",
        ));
    };
    // The server raises TTLs below its minimum.
    let secs = match ttl.parse::<i64>() {
        Ok(secs) => Ok(secs.max(0).unsigned_abs()),
        Err(why) if ttl.parse::<u64>().is_ok() => Err(why.to_string()),
        Err(_) => crate::seconds::parse(ttl).map_err(str::to_owned),
    };
    let secs = secs.map_err(|why| CommandError::arguments(format!("bad TTL ({ttl:?}: {why})")))?;
    let ttl = Duration::from_secs(secs);
    let granted = context.client.grant_with(Grant { ttl, lease: 0 }).await;
    let granted = granted.map_err(|error| {
        CommandError::from(error).map_message(|why| format!("failed to grant lease ({why})"))
    })?;
    context.print(&Response::Granted(&granted))
}

/// Renews a lease once and prints the result.
async fn renew(context: &Context, client: &Client, lease: i64) -> Result<Duration, Renewal> {
    let renewed = client.keep_alive_with_header(lease).await;
    let renewed = renewed.map_err(Renewal::Refused)?;
    let response = Response::KeptAlive {
        lease,
        ttl: renewed.ttl,
        header: &renewed.header,
    };
    context.print(&response).map_err(Renewal::NotPrinted)?;
    Ok(renewed.ttl)
}

/// Why a renewal failed.
enum Renewal {
    /// The server refused the renewal or did not respond.
    Refused(keystead_client::Error),
    /// The renewal succeeded, but printing it failed.
    NotPrinted(CommandError),
}

/// Renews a lease three times per TTL. Ends when the lease is gone, or when no server could be
/// reached for a whole TTL.
async fn keep_alive(context: &Context, lease: i64) -> Result<()> {
    let mut expires_at: Option<Instant> = None;
    loop {
        let sent = Instant::now();
        let limit = expires_at.map_or(context.timeout, |expires_at| expires_at - sent);
        let client = context.client.with_deadline(limit);
        match renew(context, &client, lease).await {
            Ok(ttl) => {
                expires_at = Some(sent + ttl);
                sleep(ttl / 3).await;
            }
            Err(Renewal::NotPrinted(failure)) => return Err(failure),
            Err(Renewal::Refused(error)) if error.kind == Kind::LeaseNotFound => break,
            Err(Renewal::Refused(error)) => match expires_at {
                Some(expires_at)
                    if error.kind != Kind::Unavailable || Instant::now() + RETRY > expires_at =>
                {
                    break;
                }
                Some(_) => sleep(RETRY).await,
                None => return Err(connection_error(error)),
            },
        }
    }
    if context.printer.format == Format::Simple {
        let line = format!("lease {lease:016x} expired or revoked.");
        context.printer.etcdctl_line(&line)?;
    }
    Ok(())
}

fn only(args: &[String], usage: &str) -> Result<i64> {
    let [lease] = args else {
        return Err(CommandError::arguments(usage));
    };
    lease_id(lease).map_err(|why| {
        CommandError::arguments(format!("bad lease ID arg ({why}), expecting ID in Hex"))
    })
}

fn connection_error(error: keystead_client::Error) -> CommandError {
    CommandError::from(error).exit(Exit::BadConnection)
}

fn renewal_error(renewal: Renewal) -> CommandError {
    match renewal {
        Renewal::Refused(error) => connection_error(error),
        Renewal::NotPrinted(failure) => failure,
    }
}
