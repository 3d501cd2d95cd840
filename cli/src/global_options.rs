//! The global options, which every command accepts.

use std::collections::HashMap;
use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use keystead_config::Defaults;

use crate::command_error::DEFAULT_ENDPOINT;

/// The global options.
#[derive(Args)]
#[command(next_help_heading = "Global options")]
pub struct GlobalOptions {
    /// Directory with endpoints and certificates, created by `keystead init` or
    /// `keystead cert user`. Environment variable: KEYSTEAD_PROFILE
    #[arg(long, global = true, value_name = "DIRECTORY", value_hint = clap::ValueHint::DirPath)]
    pub profile: Option<PathBuf>,
    /// Endpoints of the cluster, separated by commas
    #[arg(
        long,
        global = true,
        value_name = "URL",
        value_delimiter = ',',
        default_value = DEFAULT_ENDPOINT
    )]
    pub endpoints: Vec<String>,
    /// Output format: simple, json, fields, table or protobuf
    #[arg(
        long,
        short = 'w',
        global = true,
        value_name = "FORMAT",
        default_value = "simple"
    )]
    pub write_out: String,
    /// Print keys, values and ids in hexadecimal
    #[arg(long, global = true)]
    pub hex: bool,
    /// Log in as this user: NAME or NAME:PASSWORD. Without a password, the command prompts for it
    #[arg(long, global = true, value_name = "NAME")]
    pub user: Option<String>,
    /// The user's password
    #[arg(long, global = true)]
    pub password: Option<String>,
    /// File with the user's password. It takes precedence over --password
    #[arg(long, global = true, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Send this authentication token instead of logging in. It is not renewed
    #[arg(long, global = true, value_name = "TOKEN")]
    pub auth_jwt_token: Option<String>,
    /// File with the CA certificates to trust, in PEM format
    #[arg(long, global = true, value_name = "FILE")]
    pub cacert: Option<String>,
    /// File with the client certificate, in PEM format
    #[arg(long, global = true, value_name = "FILE", requires = "key")]
    pub cert: Option<String>,
    /// File with the private key of the client certificate, in PEM format
    #[arg(long, global = true, value_name = "FILE", requires = "cert")]
    pub key: Option<String>,
    /// Use http for endpoints without a scheme. Set to false to use https
    #[arg(long, global = true, default_value = "true")]
    pub insecure_transport: bool,
    /// Do not verify the server's certificate. Only for tests
    #[arg(long, global = true)]
    pub insecure_skip_tls_verify: bool,
    /// Find the endpoints in the DNS SRV records of this domain, instead of --endpoints
    #[arg(
        long,
        short = 'd',
        global = true,
        value_name = "DOMAIN",
        default_value = "",
        hide_default_value = true
    )]
    pub discovery_srv: String,
    /// Service name after `etcd-client-` in the DNS SRV records
    #[arg(
        long,
        global = true,
        value_name = "NAME",
        default_value = "",
        hide_default_value = true
    )]
    pub discovery_srv_name: String,
    /// Also accept endpoints without TLS from DNS
    #[arg(long, global = true, default_value = "true")]
    pub insecure_discovery: bool,
    /// Time limit for each request or listing, which then also waits for a server that is starting
    /// [default: 5s without progress, so a slow transfer continues]
    #[arg(long, global = true, value_name = "DURATION", value_parser = keystead_duration::parse)]
    pub command_timeout: Option<std::time::Duration>,
    /// Time limit for connecting to a member, including DNS
    /// [default: 2s, after which the attempt continues alongside others]
    #[arg(long, global = true, value_name = "DURATION", value_parser = keystead_duration::parse)]
    pub dial_timeout: Option<std::time::Duration>,
    /// Interval of pings on an idle connection
    #[arg(long, global = true, value_name = "DURATION", value_parser = keystead_duration::parse, default_value = "6s")]
    pub keepalive_time: std::time::Duration,
    /// Time limit for the response to a ping
    #[arg(long, global = true, value_name = "DURATION", value_parser = keystead_duration::parse, default_value = "3s")]
    pub keepalive_timeout: std::time::Duration,
    /// Accepted but ignored: the server's own limit applies
    #[arg(
        long,
        global = true,
        value_name = "N",
        default_value_t = 0,
        hide = true
    )]
    pub max_request_bytes: i64,
    /// Accepted but ignored: there is no limit
    #[arg(
        long,
        global = true,
        value_name = "N",
        default_value_t = 0,
        hide = true
    )]
    pub max_recv_bytes: i64,
    /// Print the client's log to stderr
    #[arg(long, global = true)]
    pub debug: bool,
    /// Whether the command line has `--write-out`. Its environment variable is meant only for
    /// commands with formats.
    #[arg(skip)]
    pub has_format_option: bool,
    /// Whose defaults apply, by the name of the program.
    #[arg(skip)]
    pub defaults: Defaults,
    /// Where the options of `CONNECTION` came from, by their ids.
    #[arg(skip)]
    sources: HashMap<&'static str, ValueSource>,
}

/// The ids of the options that say where to connect, and as which user.
const CONNECTION: [&str; 8] = [
    "endpoints",
    "discovery_srv",
    "insecure_skip_tls_verify",
    "cacert",
    "cert",
    "key",
    "user",
    "auth_jwt_token",
];

impl GlobalOptions {
    /// Records the source of each value, which determines the options that a profile overrides.
    pub fn record_sources(&mut self, matches: &ArgMatches) {
        let sources = CONNECTION
            .into_iter()
            .filter_map(|id| Some((id, matches.value_source(id)?)));
        self.sources = sources.collect();
        self.has_format_option =
            matches.value_source("write_out") == Some(ValueSource::CommandLine);
        if let Some(source) = matches.value_source("profile") {
            self.yield_to_profile(source);
        }
    }

    /// Uses this profile, as if it had been specified with `--profile`.
    pub fn choose_profile(&mut self, directory: PathBuf) {
        self.profile = Some(directory);
        self.yield_to_profile(ValueSource::CommandLine);
    }

    /// Forgets the endpoints and credentials from weaker sources than the profile's. So `--profile`
    /// is not mixed with the variables for another cluster.
    fn yield_to_profile(&mut self, profile: ValueSource) {
        let is_weaker = |id| self.sources.get(id).is_none_or(|source| *source < profile);
        if is_weaker("endpoints") {
            self.endpoints.clear();
        }
        if is_weaker("discovery_srv") {
            self.discovery_srv.clear();
        }
        if is_weaker("insecure_skip_tls_verify") {
            self.insecure_skip_tls_verify = false;
        }
        for (id, value) in [
            ("cacert", &mut self.cacert),
            ("cert", &mut self.cert),
            ("key", &mut self.key),
            ("user", &mut self.user),
            ("auth_jwt_token", &mut self.auth_jwt_token),
        ] {
            value.take_if(|_| is_weaker(id));
        }
    }
}
