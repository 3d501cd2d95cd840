//! The flags that etcd does not have.

use keystead_server::config::DEFAULT_CLIENT_URL;
use keystead_server::{Config, budget};

use super::gates::Gates;
use crate::defaults::Defaults;
use crate::flag::{Flag, derived, field, flag};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::{self, Kind};

/// Sets the etcd version that the member reports.
pub const REPORTED_VERSION: &str = "reported-version";
/// Stops the member when its standard input is closed.
pub const STOP_WITH_STDIN: &str = "stop-with-stdin";

pub const FLAGS: &[Flag] = &[
    field(
        REPORTED_VERSION,
        |config| &mut config.reported_version,
        "The etcd version that this member reports",
    ),
    flag(
        STOP_WITH_STDIN,
        Kind::Switch,
        "false",
        "Stops the member when its standard input is closed, so that it does not outlive the process that started it",
    ),
    derived(
        "default-listen-client-urls",
        Kind::Urls,
        |_| DEFAULT_CLIENT_URL.to_owned(),
        "URLs to listen on for clients if neither --listen-client-urls nor its environment variable is set. For container images",
    ),
    field(
        "enable-ui",
        |config| &mut config.ui,
        "Serves the web UI at /ui/. Needs --enable-grpc-gateway",
    ),
    field(
        "auto-promote",
        |config| &mut config.auto_promote,
        "If this member is a learner, it requests promotion to a voting member as soon as it has caught up",
    ),
    field(
        "shards",
        |config| &mut config.shards,
        "Number of network threads. 0 means one per CPU core",
    ),
    field(
        "memory-budget-bytes",
        |config| &mut config.memory_budget_bytes,
        "Memory for requests, responses and events in flight. 0 means up to half of the container's or machine's memory",
    ),
    field(
        "wal-segment-bytes",
        |config| &mut config.consensus.wal_segment_bytes,
        "Largest size of a segment of the write-ahead log. The first segments are smaller",
    ),
    field(
        "ring-bytes",
        |config| &mut config.consensus.ring_bytes,
        "Bytes of recent history to keep in memory for watches and reads",
    ),
    field(
        "flush-interval",
        |config| &mut config.consensus.flush_interval,
        "Longest time until applied writes are flushed to the store's file",
    ),
    field(
        "flush-bytes",
        |config| &mut config.consensus.flush_bytes,
        "Bytes of applied writes that cause a flush to the store's file",
    ),
    field(
        "unflushed-limit-bytes",
        |config| &mut config.consensus.unflushed_limit_bytes,
        "Bytes of applied writes that may wait for a flush. Up to twice as much disk space is reserved",
    ),
    field(
        "checkpoint-interval",
        |config| &mut config.consensus.checkpoint_interval,
        "How often to save the key index, for a fast restart",
    ),
    field(
        "scrub-interval",
        |config| &mut config.scrub_interval,
        "How often to read the whole store in search of damage. 0 turns the scrub off",
    ),
    field(
        "auto-disarm-nospace",
        |config| &mut config.auto_disarm_nospace,
        "Disarms the alarm NOSPACE when a tenth of the quota is free and the disk has room. Set it alike on all members",
    ),
    field(
        "prefer-failover",
        |config| &mut config.prefer_failover,
        "Sends all clients away within seconds if the member has no leader, lags or is a standby. Some libraries lose their watches to that",
    ),
    field(
        "drain-timeout",
        |config| &mut config.drain_timeout,
        "How long a stopping member waits at most for its clients to move to the others. A second signal ends the wait",
    ),
    field(
        "auto-defrag",
        |config| &mut config.consensus.auto_defrag.enabled,
        "Defragments the store when at least half of its file has stayed free",
    ),
    field(
        "auto-defrag-min-free-bytes",
        |config| &mut config.consensus.auto_defrag.min_free_bytes,
        "Minimum number of bytes that an automatic defragmentation must reclaim",
    ),
    field(
        "auto-defrag-delay",
        |config| &mut config.consensus.auto_defrag.delay,
        "How long the space must have stayed free before an automatic defragmentation",
    ),
    flag(
        "lease-checkpoint-interval",
        Kind::Duration,
        "5m",
        "How often to save the remaining time of a lease for the next leader. Needs the gate LeaseCheckpoint",
    ),
];

/// Sets the checkpoints of leases and the defaults that differ for etcd, and checks the other flags.
///
/// # Errors
/// A message that names the flag and says what it must be.
pub fn apply(
    flags: &FlagSet,
    gates: Gates,
    defaults: Defaults,
    config: &mut Config,
) -> Result<(), ConfigError> {
    if defaults == Defaults::Etcd && flags.get("auto-disarm-nospace").is_none() {
        config.auto_disarm_nospace = false;
    }
    let interval = flags.parse("lease-checkpoint-interval", value::duration)?;
    // The interval must be valid even if checkpoints are off.
    if interval.is_zero() {
        let message = "--lease-checkpoint-interval must be >0 (set to 0s)";
        return Err(message.to_owned().into());
    }
    config.lease_checkpoint_interval = gates.lease_checkpoint.then_some(interval);
    if config.consensus.auto_defrag.delay.is_zero() {
        let message = "--auto-defrag-delay must be >0 (set to 0s)";
        return Err(message.to_owned().into());
    }
    check_version(&config.reported_version)?;
    let (budget_bytes, min_bytes) = (config.memory_budget_bytes, budget::MIN_BYTES);
    if (1..min_bytes).contains(&budget_bytes) {
        return Err(ConfigError::Invalid(format!(
            "--memory-budget-bytes[{budget_bytes}] should be at least {min_bytes}, or 0 to follow the available memory"
        )));
    }
    let limit_bytes = config.consensus.unflushed_limit_bytes;
    let flush_bytes = config.consensus.flush_bytes;
    if limit_bytes < flush_bytes {
        return Err(ConfigError::Invalid(format!(
            "--unflushed-limit-bytes[{limit_bytes}] should be at least --flush-bytes[{flush_bytes}], or no flush would ever start"
        )));
    }
    Ok(())
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    let is_off = config.lease_checkpoint_interval.is_none();
    let mut warnings = flags.unused(
        is_off.then_some("lease-checkpoint-interval"),
        "without the feature gate LeaseCheckpoint",
    );
    if !config.consensus.auto_defrag.enabled {
        let settings = ["auto-defrag-min-free-bytes", "auto-defrag-delay"];
        warnings.extend(flags.unused(settings, "with --auto-defrag=false"));
    }
    warnings
}

/// The version must have three numbers, because kube-apiserver parses it.
fn check_version(version: &str) -> Result<(), String> {
    let numbers: Vec<_> = version.split('.').map(str::parse::<u32>).collect();
    if numbers.len() == 3 && numbers.iter().all(Result::is_ok) {
        Ok(())
    } else {
        Err(format!(
            "--reported-version {version:?} is not of the form 3.6.0"
        ))
    }
}
