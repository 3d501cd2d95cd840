//! `dns`: runs a nameserver for the service registry until it is stopped.

use std::ffi::OsString;
use std::net::{AddrParseError, IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::os::unix::ffi::OsStringExt;
use std::time::Duration;

use clap::Args;
use keystead_nameserver::{Domain, Error, Nameserver, Options};
use keystead_supervisor::StopSignals;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::service_log;

/// Serves the service registry over DNS and as Prometheus service discovery
#[derive(Args)]
#[command(
    after_help = "Example: keystead dns --prefix services/ & dig @127.0.0.1 -p 8600 api.keystead SRV"
)]
pub struct Dns {
    /// The IP address and port for DNS over UDP and TCP
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8600")]
    listen: SocketAddr,
    /// Serve the services under this prefix. Their DNS names omit the prefix
    #[arg(long, default_value = "services/")]
    prefix: OsString,
    /// The DNS domain to serve
    #[arg(long, default_value = "keystead")]
    domain: Domain,
    /// TTL of the DNS records, in whole seconds
    #[arg(long, value_name = "DURATION", value_parser = crate::seconds::duration, default_value = "0s")]
    ttl: Duration,
    /// Maximum number of addresses in an A or AAAA response. Use 1 to balance clients that sort
    /// addresses, as glibc does
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u16).range(1..))]
    max_addresses: Option<u16>,
    /// The name servers that resolve endpoints registered by host name
    /// [default: those of this machine]
    #[arg(long, value_name = "IP[:PORT]", value_parser = upstream, value_delimiter = ',')]
    upstream: Vec<SocketAddr>,
    /// Do not resolve host names: respond with only an alias (CNAME)
    #[arg(long, conflicts_with = "upstream")]
    no_lookups: bool,
    /// The IP address and port for /targets (Prometheus service discovery), /metrics, /health and
    /// /problems
    #[arg(long, value_name = "ADDRESS")]
    http: Option<SocketAddr>,
}

impl Dns {
    pub async fn run(self, context: Context) -> Result<()> {
        let mut options = Options::new(self.prefix.into_vec(), self.domain);
        options.listen = self.listen;
        options.http = self.http;
        options.ttl = self.ttl;
        options.max_addresses = self.max_addresses.and_then(NonZeroU16::new);
        options.upstreams = (!self.no_lookups).then_some(self.upstream);
        let mut signals = StopSignals::listen()?;
        let nameserver = Nameserver::bind(options).await?;
        service_log::start_all(&["keystead_catalog", "keystead_nameserver"])?;
        tokio::select! {
            ended = nameserver.run(&context.client) => Ok(ended?),
            () = signals.next() => Ok(()),
        }
    }
}

pub(super) fn upstream(text: &str) -> Result<SocketAddr, AddrParseError> {
    let with_usual_port = text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, 53));
    with_usual_port.or_else(|_| text.parse())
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
