//! The options of `register` that define its health check.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};
use keystead_client::{Check, Identity, Tls};
use keystead_probes::{InvalidProbe, Probe};
use keystead_register::values::{count, script, time};
use keystead_register::{HealthCheck, Timing, combine};

use crate::command_error::{CommandError, Result};

/// The health check. Options that are not given have the client's defaults.
#[derive(Args)]
#[command(next_help_heading = "Health check")]
#[command(group(ArgGroup::new("checks").args(["check", "check_command"]).multiple(true)))]
pub(super) struct CheckOptions {
    /// Register the address only while this health check passes: http[s]://HOST:PORT/PATH,
    /// tcp://HOST:PORT or grpc[s]://HOST:PORT[/SERVICE]. If repeated, all checks must pass
    #[arg(long, value_name = "URL")]
    check: Vec<String>,
    /// Register the address only while this shell command exits with 0. May be repeated
    #[arg(long, value_name = "COMMAND", value_parser = script)]
    check_command: Vec<String>,
    /// A header for HTTP and gRPC checks, such as 'Host: api.example.com'. May be repeated
    #[arg(long, value_name = "NAME: VALUE", value_parser = header, requires = "check")]
    check_header: Vec<(String, String)>,
    /// Interval between checks [default: 2s]
    #[arg(long, value_name = "DURATION", value_parser = time, requires = "checks")]
    check_interval: Option<Duration>,
    /// Timeout of a check [default: 2s]
    #[arg(long, value_name = "DURATION", value_parser = time, requires = "checks")]
    check_timeout: Option<Duration>,
    /// Take the address out of rotation after this many consecutive failed checks [default: 3]
    #[arg(long, value_name = "N", value_parser = count, requires = "checks")]
    failure_threshold: Option<u32>,
    /// Put the address back into rotation after this many consecutive passed checks [default: 1]
    #[arg(long, value_name = "N", value_parser = count, requires = "checks")]
    success_threshold: Option<u32>,
    /// File with the CA certificates that the check trusts instead of the system's
    #[arg(long, value_name = "FILE", requires = "checks")]
    check_cacert: Option<PathBuf>,
    /// The name that the checked server's certificate must have, instead of the URL's host
    #[arg(long, value_name = "NAME", requires = "checks")]
    check_server_name: Option<String>,
    /// Do not verify the checked server's certificate
    #[arg(long, requires = "checks")]
    check_skip_tls_verify: bool,
    /// File with the client certificate of the check
    #[arg(long, value_name = "FILE", requires_all = ["checks", "check_key"])]
    check_cert: Option<PathBuf>,
    /// File with the private key of that certificate
    #[arg(long, value_name = "FILE", requires = "check_cert")]
    check_key: Option<PathBuf>,
}

impl CheckOptions {
    /// Returns the check, if there is one. Headers and TLS options apply to all URLs that can use
    /// them.
    ///
    /// # Errors
    /// A URL or a header is not valid, a TLS file cannot be used, or no URL can use an option.
    pub(super) fn into_check(self) -> Result<Option<Check>> {
        let probes = self.probes();
        let probes = probes.map_err(|error| CommandError::arguments(error.to_string()))?;
        let urls = probes.into_iter().map(HealthCheck::Url);
        let checks = urls.chain(self.check_command.into_iter().map(HealthCheck::Script));
        let timing = Timing {
            interval: self.check_interval,
            timeout: self.check_timeout,
            failure_threshold: self.failure_threshold,
            success_threshold: self.success_threshold,
        };
        Ok(combine(checks.collect(), timing))
    }

    fn probes(&self) -> Result<Vec<Probe>, InvalidProbe> {
        let identity = self.check_cert.clone().zip(self.check_key.clone());
        let tls = Tls {
            ca: self.check_cacert.clone(),
            identity: identity.map(|(certificate, key)| Identity { certificate, key }),
            server_name: self.check_server_name.clone(),
            dangerously_skip_verify: self.check_skip_tls_verify,
        };
        let (mut is_tls_used, mut are_headers_used) =
            (tls == Tls::default(), self.check_header.is_empty());
        let mut probes = Vec::new();
        for url in &self.check {
            let probe = match Probe::with_tls(url, &tls) {
                Err(InvalidProbe::UnusedTls) => Probe::new(url)?,
                probe => probe.inspect(|_| is_tls_used = true)?,
            };
            let add =
                |probe: Probe, (name, value): &(String, String)| probe.with_header(name, value);
            probes.push(
                match self.check_header.iter().try_fold(probe.clone(), add) {
                    Err(InvalidProbe::UnusedHeader) => probe,
                    probe => probe.inspect(|_| are_headers_used = true)?,
                },
            );
        }
        match (is_tls_used, are_headers_used) {
            (false, _) => Err(InvalidProbe::UnusedTls),
            (_, false) => Err(InvalidProbe::UnusedHeader),
            _ => Ok(probes),
        }
    }
}

fn header(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text
        .split_once(':')
        .ok_or("expected a name, a colon and a value")?;
    Ok((name.to_owned(), value.to_owned()))
}
