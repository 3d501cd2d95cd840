//! The options of `register` that define its health check.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use keystead_client::{Check, Identity, Tls};
use keystead_probes::Probe;

use crate::command_error::{CommandError, Result};
use crate::duration;

/// The health check. Options that are not given have the client's defaults.
#[derive(Args)]
#[command(next_help_heading = "Health check")]
pub(super) struct CheckOptions {
    /// Register the address only while this answers: http[s]://HOST:PORT/PATH, tcp://HOST:PORT or grpc[s]://HOST:PORT[/SERVICE]
    #[arg(long, value_name = "URL")]
    check: Vec<String>,
    /// Time from one check to the next [default: 2s]
    #[arg(long, value_name = "DURATION", value_parser = time, requires = "check")]
    check_interval: Option<Duration>,
    /// A check that takes longer has failed [default: 2s]
    #[arg(long, value_name = "DURATION", value_parser = time, requires = "check")]
    check_timeout: Option<Duration>,
    /// The address leaves after this many failed checks in a row [default: 3]
    #[arg(long, value_name = "N", value_parser = count, requires = "check")]
    failure_threshold: Option<u32>,
    /// The address returns after this many passed checks in a row [default: 1]
    #[arg(long, value_name = "N", value_parser = count, requires = "check")]
    success_threshold: Option<u32>,
    /// File with the CA certificates that the check trusts instead of the system's
    #[arg(long, value_name = "FILE", requires = "check")]
    check_cacert: Option<PathBuf>,
    /// The name that the checked server's certificate must have, instead of the URL's host
    #[arg(long, value_name = "NAME", requires = "check")]
    check_server_name: Option<String>,
    /// Do not verify the checked server's certificate
    #[arg(long, requires = "check")]
    check_skip_tls_verify: bool,
    /// File with the client certificate of the check
    #[arg(long, value_name = "FILE", requires_all = ["check", "check_key"])]
    check_cert: Option<PathBuf>,
    /// File with the private key of that certificate
    #[arg(long, value_name = "FILE", requires = "check_cert")]
    check_key: Option<PathBuf>,
}

impl CheckOptions {
    /// Returns the check, if there is one.
    ///
    /// # Errors
    /// The URL is not valid, or a TLS file cannot be used.
    pub(super) fn into_check(self) -> Result<Option<Check>> {
        let url = match &self.check[..] {
            [] => return Ok(None),
            [url] => url,
            _ => return Err(CommandError::arguments("register takes only one --check")),
        };
        let identity = self.check_cert.zip(self.check_key);
        let tls = Tls {
            ca: self.check_cacert,
            identity: identity.map(|(certificate, key)| Identity { certificate, key }),
            server_name: self.check_server_name,
            dangerously_skip_verify: self.check_skip_tls_verify,
        };
        let probe = Probe::with_tls(url, &tls);
        let probe = probe.map_err(|error| CommandError::arguments(error.to_string()))?;
        let check = probe.into_check();
        Ok(Some(Check {
            interval: self.check_interval.unwrap_or(check.interval),
            timeout: self.check_timeout.unwrap_or(check.timeout),
            failure_threshold: self.failure_threshold.unwrap_or(check.failure_threshold),
            success_threshold: self.success_threshold.unwrap_or(check.success_threshold),
            ..check
        }))
    }
}

fn time(text: &str) -> Result<Duration, &'static str> {
    let time = duration::parse(text).ok().filter(|time| !time.is_zero());
    time.ok_or("expected a time above 0 with its unit, such as 500ms or 2s")
}

fn count(text: &str) -> Result<u32, &'static str> {
    let count = text.parse().ok().filter(|&count| count > 0);
    count.ok_or("expected a whole number of at least 1")
}
