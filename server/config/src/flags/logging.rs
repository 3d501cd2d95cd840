//! The flags about the log, and about the metrics and warnings for slow requests.

use keystead_logging::{DEFAULT_MEGABYTES, Log};
use keystead_server::Config;
use keystead_server::config::WarnAfter;

use crate::flag::{Flag, derived, field, flag, renamed};
use crate::given::{Given, Refusal};
use crate::value::Kind;

pub const FLAGS: &[Flag] = &[
    derived(
        "log-level",
        Kind::Text,
        |_| Log::default().level.to_owned(),
        "debug, info, warn, error, panic or fatal",
    ),
    flag(
        "log-format",
        Kind::Text,
        "json, or console on a terminal",
        "json or console",
    ),
    derived(
        "log-outputs",
        Kind::List,
        |_| Log::default().outputs.to_owned(),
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
pub fn apply(given: &Given, config: &mut Config) {
    config.extensive_metrics = given.get("metrics") == Some("extensive");
    if config.warn_after.unary.is_zero() {
        config.warn_after.unary = WarnAfter::default().unary;
    }
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(given: &Given, config: &Config) -> Vec<String> {
    let is_whole = given.switch("enable-log-rotation") == Ok(false);
    let is_basic = !config.extensive_metrics;
    [
        given.unused(
            is_whole.then_some("log-rotation-config-json"),
            "without --enable-log-rotation",
        ),
        given.unused(
            is_basic.then_some("metrics"),
            "unless it is basic or extensive",
        ),
    ]
    .concat()
}

/// Returns the options of the log. `usual` has those that no flag sets.
///
/// # Errors
/// `--enable-log-rotation` is not a boolean.
pub fn log<'a>(given: &'a Given, usual: &Log<'a>) -> Result<Log<'a>, Refusal> {
    let rotation = given.text("log-rotation-config-json").unwrap_or("{}");
    Ok(Log {
        level: given.text("log-level").unwrap_or(usual.level),
        format: given.text("log-format").or(usual.format),
        outputs: given.text("log-outputs").unwrap_or(usual.outputs),
        rotation: given.switch("enable-log-rotation")?.then_some(rotation),
    })
}
