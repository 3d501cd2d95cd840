//! The facts about this member that its parts report as they happen.

use keystead_proto::etcdserverpb::AlarmType;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Faults {
    pub(crate) is_full: bool,
    pub(crate) is_damaged: bool,
    /// A read has found damage since an operator last disarmed this member's alarm.
    pub(crate) has_new_damage: bool,
    /// Only the store's manifest shows damage. That could be a mistake on all members, so it causes
    /// no alarm.
    pub(crate) has_mismatch: bool,
    /// A read of the store has crashed the last process. A read error that has passed does that too.
    pub(crate) is_suspect: bool,
    /// An entry needs a damaged row, so neither it nor any later one is applied.
    pub(crate) cannot_apply: bool,
    pub(crate) is_stopping: bool,
}

impl Faults {
    /// Whether a checksum or the structure of the store proves damage.
    pub(crate) fn has_proven_damage(self) -> bool {
        self.is_damaged || self.cannot_apply
    }

    /// The alarm that this member needs if the cluster cannot do without it.
    pub(crate) fn alarm(self) -> Option<AlarmType> {
        let corrupt = (self.has_new_damage || self.cannot_apply).then_some(AlarmType::Corrupt);
        corrupt.or(self.is_full.then_some(AlarmType::Nospace))
    }

    /// The sensors report the fault again if space is still low, or at the next damaged read.
    pub(crate) fn disarm(&mut self, alarm: AlarmType) {
        self.is_full &= alarm != AlarmType::Nospace;
        self.has_new_damage &= alarm != AlarmType::Corrupt;
    }
}
