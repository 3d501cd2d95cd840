//! `--feature-gates`: etcd's switches for new features. Gates for features that are missing here
//! cannot be turned on.

use crate::serve::flag::{Flag, flag};
use crate::serve::given::{Given, Refusal};
use crate::serve::value::{self, Kind};

/// The name of the flag.
const FLAG: &str = "feature-gates";

/// The older flags for four feature gates.
const INITIAL_CORRUPT_CHECK: &str = "experimental-initial-corrupt-check";
const COMPACT_HASH_CHECK: &str = "experimental-compact-hash-check-enabled";
const LEASE_CHECKPOINT: &str = "experimental-enable-lease-checkpoint";
const LEASE_CHECKPOINT_PERSIST: &str = "experimental-enable-lease-checkpoint-persist";

pub const FLAGS: &[Flag] = &[flag(
    FLAG,
    Kind::Text,
    "",
    "etcd's feature gates, as name=true|false, comma-separated. InitialCorruptCheck: a restarted member first \
         compares its data with the others'. CompactHashCheck: the leader compares the members' data after \
         compactions. LeaseCheckpoint: a new leader continues long leases with their remaining time",
)];

pub const OLDER_FLAGS: &[Flag] = &[
    flag(
        INITIAL_CORRUPT_CHECK,
        Kind::Switch,
        "false",
        "The same as --feature-gates=InitialCorruptCheck=true",
    ),
    flag(
        COMPACT_HASH_CHECK,
        Kind::Switch,
        "false",
        "The same as --feature-gates=CompactHashCheck=true",
    ),
    flag(
        LEASE_CHECKPOINT,
        Kind::Switch,
        "false",
        "The same as --feature-gates=LeaseCheckpoint=true",
    ),
    flag(
        LEASE_CHECKPOINT_PERSIST,
        Kind::Switch,
        "false",
        "The same as --feature-gates=LeaseCheckpointPersist=true. Checkpoints always persist, as in etcd 3.6",
    ),
];

/// Turns on all of etcd's alpha features, except those that the flag also names.
const ALL_ALPHA: &str = "AllAlpha";

/// The gates of etcd 3.6 and 3.7. Some also have a flag of their own from older releases.
const GATES: &[Gate] = &[
    gate(ALL_ALPHA, Opens::Nothing),
    gate("AllBeta", Opens::Nothing),
    Gate {
        older_flag: Some(COMPACT_HASH_CHECK),
        ..gate(
            "CompactHashCheck",
            Opens::Alpha(|gates| &mut gates.compact_hash_check),
        )
    },
    gate("FastLeaseKeepAlive", Opens::Nothing),
    Gate {
        older_flag: Some(INITIAL_CORRUPT_CHECK),
        ..gate(
            "InitialCorruptCheck",
            Opens::Alpha(|gates| &mut gates.initial_corrupt_check),
        )
    },
    Gate {
        older_flag: Some(LEASE_CHECKPOINT),
        ..gate(
            "LeaseCheckpoint",
            Opens::Alpha(|gates| &mut gates.lease_checkpoint),
        )
    },
    Gate {
        older_flag: Some(LEASE_CHECKPOINT_PERSIST),
        ..gate(
            "LeaseCheckpointPersist",
            Opens::Alpha(|gates| &mut gates.lease_checkpoint_persist),
        )
    },
    gate("PriorityRequest", Opens::Missing("priority among requests")),
    gate("SetMemberLocalAddr", Opens::Nothing),
    gate("StopGRPCServiceOnDefrag", Opens::Nothing),
    gate("TxnModeWriteWithSharedBuffer", Opens::Nothing),
];

struct Gate {
    name: &'static str,
    opens: Opens,
    older_flag: Option<&'static str>,
}

#[derive(Clone, Copy)]
enum Opens {
    /// Has no effect here: the feature is always on or does not apply.
    Nothing,
    /// Turns on this alpha feature of etcd.
    Alpha(fn(&mut Gates) -> &mut bool),
    /// The feature is missing.
    Missing(&'static str),
}

const fn gate(name: &'static str, opens: Opens) -> Gate {
    Gate {
        name,
        opens,
        older_flag: None,
    }
}

/// The gates that have an effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gates {
    /// A restarted member first compares its data with that of the other members.
    pub initial_corrupt_check: bool,
    /// The leader compares the hashes that compactions store.
    pub compact_hash_check: bool,
    /// The leader saves the remaining time of long leases in the log.
    pub lease_checkpoint: bool,
    /// Saved times survive restarts. They always do, but as in etcd 3.6 this gate requires the one
    /// above.
    lease_checkpoint_persist: bool,
}

