//! The settings of individual features, some of which must be enabled with a feature gate.

use std::time::Duration;

use keystead_server::Config;

use super::gates::Gates;
use crate::flag::{Flag, derived, field, flag, renamed};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::{self, Kind};

/// etcd's lower limit of `--watch-progress-notify-interval`. Shorter intervals are raised to it.
const MIN_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

pub const FLAGS: &[Flag] = &[
    renamed(
        field(
            "watch-progress-notify-interval",
            |config| &mut config.watch_progress_interval,
            "How often an idle watch gets a progress notification, if it asked for them",
        ),
        &["experimental-watch-progress-notify-interval"],
    ),
    renamed(
        derived(
            "compaction-batch-limit",
            Kind::Integer,
            |config| config.consensus.compaction_batch.to_string(),
            "Revisions removed in one step of a compaction",
        ),
        &["experimental-compaction-batch-limit"],
    ),
    renamed(
        field(
            "compaction-sleep-interval",
            |config| &mut config.consensus.compaction_pause,
            "Pause between two steps of a compaction",
        ),
        &["experimental-compaction-sleep-interval"],
    ),
    renamed(
        field(
            "corrupt-check-time",
            |config| &mut config.corrupt_check_interval,
            "How often the leader compares the data of all members. 0 turns the check off",
        ),
        &["experimental-corrupt-check-time"],
    ),
    renamed(
        flag(
            "compact-hash-check-time",
            Kind::Duration,
            "1m",
            "How often the leader compares the hashes that compactions store. Needs the gate CompactHashCheck",
        ),
        &["experimental-compact-hash-check-time"],
    ),
];

/// Sets the corruption checks and the steps of compactions, and bounds the interval of progress
/// notifications. As in etcd, 0 means the default for the last two.
///
/// # Errors
/// A negative number of revisions, or etcd's message for an interval of 0.
pub fn apply(flags: &FlagSet, gates: Gates, config: &mut Config) -> Result<(), ConfigError> {
    config.consensus.initial_corrupt_check = gates.initial_corrupt_check;
    let interval = flags.parse("compact-hash-check-time", value::duration)?;
    // The interval must be valid even if the check is off.
    if interval.is_zero() {
        let message = "--compact-hash-check-time must be >0 (set to 0s)";
        return Err(message.to_owned().into());
    }
    config.compact_hash_check_interval = gates.compact_hash_check.then_some(interval);
    config.watch_progress_interval = match config.watch_progress_interval {
        Duration::ZERO => Config::default().watch_progress_interval,
        interval => interval.max(MIN_PROGRESS_INTERVAL),
    };
    let batch = flags.parse("compaction-batch-limit", value::count)?;
    if batch > 0 {
        config.consensus.compaction_batch = batch;
    }
    Ok(())
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    let is_off = config.compact_hash_check_interval.is_none();
    flags.unused(
        is_off.then_some("compact-hash-check-time"),
        "without the feature gate CompactHashCheck",
    )
}
