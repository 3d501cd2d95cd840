//! `xds`: runs an xDS server for the service registry until it is stopped.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use keystead_atomic_file::{DEFAULT_MODE, Draft};
use keystead_client::{Location, text_file};
use keystead_supervisor::StopSignals;
use keystead_xds::{Error, Options, ServiceConfig, Tls, XdsServer};
use serde_json::Value;

use super::dns::upstream;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::service_log;

/// Serves the service registry to gRPC clients and Envoy over xDS
#[derive(Args)]
#[command(after_help = "\
It prints the bootstrap configuration for gRPC clients, which then dial xds:///api for services/api.

Example: keystead xds --bootstrap-file xds.json & export GRPC_XDS_BOOTSTRAP=$PWD/xds.json")]
pub struct Xds {
    /// The IP address and port for xDS
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8602")]
    listen: SocketAddr,
    /// The address in the bootstrap configuration. For failover, use one name that resolves to all
    /// servers: a list helps only clients that start during an outage
    /// [default: that of --listen, or this host's name]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = advertised, value_delimiter = ',')]
    advertise: Vec<Location>,
    /// Write the bootstrap configuration to this file instead of printing it. The file is replaced
    /// atomically, and a failed start never empties it
    #[arg(long, value_name = "FILE")]
    bootstrap_file: Option<PathBuf>,
    /// Timeouts and retries for gRPC clients, which ignore their own: a gRPC service config, as JSON
    /// or a file, for one service or for all others. Repeatable
    #[arg(long, value_name = "[SERVICE=]CONFIG", value_parser = service_config)]
    service_config: Vec<(Option<String>, ServiceConfig)>,
    /// Serve the services under this prefix. A gRPC target may omit it
    #[arg(long, default_value = "services/")]
    prefix: String,
    /// Serve xDS over TLS with this certificate
    #[arg(long, value_name = "FILE", requires = "key_file")]
    cert_file: Option<PathBuf>,
    /// The private key of that certificate
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,
    /// Require xDS clients to have a certificate from one of these CAs
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    trusted_ca_file: Option<PathBuf>,
    /// The name servers that resolve endpoints registered by host name
    /// [default: those of this machine]
    #[arg(long, value_name = "IP[:PORT]", value_parser = upstream, value_delimiter = ',')]
    upstream: Vec<SocketAddr>,
    /// The IP address and port for /metrics, /health and /problems
    #[arg(long, value_name = "ADDRESS")]
    http: Option<SocketAddr>,
}

impl Xds {
    pub async fn run(self, context: Context) -> Result<()> {
        let identity = self.cert_file.zip(self.key_file);
        let options = Options {
            prefix: self.prefix,
            listen: self.listen,
            advertise: self.advertise,
            service_configs: self.service_config,
            tls: identity.map(|(certificate, key)| Tls {
                certificate,
                key,
                trusted_ca: self.trusted_ca_file,
            }),
            http: self.http,
            upstreams: self.upstream,
        };
        keystead_platform::raise_open_file_limit();
        let mut signals = StopSignals::listen()?;
        let server = XdsServer::bind(options).await?;
        let bootstrap = server.bootstrap();
        match &self.bootstrap_file {
            Some(file) => replace(file, &bootstrap).map_err(|cause| {
                let message = format!("cannot write {}: {cause}", file.display());
                CommandError::new(Exit::Error, message)
            })?,
            None => context
                .printer
                .text_or_json(&bootstrap.to_string(), &bootstrap)?,
        }
        service_log::start_all(&["keystead_catalog", "keystead_xds"])?;
        tokio::select! {
            ended = server.run(&context.client) => Ok(ended?),
            () = signals.next() => Ok(()),
        }
    }
}

fn replace(file: &Path, bootstrap: &Value) -> io::Result<()> {
    // The rename would replace a device or a link, such as /dev/stdout.
    if file.symlink_metadata().is_ok_and(|it| !it.is_file()) {
        return Err(io::Error::other("it is not a regular file"));
    }
    let draft = Draft::new(file, DEFAULT_MODE)?;
    writeln!(draft.file(), "{bootstrap}")?;
    draft.sync()?.commit()
}

fn advertised(text: &str) -> std::result::Result<Location, String> {
    if text.contains(['/', '@', '?', '#']) {
        return Err("expected HOST or HOST:PORT, not a URL".into());
    }
    text.parse::<Location>().map_err(|it| it.to_string())
}

fn service_config(text: &str) -> std::result::Result<(Option<String>, ServiceConfig), String> {
    let is_json = |text: &str| text.trim_start().starts_with('{');
    let (service, source) = match text.split_once('=').filter(|_| !is_json(text)) {
        Some((service, _)) if service.is_empty() || service.contains(';') => {
            return Err("expected the name of a service, without tags, before `=`".into());
        }
        Some((service, source)) => (Some(service.into()), source),
        None => (None, text),
    };
    let json = match is_json(source) {
        true => source.into(),
        false => {
            text_file::read(source.as_ref()).map_err(|it| format!("cannot read {source}: {it}"))?
        }
    };
    Ok((service, json.parse()?))
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        match error {
            Error::Registry(refusal) => CommandError::from(refusal)
                .map_message(|cause| format!("cannot read the registry: {cause}")),
            Error::DuplicateServiceConfig(_) => CommandError::arguments(error.to_string()),
            _ => CommandError::new(Exit::Error, error.to_string()),
        }
    }
}
