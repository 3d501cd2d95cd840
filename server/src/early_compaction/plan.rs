//! Decides from the sizes of a store whether to compact it, and how far. It reads nothing itself.

/// History is compacted from this percentage of the quota on. It is also the one below which the
/// alarm NOSPACE ends.
const HIGH_PERCENT: u64 = 90;
/// A compaction frees no more than leads to this percentage.
const LOW_PERCENT: u64 = 75;
/// Less history is not worth a compaction: the next one would be due at once.
const LEAST_HISTORY_PERCENT: u64 = 1;
/// Fewer stranded bytes are not worth a copy of the store.
const LEAST_STRANDED_PERCENT: u64 = 5;

/// The state of a store.
#[derive(Clone, Copy, Debug)]
pub(super) struct Space {
    pub(super) quota_bytes: u64,
    /// What is in use, plus the largest write that waits.
    pub(super) needed_bytes: u64,
    /// The part of it that only a defragmentation frees.
    pub(super) stranded_bytes: u64,
    pub(super) has_alarm: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    None,
    /// Discard this much of the oldest history.
    Compact {
        bytes: u64,
    },
    Defragment,
    /// Live data fills the quota.
    RaiseAlarm,
}

impl Space {
    /// More history than this changes no [action](Self::action).
    pub(super) fn history_to_measure(&self) -> u64 {
        2 * self.excess_bytes()
    }

    pub(super) fn action(&self, history_bytes: u64) -> Action {
        let high_bytes = self.percent(HIGH_PERCENT);
        if self.needed_bytes < high_bytes {
            return Action::None;
        }
        if self.stranded_bytes > history_bytes.max(self.percent(LEAST_STRANDED_PERCENT)) {
            return Action::Defragment;
        }

        // History stays unless its loss lets writes go on.
        let limit_bytes = if self.has_alarm {
            high_bytes
        } else {
            self.quota_bytes
        };
        let lacking_bytes = (self.needed_bytes + 1).saturating_sub(limit_bytes);
        let least_bytes = lacking_bytes.max(self.percent(LEAST_HISTORY_PERCENT));
        if history_bytes < least_bytes {
            return match lacking_bytes > 0 && !self.has_alarm {
                true => Action::RaiseAlarm,
                false => Action::None,
            };
        }

        // Beside much live data, history may take two thirds of the rest. Its newer half stays, for
        // watchers that lag.
        let free_bytes = limit_bytes.saturating_sub(self.needed_bytes);
        if free_bytes > history_bytes / 2 {
            return Action::None;
        }
        let bytes = self.excess_bytes().min(history_bytes / 2).max(least_bytes);
        Action::Compact { bytes }
    }

    fn excess_bytes(&self) -> u64 {
        self.needed_bytes.saturating_sub(self.percent(LOW_PERCENT))
    }

    fn percent(&self, percent: u64) -> u64 {
        (u128::from(self.quota_bytes) * u128::from(percent)).div_ceil(100) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_is_discarded_only_near_the_quota_and_only_if_that_helps() {
        let compact = |bytes| Action::Compact { bytes };
        for (live, history, stranded_bytes, has_alarm, expected) in [
            (0, 899, 0, false, Action::None),
            (0, 900, 0, false, compact(150)),
            (0, 1500, 0, false, compact(750)),
            (700, 200, 0, false, compact(100)),
            (880, 60, 0, false, Action::None),
            (880, 80, 0, false, compact(40)),
            (980, 20, 0, false, compact(10)),
            (990, 9, 0, false, Action::None),
            (995, 9, 0, false, Action::RaiseAlarm),
            (1100, 50, 0, false, Action::RaiseAlarm),
            (950, 50, 0, true, Action::None),
            (880, 120, 0, true, compact(101)),
            (100, 700, 0, true, Action::None),
            (400, 100, 400, false, Action::Defragment),
            (200, 500, 200, false, compact(150)),
        ] {
            let space = Space {
                quota_bytes: 1000,
                needed_bytes: live + history + stranded_bytes,
                stranded_bytes,
                has_alarm,
            };
            assert_eq!(space.action(history), expected, "{space:?} {history}");
        }
    }
}
