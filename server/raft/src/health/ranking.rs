//! The one order of the candidates for the leadership.

use std::collections::BTreeSet;

use super::condition::Grade;
use crate::types::member_info::is_quorum;

/// How well a voter would lead. Better is greater, and the fields count in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// The worst grade in the best quorum that includes it. `None` if it reaches no quorum.
    pub(crate) quorum: Option<Grade>,
    pub(crate) can_lead: bool,
    /// How many voters would follow it.
    pub(crate) reach: usize,
    /// No other voter is far closer to a quorum.
    pub(crate) is_near: bool,
    own: Grade,
}

/// Why a leader should hand over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    Health,
    Reach,
    Distance,
    /// The quorum stays the same, but the successor can send snapshots.
    Damage,
    /// Only a probe shows this, not the ranks.
    Link,
}

impl Rank {
    /// The rank of `candidate`, whom the members in `reached` would follow. They include itself.
    pub(crate) fn of(
        candidate: u64,
        reached: &[u64],
        voters: &[BTreeSet<u64>],
        grade: &dyn Fn(u64) -> Grade,
    ) -> Self {
        let own = grade(candidate);
        let has_quorum = |least: &Grade| {
            let able = reached.iter().copied().filter(|id| grade(*id) >= *least);
            own >= *least && is_quorum(voters, &Vec::from_iter(able))
        };
        Self {
            quorum: [Grade::Fit, Grade::Impaired, Grade::Out]
                .into_iter()
                .find(has_quorum),
            can_lead: own > Grade::Out,
            reach: reached.len(),
            is_near: true,
            own,
        }
    }

    /// What the cluster gains if this candidate replaces `leader`. A better condition alone is no
    /// gain: if every quorum needs the leader, so do the election and all later writes.
    pub(crate) fn advantage_over(self, leader: Self) -> Option<Reason> {
        let comparisons = [
            (self.quorum.cmp(&leader.quorum), Reason::Health),
            (self.reach.cmp(&leader.reach), Reason::Reach),
            (self.is_near.cmp(&leader.is_near), Reason::Distance),
        ];
        let (order, reason) = comparisons.into_iter().find(|it| it.0.is_ne())?;
        (order.is_gt() && self.can_lead && self.quorum.is_some()).then_some(reason)
    }

    /// Whether this candidate can lead, and would be followed as widely as `leader`.
    pub(crate) fn can_replace(self, leader: Self) -> bool {
        self.can_lead
            && self.quorum >= leader.quorum.max(Some(Grade::Out))
            && self.reach >= leader.reach
    }
}

impl Reason {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Health => "another member has a healthier quorum",
            Self::Reach => "another member reaches more members",
            Self::Distance => "another member is much closer to a quorum",
            Self::Damage => "its store is damaged, so it cannot be copied to a new member",
            Self::Link => "entries do not reach a quorum; check this member's bandwidth and MTU",
        }
    }
}
