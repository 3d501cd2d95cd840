//! The flags about automatic compaction, with etcd's error texts.

use std::time::Duration;

use keystead_server::Config;
use keystead_server::config::AutoCompaction;

use crate::defaults::Defaults;
use crate::flag::{Flag, flag};
use crate::flag_set::FlagSet;
use crate::value::Kind;

pub const FLAGS: &[Flag] = &[
    flag(
        "auto-compaction-mode",
        Kind::Text,
        "periodic",
        "How to read --auto-compaction-retention: periodic for a time, or revision for a number of revisions",
    ),
    flag(
        "auto-compaction-retention",
        Kind::Text,
        "",
        "History to keep, as far as it fits into the quota. Periodic: a number of hours or a duration. Revision: a number of revisions. Unset keeps all that fits. 0 never compacts, so history can stop writes",
    ),
];

/// Sets the automatic compaction.
///
/// # Errors
/// etcd's message for an unknown mode or an invalid retention.
pub fn apply(flags: &FlagSet, defaults: Defaults, config: &mut Config) -> Result<(), String> {
    config.auto_compaction = of(flags)?;
    let retention = flags.text("auto-compaction-retention");
    let keeps_all = retention.is_some_and(is_zero);
    config.compacts_early = defaults == Defaults::Keystead && !keeps_all;
    Ok(())
}

fn is_zero(retention: &str) -> bool {
    retention.parse() == Ok(0) || keystead_duration::parse(retention) == Ok(Duration::ZERO)
}

fn of(flags: &FlagSet) -> Result<AutoCompaction, String> {
    let retention = flags.text("auto-compaction-retention").unwrap_or("0");
    let to_error = |why: String| format!("error parsing CompactionRetention: {why}");
    match flags.get_or_default("auto-compaction-mode").as_str() {
        "periodic" => {
            let kept = match retention.parse::<u64>() {
                Ok(hours) => Duration::from_secs(hours.saturating_mul(3600)),
                Err(_) => keystead_duration::parse(retention).map_err(to_error)?,
            };
            Ok(if kept.is_zero() {
                AutoCompaction::Off
            } else {
                AutoCompaction::Periodic(kept)
            })
        }
        "revision" => match retention.parse::<i64>() {
            Ok(0) => Ok(AutoCompaction::Off),
            Ok(kept) if kept > 0 => Ok(AutoCompaction::Revision(kept)),
            // etcd takes the nanoseconds of a duration as revisions, so that nothing is compacted.
            _ if keystead_duration::parse(retention).is_ok() => Ok(AutoCompaction::Off),
            _ => Err(to_error("not a number of revisions".to_owned())),
        },
        "" => Err("undefined auto-compaction-mode".to_owned()),
        other => Err(format!(
            "unknown auto-compaction-mode {other:?}; use periodic or revision"
        )),
    }
}

/// Returns warnings about flags that have no effect with the others.
pub fn warnings(flags: &FlagSet, config: &Config) -> Vec<String> {
    let is_off = config.auto_compaction == AutoCompaction::Off;
    flags.unused(
        is_off.then_some("auto-compaction-mode"),
        "unless --auto-compaction-retention is a number of revisions",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flag_set::Origin;

    #[test]
    fn only_an_explicit_zero_or_etcds_name_turns_early_compaction_off() {
        for (defaults, mode, retention, expected) in [
            (Defaults::Keystead, "periodic", "", true),
            (Defaults::Keystead, "periodic", "1h", true),
            (Defaults::Keystead, "revision", "1000", true),
            (Defaults::Keystead, "revision", "5m", true),
            (Defaults::Keystead, "periodic", "0", false),
            (Defaults::Keystead, "periodic", "0s", false),
            (Defaults::Keystead, "revision", "0", false),
            (Defaults::Etcd, "periodic", "", false),
            (Defaults::Etcd, "periodic", "1h", false),
        ] {
            let mut flags = FlagSet::new(crate::flags::TABLE);
            for (name, text) in [
                ("auto-compaction-mode", mode),
                ("auto-compaction-retention", retention),
            ] {
                assert_eq!(flags.take(name, text, Origin::Flag), Ok(true), "{name}");
            }
            let config = crate::config::build(&flags, defaults).expect("valid");
            assert_eq!(config.compacts_early, expected, "{defaults:?} {retention}");
            assert_eq!(config.auto_disarm_nospace, defaults == Defaults::Keystead);
        }
    }

    #[test]
    fn the_retention_is_in_hours_or_a_duration_or_revisions() {
        for (mode, retention, expected) in [
            ("periodic", "0", AutoCompaction::Off),
            (
                "periodic",
                "1",
                AutoCompaction::Periodic(Duration::from_secs(3600)),
            ),
            (
                "periodic",
                "30m",
                AutoCompaction::Periodic(Duration::from_secs(1800)),
            ),
            ("revision", "5m", AutoCompaction::Off),
            ("revision", "1000", AutoCompaction::Revision(1000)),
        ] {
            let mut flags = FlagSet::new(crate::flags::TABLE);
            for (name, text) in [
                ("auto-compaction-mode", mode),
                ("auto-compaction-retention", retention),
            ] {
                assert_eq!(flags.take(name, text, Origin::Flag), Ok(true), "{name}");
            }
            assert_eq!(of(&flags), Ok(expected), "{mode} {retention}");
        }
    }
}
