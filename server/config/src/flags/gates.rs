//! `--feature-gates`: etcd's switches for new features. A gate has an effect, or the log says why
//! it has none.

use std::collections::BTreeMap;

use super::no_effect::NO_BBOLT;
use crate::flag::{Flag, flag};
use crate::flag_set::{ConfigError, FlagSet};
use crate::value::{self, Kind};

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
    "etcd's feature gates, as name=true|false, comma-separated; may be repeated. InitialCorruptCheck: a restarted member first \
         compares its data with the others'. CompactHashCheck: the leader compares the members' data after \
         compactions. LeaseCheckpoint: a new leader continues long leases with their remaining time. \
         SetMemberLocalAddr: with TLS, the member connects to others from the address that it advertises",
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

/// Sets all of etcd's alpha gates that are not set yet.
const ALL_ALPHA: &str = "AllAlpha";

/// The gates of etcd 3.6 and 3.7.
const GATES: &[(&str, Opens)] = &[
    (ALL_ALPHA, Opens::Others),
    (
        "AllBeta",
        Opens::Nothing("none of etcd's beta gates has one"),
    ),
    (
        "CompactHashCheck",
        Opens::Alpha(|gates| &mut gates.compact_hash_check),
    ),
    (
        "FastLeaseKeepAlive",
        Opens::Nothing("leases are renewed in one way only"),
    ),
    (
        "InitialCorruptCheck",
        Opens::Alpha(|gates| &mut gates.initial_corrupt_check),
    ),
    (
        "LeaseCheckpoint",
        Opens::Alpha(|gates| &mut gates.lease_checkpoint),
    ),
    (
        "LeaseCheckpointPersist",
        Opens::Alpha(|gates| &mut gates.lease_checkpoint_persist),
    ),
    (
        "PriorityRequest",
        Opens::Nothing("lease revocations always have priority over puts"),
    ),
    (
        "SetMemberLocalAddr",
        Opens::Alpha(|gates| &mut gates.set_member_local_addr),
    ),
    (
        "StopGRPCServiceOnDefrag",
        Opens::Nothing("defragmentation does not block requests"),
    ),
    ("TxnModeWriteWithSharedBuffer", Opens::Nothing(NO_BBOLT)),
];

/// The gate that each older flag sets.
const OLDER_NAMES: [(&str, &str); 4] = [
    (COMPACT_HASH_CHECK, "CompactHashCheck"),
    (INITIAL_CORRUPT_CHECK, "InitialCorruptCheck"),
    (LEASE_CHECKPOINT, "LeaseCheckpoint"),
    (LEASE_CHECKPOINT_PERSIST, "LeaseCheckpointPersist"),
];

#[derive(Clone, Copy)]
enum Opens {
    /// Sets other gates.
    Others,
    /// Has no effect here, for this reason.
    Nothing(&'static str),
    /// Turns on this alpha feature of etcd.
    Alpha(fn(&mut Gates) -> &mut bool),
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
    /// The member connects to others from the address that it advertises.
    pub set_member_local_addr: bool,
    /// Saved times survive restarts. They always do, but as in etcd 3.6 this gate requires
    /// `lease_checkpoint`.
    lease_checkpoint_persist: bool,
}

/// Reads the feature gates, including their older flags.
///
/// # Errors
/// etcd's messages.
pub fn of(flags: &FlagSet) -> Result<Gates, ConfigError> {
    let gates = Choices::read(flags)?.gates();
    if gates.lease_checkpoint_persist && !gates.lease_checkpoint {
        let message = "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint";
        return Err(message.to_owned().into());
    }
    Ok(gates)
}

/// Returns a warning for each gate that was named and has no effect.
pub fn warnings(flags: &FlagSet) -> Vec<String> {
    let Ok(choices) = Choices::read(flags) else {
        return Vec::new();
    };
    let reasons =
        GATES
            .iter()
            .filter_map(|(name, opens)| match (opens, choices.named.get(name)?) {
                (Opens::Nothing(why), _) => Some((name, *why)),
                (_, false)
                    if *name == "LeaseCheckpointPersist" && choices.gates().lease_checkpoint =>
                {
                    Some((name, "checkpoints always persist"))
                }
                _ => None,
            });
    reasons
        .map(|(name, why)| format!("feature gate {name} has no effect: {why}"))
        .collect()
}

/// What the flags say about the gates.
#[derive(Default)]
struct Choices {
    /// The last value of each gate that was named.
    named: BTreeMap<&'static str, bool>,
    /// The value of the other alpha gates. As in etcd, the first flag that sets them decides.
    all_alpha: Option<bool>,
}

impl Choices {
    fn read(flags: &FlagSet) -> Result<Self, ConfigError> {
        let mut choices = Self::default();
        flags.parse(FLAG, |text| choices.add(text))?;
        for (flag, gate) in OLDER_NAMES {
            if flags.get(flag).is_none() {
                continue;
            }
            let older = flags.switch(flag)?;
            if let Some(on) = choices.named.get(gate) {
                return Err(format!(
                    "cannot specify both flags: --{flag}={older} and --{FLAG}={gate}={on} at the same time, please just use \
                     --{FLAG}={gate}={on}"
                )
                .into());
            }
            choices.named.insert(gate, older);
        }
        Ok(choices)
    }

