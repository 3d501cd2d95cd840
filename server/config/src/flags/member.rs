//! The flags of one member: its name, directories, listen URLs and limits.

use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_server::Config;
use keystead_server::config::{
    DEFAULT_CLIENT_URL, DEFAULT_PEER_URL, DEFAULT_QUOTA_BYTES, Keepalive,
};

use crate::addresses::{client_urls, listeners, urls};
use crate::defaults::Defaults;
use crate::flag::{Flag, derived, field, flag};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::{self, Kind};

/// Prints the version instead of starting a member.
pub const VERSION: &str = "version";
/// Specifies a configuration file that replaces all other flags.
pub const CONFIG_FILE: &str = "config-file";

/// etcd's upper limit of `--election-timeout`.
const MAX_ELECTION_MS: u64 = 50_000;

pub const FLAGS: &[Flag] = &[
    flag(VERSION, Kind::Switch, "", "Prints the version and exits"),
    flag(
        CONFIG_FILE,
        Kind::Text,
        "",
        "YAML file with the configuration. It replaces all other flags and environment variables, which must not contradict it",
    ),
    field("name", |config| &mut config.name, "Name of this member"),
    flag("data-dir", Kind::Text, "<name>.keystead", "Data directory"),
    flag(
        "wal-dir",
        Kind::Text,
        "<data-dir>/member/wal",
        "Directory of the write-ahead log, for example on a disk of its own",
    ),
    derived(
        "listen-client-urls",
        Kind::Urls,
        |_| DEFAULT_CLIENT_URL.to_owned(),
        "URLs to listen on for clients, comma-separated. unix://NAME is a Unix socket",
    ),
    field(
        "socket-reuse-port",
        |config| &mut config.share_ports,
        "Lets other processes listen on the same ports",
    ),
    flag(
        "listen-client-http-urls",
        Kind::Urls,
        "",
        "URLs to listen on for HTTP clients only. If set, --listen-client-urls serves only gRPC",
    ),
    derived(
        "listen-peer-urls",
        Kind::Urls,
        |_| DEFAULT_PEER_URL.to_owned(),
        "URLs to listen on for other members, comma-separated",
    ),
    derived(
        "heartbeat-interval",
        Kind::Unsigned,
        |config| config.consensus.heartbeat.as_millis().to_string(),
        "Milliseconds between heartbeats",
    ),
    derived(
        "election-timeout",
        Kind::Unsigned,
        |config| config.consensus.election_timeout.as_millis().to_string(),
        "Milliseconds without a leader before an election",
    ),
    flag(
        "quota-backend-bytes",
        Kind::Integer,
        "0",
        "Data size in bytes at which the alarm NOSPACE is raised. 0 is 2 GiB, a negative number is no limit",
    ),
    field(
        "max-txn-ops",
        |config| &mut config.max_txn_ops,
        "Maximum number of operations in a transaction",
    ),
    field(
        "max-request-bytes",
        |config| &mut config.max_request_bytes,
        "Maximum size of a request in bytes",
    ),
    field(
        "max-concurrent-streams",
        |config| &mut config.max_concurrent_streams,
        "Maximum number of concurrent streams on a connection",
    ),
    field(
        "grpc-keepalive-min-time",
        |config| &mut config.keepalive.min_time,
        "Shortest time between two pings of a client. Clients that ping more often are disconnected",
    ),
    field(
        "grpc-keepalive-interval",
        |config| &mut config.keepalive.interval,
        "Interval of pings on an idle connection",
    ),
    field(
        "grpc-keepalive-timeout",
        |config| &mut config.keepalive.timeout,
        "Time limit for the response to a ping, after which the connection is closed",
    ),
    field(
        "enable-grpc-gateway",
        |config| &mut config.grpc_gateway,
        "Serves the gRPC services as JSON under /v3/",
    ),
];

