//! The names of states, causes and options, spelled the same in every language.

use keystead_client::{
    Access, AlarmKind, EventKind, Isolation, Loss, Outcome, Pick, RegistrationState, Relation,
    ResetCause, SessionState, SortBy,
};

use crate::refused::Refused;

/// An enum whose variants have names.
pub trait EnumName: Copy + PartialEq + 'static {
    /// What the values are, for the message about an unknown name.
    const WHAT: &'static str;
    /// All values with their names.
    const ALL: &'static [(Self, &'static str)];

    /// The value's name. `unknown` for a value that a newer client adds.
    fn enum_name(self) -> &'static str {
        let mut all = Self::ALL.iter();
        all.find(|(value, _)| *value == self)
            .map_or("unknown", |(_, name)| name)
    }

    /// The value with this name.
    ///
    /// # Errors
    /// No value has this name.
    fn from_enum_name(name: &str) -> Result<Self, Refused> {
        let mut all = Self::ALL.iter();
        let found = all.find(|(_, known)| *known == name);
        found.map(|(value, _)| *value).ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|(_, name)| *name).collect();
            let names = names.join(", ");
            Refused::Value(format!(
                "{} must be one of {names}, not {name:?}",
                Self::WHAT
            ))
        })
    }
}

macro_rules! enum_names {
    ($type:ty, $what:literal: $($value:expr => $name:literal),+ $(,)?) => {
        impl EnumName for $type {
            const WHAT: &'static str = $what;
            const ALL: &'static [(Self, &'static str)] = &[$(($value, $name)),+];
        }
    };
}

enum_names!(Outcome, "an outcome":
    Outcome::NotApplied => "not_applied",
    Outcome::Applied => "applied",
    Outcome::Unknown => "unknown",
);
enum_names!(Loss, "the cause of a loss":
    Loss::Expired => "expired",
    Loss::Revoked => "revoked",
    Loss::Forgotten => "forgotten",
    Loss::AuthFailed => "auth_failed",
    Loss::Paused => "paused",
    Loss::Forked => "forked",
);
enum_names!(SortBy, "sort_by":
    SortBy::Key => "key",
    SortBy::Version => "version",
    SortBy::CreateRevision => "create_revision",
    SortBy::ModRevision => "mod_revision",
    SortBy::Value => "value",
);
enum_names!(EventKind, "the kind of an event":
    EventKind::Put => "put",
    EventKind::Delete => "delete",
);
enum_names!(Relation, "a relation":
    Relation::Equal => "==",
    Relation::NotEqual => "!=",
    Relation::Greater => ">",
    Relation::Less => "<",
);
enum_names!(Isolation, "an isolation level":
    Isolation::SerializableSnapshot => "serializable_snapshot",
    Isolation::Serializable => "serializable",
    Isolation::RepeatableReads => "repeatable_reads",
    Isolation::ReadCommitted => "read_committed",
);
enum_names!(AlarmKind, "the kind of an alarm":
    AlarmKind::NoSpace => "no_space",
    AlarmKind::Corrupt => "corrupt",
);
enum_names!(Access, "access":
    Access::Read => "read",
    Access::Write => "write",
    Access::ReadWrite => "readwrite",
);
enum_names!(Pick, "the way to pick":
    Pick::RoundRobin => "round_robin",
    Pick::Random => "random",
    Pick::Weighted => "weighted",
);

/// The name of a registration's state.
pub fn registration_state(state: RegistrationState) -> &'static str {
    match state {
        RegistrationState::Registered { .. } => "registered",
        RegistrationState::Lost(_) => "lost",
        RegistrationState::Failing => "failing",
        RegistrationState::Removed => "removed",
        RegistrationState::Withdrawn => "withdrawn",
        // A state that a newer client adds.
        _ => "unknown",
    }
}

/// The name of a session's state.
pub fn session_state(state: SessionState) -> &'static str {
    match state {
        SessionState::Active => "active",
        SessionState::Suspect => "suspect",
        SessionState::Lost(_) => "lost",
    }
}

/// The name of the cause of a reset.
pub fn reset_cause(cause: ResetCause) -> &'static str {
    match cause {
        ResetCause::Begun => "begun",
        ResetCause::Compacted { .. } => "compacted",
        ResetCause::Restored => "restored",
    }
}
