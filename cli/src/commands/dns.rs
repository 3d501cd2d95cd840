//! `dns`: runs a nameserver for the service registry until it is stopped.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStringExt;
use std::time::Duration;

use clap::Args;
use keystead_nameserver::{Domain, Error, Nameserver, Options};
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::child::StopSignals;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::duration;
use crate::warning_rate::WarningRate;

/// Answers DNS queries and Prometheus's discovery with the registered services
#[derive(Args)]
#[command(
    after_help = "Example: keystead dns --prefix services/ & dig @127.0.0.1 -p 8600 api.keystead SRV"
)]
pub struct Dns {
    /// The IP address and port for DNS over UDP and TCP
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8600")]
    listen: SocketAddr,
    /// Serve the services below this prefix, under the rest of their names
    #[arg(long, default_value = "services/")]
    prefix: OsString,
    /// The domain to answer for
    #[arg(long, default_value = "keystead")]
    domain: Domain,
    /// How long clients may keep an answer, in whole seconds
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, default_value = "0s")]
    ttl: Duration,
    /// The IP address and port for /targets (Prometheus's discovery), /metrics, /health and /problems
    #[arg(long, value_name = "ADDRESS")]
    http: Option<SocketAddr>,
}

impl Dns {
    pub async fn run(self, context: Context) -> Result<()> {
        let mut options = Options::new(self.prefix.into_vec(), self.domain);
        options.listen = self.listen;
        options.http = self.http;
        options.ttl = self.ttl;
        let mut signals = StopSignals::listen()?;
        let nameserver = Nameserver::bind(options).await?;
        start_log()?;
        tokio::select! {
            ended = nameserver.run(&context.client) => Ok(ended?),
            () = signals.next() => Ok(()),
        }
    }
}

/// Logs to the error output. Other crates write only warnings, because hickory has a line for every query.
fn start_log() -> Result<()> {
    let levels = Targets::new()
        .with_default(Level::WARN)
        .with_target("keystead_nameserver", Level::INFO);
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .with_target(false);
    let log = tracing_subscriber::registry().with(levels);
    // With `--debug` there is a log already.
    let _ = log.with(WarningRate::start()?).with(lines).try_init();
    Ok(())
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        match error {
            Error::Registry(refusal) => CommandError::from(refusal)
                .map_message(|cause| format!("cannot read the registry: {cause}")),
            Error::Ttl(_) => CommandError::arguments(error.to_string()),
            _ => CommandError::new(Exit::Error, error.to_string()),
        }
    }
}