/// Reads the feature gates, including their older flags.
///
/// # Errors
/// etcd's messages, or a gate for a missing feature.
pub fn of(given: &Given) -> Result<Gates, Refusal> {
    let mut gates = given.parse(FLAG, read)?;
    let text = given.get(FLAG).unwrap_or_default();
    for Gate {
        name: gate,
        opens,
        older_flag,
    } in GATES
    {
        let (Opens::Alpha(field), Some(name)) = (opens, older_flag) else {
            continue;
        };
        if given.get(name).is_none() {
            continue;
        }
        let older = given.switch(name)?;
        let on = field(&mut gates);
        if text.contains(gate) {
            return Err(format!(
                "cannot specify both flags: --{name}={older} and --{FLAG}={gate}={on} at the same time, please just use \
                 --{FLAG}={gate}={on}"
            )
            .into());
        }
        *on = older;
    }
    if gates.lease_checkpoint_persist && !gates.lease_checkpoint {
        let sentence = "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint";
        return Err(sentence.to_owned().into());
    }
    Ok(gates)
}

/// Parses the value of the flag. Refuses unknown gates and those for missing features.
fn read(text: &str) -> Result<Gates, String> {
    let mut named = Vec::new();
    for gate in text.split(',').filter(|gate| !gate.is_empty()) {
        let (name, on) = gate.split_once('=').unwrap_or((gate, ""));
        let (name, on) = (name.trim(), on.trim());
        if !gate.contains('=') {
            return Err(format!("missing bool value for {name}"));
        }
        let on = value::switch(on).map_err(|_| {
            format!("invalid value of {name}={on}, err: strconv.ParseBool: parsing {on:?}: invalid syntax")
        })?;
        let known = GATES.iter().find(|known| known.name == name);
        let known = known.ok_or_else(|| format!("unrecognized feature gate: {name}"))?;
        match known.opens {
            Opens::Missing(what) if on => return Err(format!("this version has no {what}")),
            opens => named.push((known.name, opens, on)),
        }
    }
    let mut gates = Gates::default();
    let all = named.iter().rfind(|(name, ..)| *name == ALL_ALPHA);
    if let Some((.., on)) = all {
        GATES
            .iter()
            .for_each(|gate| gate.opens.set(&mut gates, *on));
    }
    for (_, opens, on) in &named {
        opens.set(&mut gates, *on);
    }
    Ok(gates)
}

impl Opens {
    fn set(self, gates: &mut Gates, on: bool) {
        if let Opens::Alpha(field) = self {
            *field(gates) = on;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_gates_and_gates_for_missing_features_are_refused() {
        assert_eq!(read(""), Ok(Gates::default()));
        let opened = Gates {
            initial_corrupt_check: true,
            ..Gates::default()
        };
        assert_eq!(
            read("InitialCorruptCheck=true,LeaseCheckpoint=0,CompactHashCheck=f"),
            Ok(opened)
        );
        for (text, reason) in [
            ("Nope=true", "unrecognized feature gate: Nope"),
            ("AllBeta", "missing bool value for AllBeta"),
            (
                "AllBeta=on",
                "invalid value of AllBeta=on, err: strconv.ParseBool: parsing \"on\": invalid syntax",
            ),
            (
                "PriorityRequest=true",
                "this version has no priority among requests",
            ),
        ] {
            assert_eq!(read(text), Err(reason.to_owned()));
        }
    }

    #[test]
    fn all_alpha_turns_on_all_gates_except_those_named_explicitly() {
        let all = Gates {
            initial_corrupt_check: true,
            compact_hash_check: true,
            lease_checkpoint: true,
            lease_checkpoint_persist: true,
        };
        assert_eq!(read("AllAlpha=true"), Ok(all));
        let but_one = Gates {
            compact_hash_check: false,
            ..all
        };
        for text in [
            "CompactHashCheck=false,AllAlpha=true",
            "AllAlpha=true,CompactHashCheck=false",
        ] {
            assert_eq!(read(text), Ok(but_one), "{text}");
        }
        assert_eq!(read("AllAlpha=true,AllAlpha=false"), Ok(Gates::default()));
    }
}
