//! The flags about the log, and about the metrics and warnings for slow requests.

use keystead_logging::{DEFAULT_MEGABYTES, LogOptions};
use keystead_server::Config;
use keystead_server::config::WarnAfter;

use crate::flag::{Flag, derived, field, flag, renamed};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::Kind;

pub const FLAGS: &[Flag] = &[
    derived(
        "log-level",
        Kind::Text,
        |_| LogOptions::default().level.to_owned(),
        "The least severe messages to log: debug, info, warn, error, panic or fatal",
    ),
    flag(
        "log-format",
        Kind::Text,
        "json, or console on a terminal",
        "The format of the log: json, or console for plain text",
    ),
    derived(
        "log-outputs",
        Kind::List,
        |_| LogOptions::default().outputs.to_owned(),
        "default, stderr, stdout, systemd/journal or file paths, comma-separated",
    ),
    flag(
        "enable-log-rotation",
        Kind::Switch,
        "false",
        "Rotates the log file in --log-outputs when it reaches its maximum size",
    ),
    derived(
        "log-rotation-config-json",
        Kind::Text,
        |_| default_rotation(),
        "Maximum size of a log file in MB, and the maximum age in days and number of rotated files (0 keeps all)",
    ),
    flag(
        "metrics",
        Kind::Text,
        "basic",
        "basic, or extensive to also export the duration of calls in /metrics",
    ),
    renamed(
        field(
            "warning-apply-duration",
            |config| &mut config.warn_after.apply,
            "Warns of log entries and reads that take longer",
        ),
        &["experimental-warning-apply-duration"],
    ),
    renamed(
        field(
            "warning-unary-request-duration",
            |config| &mut config.warn_after.unary,
            "Warns of requests that take longer",
        ),
        &["experimental-warning-unary-request-duration"],
    ),
];

fn default_rotation() -> String {
    format!(
        r#"{{"maxsize": {DEFAULT_MEGABYTES}, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}}"#
    )
}

/// Sets the extent of the metrics. As in etcd, any value but `extensive` means `basic`, and a limit
/// of 0 for requests means the default.
pub fn apply(flags: &FlagSet, config: &mut Config) {
    config.extensive_metrics = flags.get("metrics") == Some("extensive");
    if config.warn_after.unary.is_zero() {
        config.warn_after.unary = WarnAfter::default().unary;
    }
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    let is_whole = flags.switch("enable-log-rotation") == Ok(false);
    let is_basic = !config.extensive_metrics;
    [
        flags.unused(
            is_whole.then_some("log-rotation-config-json"),
            "without --enable-log-rotation",
        ),
        flags.unused(
            is_basic.then_some("metrics"),
            "unless it is basic or extensive",
        ),
    ]
    .concat()
}

/// Returns the options of the log. `defaults` has those that no flag sets.
///
/// # Errors
/// `--enable-log-rotation` is not a boolean.
pub fn log<'a>(
    flags: &'a FlagSet,
    defaults: &LogOptions<'a>,
) -> Result<LogOptions<'a>, ConfigError> {
    let rotation = flags.text("log-rotation-config-json").unwrap_or("{}");
    Ok(LogOptions {
        level: flags.text("log-level").unwrap_or(defaults.level),
        format: flags.text("log-format").or(defaults.format),
        outputs: flags.text("log-outputs").unwrap_or(defaults.outputs),
        rotation: flags.switch("enable-log-rotation")?.then_some(rotation),
    })
}
