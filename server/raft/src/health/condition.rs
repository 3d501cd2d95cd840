//! The one value that says how well a member can work.

use keystead_proto::etcdserverpb::AlarmType;

use Condition::{Behind, Damaged, Fit, Full, Hung, Slow, Stopping, Suspect};

/// The condition of a member. If several apply, it is the last one. Members exchange the numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// Nothing is wrong.
    #[default]
    Fit = 1,
    /// A committed entry has stayed unapplied for long.
    Behind = 2,
    /// A disk is much slower than those of a quorum, or has only just recovered.
    Slow = 3,
    /// A read of the store has crashed the last process, and the scrub has yet to verify the store.
    Suspect = 8,
    /// A disk does not respond.
    Hung = 4,
    /// The member is about to exit.
    Stopping = 5,
    /// A disk has run out of space or inodes.
    Full = 6,
    /// The store has a wrong checksum or a damaged page, or differs from its manifest.
    Damaged = 7,
}

/// What a condition makes a member worth to a quorum. Better is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Grade {
    Out,
    Impaired,
    Fit,
}

/// What a condition means for the member's clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    None,
    NotReady,
    /// It is not ready, and begins to withdraw if there is a healthier quorum.
    Withdraws,
    /// It withdraws completely if there is a healthier quorum. Otherwise its alarm decides.
    Evicts,
}

impl Condition {
    /// All conditions.
    pub const ALL: [Self; 8] = [Fit, Behind, Slow, Suspect, Hung, Stopping, Full, Damaged];

    /// `None` for a release before 0.4.0, which sends no number.
    pub(crate) fn numbered(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|it| *it as u32 == number)
    }

    /// The name in the status, in metrics and in the log.
    pub fn name(self) -> &'static str {
        self.row().0
    }

    /// The cause, as a clause about the member.
    pub(crate) fn cause(self) -> &'static str {
        self.row().3
    }

    /// What a member says that has withdrawn in this condition.
    pub fn withdrawal(self) -> String {
        format!("this member is out of service because {}", self.cause())
    }

    /// The alarm that the condition causes while no healthy majority is left.
    pub fn alarm(self) -> Option<AlarmType> {
        match self {
            Full => Some(AlarmType::Nospace),
            Damaged => Some(AlarmType::Corrupt),
            _ => None,
        }
    }

    /// Whether a member in this condition is ready while no healthier quorum can replace it.
    pub fn is_ready(self) -> bool {
        matches!(self.row().2, Effect::None | Effect::Evicts)
    }

    pub(super) fn effect(self) -> Effect {
        self.row().2
    }

    pub(crate) fn grade(self) -> Grade {
        self.row().1
    }

    #[rustfmt::skip]
    fn row(self) -> (&'static str, Grade, Effect, &'static str) {
        match self {
            Fit =>      ("fit",      Grade::Fit,      Effect::None,      "it has no fault"),
            Behind =>   ("behind",   Grade::Impaired, Effect::Withdraws, "it lags behind the cluster"),
            Slow =>     ("slow",     Grade::Impaired, Effect::NotReady,  "its disk is slow"),
            Suspect =>  ("suspect",  Grade::Out,      Effect::Evicts,    "it is verifying its store after a crash"),
            Hung =>     ("hung",     Grade::Out,      Effect::Withdraws, "its disk does not respond"),
            Stopping => ("stopping", Grade::Out,      Effect::NotReady,  "it is stopping"),
            Full =>     ("full",     Grade::Out,      Effect::Evicts,    "its disk is full; free space on it"),
            Damaged =>  ("damaged",  Grade::Out,      Effect::Evicts,    "its store is damaged; replace it"),
        }
    }
}