    /// Adds one value of the flag. Refuses unknown gates.
    fn add(&mut self, text: &str) -> Result<(), String> {
        for gate in text.split(',').filter(|gate| !gate.is_empty()) {
            let Some((name, on)) = gate.split_once('=') else {
                return Err(format!("missing bool value for {}", gate.trim()));
            };
            let (name, on) = (name.trim(), on.trim());
            let on = value::switch(on).map_err(|_| {
                format!("invalid value of {name}={on}, err: strconv.ParseBool: parsing {on:?}: invalid syntax")
            })?;
            match GATES.iter().find(|(known, _)| *known == name) {
                None => return Err(format!("unrecognized feature gate: {name}")),
                Some((known, _)) => self.named.insert(known, on),
            };
        }
        self.all_alpha = self.all_alpha.or(self.named.get(ALL_ALPHA).copied());
        Ok(())
    }

    fn gates(&self) -> Gates {
        let mut gates = Gates::default();
        for (name, opens) in GATES {
            if let Opens::Alpha(field) = opens {
                let on = self.named.get(name).copied().or(self.all_alpha);
                *field(&mut gates) = on.unwrap_or(false);
            }
        }
        gates
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flag_set::Origin;
    use crate::flags::TABLE;

    /// Reads values of the flag, which are separated by spaces.
    fn read(texts: &str) -> Result<Gates, String> {
        let mut choices = Choices::default();
        texts.split(' ').try_for_each(|text| choices.add(text))?;
        Ok(choices.gates())
    }

    #[test]
    fn a_repeated_flag_adds_to_the_earlier_ones() {
        for (repeated, once) in [
            (
                "InitialCorruptCheck=true CompactHashCheck=true",
                "InitialCorruptCheck=true,CompactHashCheck=true",
            ),
            ("InitialCorruptCheck=true InitialCorruptCheck=false", ""),
            ("InitialCorruptCheck=true ", "InitialCorruptCheck=true"),
            (
                "CompactHashCheck=false AllAlpha=true",
                "AllAlpha=true,CompactHashCheck=false",
            ),
            ("AllAlpha=true AllAlpha=false", "AllAlpha=true"),
        ] {
            assert_eq!(read(repeated), Ok(read(once).expect("valid")), "{repeated}");
        }
    }

    #[test]
    fn every_gate_has_an_effect_or_a_warning_or_is_refused() {
        for (name, _) in GATES {
            let outcomes = [true, false].map(|on| {
                let mut flags = FlagSet::new(TABLE);
                let taken = flags.take(FLAG, &format!("{name}={on}"), Origin::Flag);
                assert_eq!(taken, Ok(true));
                let config = crate::config::build(&flags, crate::Defaults::Keystead);
                let warnings = config
                    .as_ref()
                    .map(|config| crate::config::warnings(&flags, config));
                let warned = warnings.is_ok_and(|all| all.iter().any(|it| it.contains(name)));
                (format!("{config:?}"), warned)
            });
            let [(on, warned), (off, _)] = outcomes;
            assert!(warned || on != off, "{name} is silently ignored");
        }
    }

    #[test]
    fn unknown_gates_and_invalid_values_are_refused() {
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
            set_member_local_addr: true,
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