/// Sets the directories, the listeners, the times of elections and the quota. The default data
/// directory is `<name>.keystead`, or `<name>.etcd` with etcd's defaults.
///
/// # Errors
/// etcd's message for a URL that cannot be listened on, or for times that do not fit each other.
pub fn apply(flags: &FlagSet, defaults: Defaults, config: &mut Config) -> Result<(), ConfigError> {
    let named = || defaults.data_dir(&config.name);
    config.data_dir = flags.text("data-dir").map_or_else(named, PathBuf::from);
    config.wal_dir = flags.text("wal-dir").map(PathBuf::from);
    listen(flags, config)?;
    let heartbeat_ms = flags.parse("heartbeat-interval", value::unsigned)?;
    let election_ms = flags.parse("election-timeout", value::unsigned)?;
    check_times(heartbeat_ms, election_ms)?;
    config.consensus.heartbeat = Duration::from_millis(heartbeat_ms);
    config.consensus.election_timeout = Duration::from_millis(election_ms);
    config.quota_bytes = match flags.parse("quota-backend-bytes", value::integer)? {
        0 => Some(DEFAULT_QUOTA_BYTES),
        bytes => Some(bytes).filter(|bytes| *bytes > 0),
    };
    // As in etcd, if either value is 0, gRPC's defaults apply to both.
    if config.keepalive.interval.is_zero() || config.keepalive.timeout.is_zero() {
        config.keepalive = Keepalive {
            min_time: config.keepalive.min_time,
            ..Keepalive::default()
        };
    }
    Ok(())
}

/// Refuses to begin an empty store in the default directory while that of the program's other name
/// has a member.
///
/// # Errors
/// A message that names both directories.
pub fn check_data_dir(flags: &FlagSet, config: &Config) -> Result<(), ConfigError> {
    let is_used = |dir: &Path| {
        let found = dir.join("member").try_exists();
        found.map_err(|error| format!("cannot examine {}: {error}", dir.display()))
    };
    if flags.text("data-dir").is_some() || is_used(&config.data_dir)? {
        return Ok(());
    }
    for dir in [Defaults::Keystead, Defaults::Etcd].map(|it| it.data_dir(&config.name)) {
        if is_used(&dir)? {
            let (used, new) = (dir.display(), config.data_dir.display());
            return Err(ConfigError::Invalid(format!(
                "{used} has the data of a member, but this program's default is {new}: pass --data-dir {used} to use \
                 that data, or --data-dir {new} for an empty store"
            )));
        }
    }
    Ok(())
}

/// Returns the settings that would be ignored to the operator's harm.
pub fn mistakes(flags: &FlagSet) -> Vec<String> {
    // Templates write an empty text into a file for an option that was left out.
    let is_empty = flags.get("data-dir") == Some("") && flags.file.is_none();
    Vec::from_iter(is_empty.then(|| "--data-dir is empty: specify a directory".to_owned()))
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(flags: &FlagSet) -> Vec<String> {
    let (interval, timeout) = ("grpc-keepalive-interval", "grpc-keepalive-timeout");
    let unused = |name, other| {
        let is_zero = flags.parse(other, value::duration) == Ok(Duration::ZERO);
        flags.unused(is_zero.then_some(name), &format!("while --{other} is 0"))
    };
    [unused(interval, timeout), unused(timeout, interval)].concat()
}

fn listen(flags: &FlagSet, config: &mut Config) -> Result<(), ConfigError> {
    let clients = client_urls(flags)?;
    let http = urls(flags, "listen-client-http-urls")?;
    if let Some(both) = http.iter().find(|url| clients.contains(url)) {
        return Err(ConfigError::Invalid(format!(
            "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {both}"
        )));
    }
    config.listen_peer = listeners(&urls(flags, "listen-peer-urls")?)?;
    config.listen_client = listeners(&clients)?;
    config.listen_client_http = listeners(&http)?;
    Ok(())
}

fn check_times(heartbeat_ms: u64, election_ms: u64) -> Result<(), String> {
    if heartbeat_ms == 0 {
        return Err("--heartbeat-interval must be >0 (set to 0ms)".to_owned());
    }
    if election_ms == 0 {
        return Err("--election-timeout must be >0 (set to 0ms)".to_owned());
    }
    if heartbeat_ms.saturating_mul(5) > election_ms {
        return Err(format!(
            "--election-timeout[{election_ms}ms] should be at least as 5 times as --heartbeat-interval[{heartbeat_ms}ms]"
        ));
    }
    if election_ms > MAX_ELECTION_MS {
        return Err(format!(
            "--election-timeout[{election_ms}ms] is too long, and should be set less than {MAX_ELECTION_MS}ms"
        ));
    }
    Ok(())
}
