//! The flags about automatic compaction, with etcd's error texts.

use std::time::Duration;

use keystead_server::Config;
use keystead_server::config::AutoCompaction;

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
        "0",
        "History to keep. Periodic: a number of hours or a duration. Revision: a number of revisions. 0 keeps everything",
    ),
];

/// Sets the automatic compaction.
///
/// # Errors
/// etcd's message for an unknown mode or an invalid retention.
pub fn apply(flags: &FlagSet, config: &mut Config) -> Result<(), String> {
    match (of(flags)?, flags.is_retention_for_new_cluster) {
        (compaction, false) => config.auto_compaction = compaction,
        (AutoCompaction::Periodic(kept), true) => config.new_cluster_retention = Some(kept),
        // The default is a time, which the revision mode cannot use.
        (_, true) => {}
    }
    Ok(())
}

fn of(flags: &FlagSet) -> Result<AutoCompaction, String> {
    let retention = &flags.text_or_default("auto-compaction-retention");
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
    let is_off =
        config.auto_compaction == AutoCompaction::Off && config.new_cluster_retention.is_none();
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
