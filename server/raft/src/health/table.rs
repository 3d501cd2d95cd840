//! The latest report of this member and of each connected one, and what follows for the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::{AlarmMember, AlarmType};

use super::condition::{Condition, Grade};
use super::ranking::{Rank, Reason};
use crate::disks::Disk;
use crate::types::member_info::is_quorum;
use crate::types::type_config::StoredMembership;

/// Another member's disk or link counts as faster if it is this many times faster.
pub(crate) const FASTER: u32 = 4;
/// A voter is distant if another one would commit this many times faster.
const CLOSER: u32 = 50;
/// A leader whose commits have taken this long throughout its term is at another site than its
/// quorum. Load does not explain that.
const REMOTE_COMMIT: Duration = Duration::from_millis(20);
/// What a commit takes besides its round trip. It keeps the round trips within a site from counting.
const LOCAL_COMMIT: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(crate) struct Table {
    pub(crate) membership: Arc<StoredMembership>,
    pub(crate) reports: BTreeMap<u64, Report>,
    /// This member's shortest round trips while it has led, or else its latest ones.
    pub(crate) shortest_round_trips: BTreeMap<u64, Duration>,
}

/// What a member says about itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    pub(crate) condition: Condition,
    /// The alarm that it needs if the cluster cannot do without it.
    pub(crate) alarm: Option<AlarmType>,
    /// The longest recent wait for each of [`Disk::ALL`].
    pub(crate) waits: [Duration; 2],
    /// Its log has just synced on request, so its wait is not short merely because it is idle.
    pub(crate) has_synced: bool,
    /// The members that it can call, with their round trips.
    pub(crate) links: BTreeMap<u64, Duration>,
    /// It derives no alarms, and measures no round trips.
    pub(crate) is_earlier_release: bool,
}

impl Report {
    /// Whether it would serve better than a member that has `waited` for its `disk`.
    fn is_faster(&self, disk: Disk, waited: Duration) -> bool {
        let own = self.waits[disk as usize].max(self.waits[Disk::Log as usize]);
        FASTER * own <= waited || failpoint!(TransferToSlowDisk)
    }
}

impl Table {
    pub(crate) fn voters(&self) -> &[BTreeSet<u64>] {
        self.membership.membership().get_joint_config()
    }

    pub(crate) fn is_voter(&self, id: u64) -> bool {
        self.voters().iter().any(|it| it.contains(&id))
    }

    /// A member that only others reach has no report here, and counts as fit.
    pub(crate) fn condition(&self, id: u64) -> Condition {
        self.reports
            .get(&id)
            .map_or(Condition::Fit, |it| it.condition)
    }

    /// The members that are not out and whose reports pass `test`.
    pub(crate) fn able(&self, test: impl Fn(u64, &Report) -> bool) -> Vec<u64> {
        let able = self
            .reports
            .iter()
            .filter(|(id, it)| it.condition.grade() > Grade::Out && test(**id, it));
        able.map(|(id, _)| *id).collect()
    }

    /// Whether a quorum has just shown that it is faster than this member's `disk`.
    pub(super) fn has_faster_quorum(&self, disk: Disk, waited: Duration) -> bool {
        let faster = self.able(|_, it| it.has_synced && it.is_faster(disk, waited));
        is_quorum(self.voters(), &faster)
    }

    /// Whether a write through `me` would commit, if only the logs of the members in `synced`
    /// respond. A member that only others reach cannot be asked, and counts as responding.
    pub(crate) fn would_commit(&self, me: u64, synced: &[u64]) -> bool {
        let linked = self.reports.values().flat_map(|it| it.links.keys());
        let unknown = linked.filter(|id| !self.reports.contains_key(id));
        let able = Vec::from_iter(synced.iter().chain(unknown).copied());
        synced.contains(&me) && is_quorum(self.voters(), &able)
    }

    /// The grade of the best quorum that any voter could lead. `None` if there is none.
    pub(crate) fn best_quorum(&self) -> Option<Grade> {
        let best = self.ranks().values().max()?.quorum;
        if failpoint!(AlarmForOneDisk) {
            Some(Grade::Out)
        } else {
            best
        }
    }

    /// The alarms that the voters need, unless a quorum can do without them.
    pub(crate) fn alarms(&self) -> Vec<AlarmMember> {
        let needed = self.voting().filter_map(|(member_id, report)| {
            let alarm = report.alarm?.into();
            Some(AlarmMember { member_id, alarm })
        });
        needed
            .filter(|_| self.best_quorum() == Some(Grade::Out))
            .collect()
    }

    /// Whether such an alarm goes through the log. Releases before 0.4.0 know no others, and the
    /// damage of a single voter needs an operator.
    pub(crate) fn stores(&self, alarm: AlarmType) -> bool {
        alarm == AlarmType::Corrupt && self.voters().iter().all(|it| it.len() == 1)
            || self.reports.values().any(|it| it.is_earlier_release)
    }

    /// The rank of each voter that has a report.
    pub(crate) fn ranks(&self) -> BTreeMap<u64, Rank> {
        self.ranks_by(&|id| self.condition(id).grade())
    }

    /// The voters to which `leader` should hand over, and why.
    pub(crate) fn better_leaders(&self, leader: u64) -> BTreeMap<u64, Reason> {
        let ranks = self.ranks_beside(leader);
        // The new member that would restore a healthy majority needs a copy of an intact store.
        let is_damaged = self.condition(leader) == Condition::Damaged;
        let better = |(id, rank): (&u64, &Rank)| {
            let own = *ranks.get(&leader)?;
            let for_damage = (is_damaged && rank.can_replace(own)).then_some(Reason::Damage);
            Some((*id, rank.advantage_over(own).or(for_damage)?))
        };
        ranks.iter().filter_map(better).collect()
    }

    /// Whether a quorum is in better condition than the member `id`.
    pub(super) fn has_healthier_quorum(&self, id: u64) -> bool {
        let best = self.ranks_beside(id).into_values().max();
        best.and_then(|it| it.quorum) > Some(self.condition(id).grade())
            && !failpoint!(AlarmForOneDisk)
    }

    /// The ranks for a comparison with `member`. Disks that hang together do not cross the
    /// threshold at the same moment, so only a faster disk counts as better than its stalled one.
    fn ranks_beside(&self, member: u64) -> BTreeMap<u64, Rank> {
        let own = self.reports.get(&member);
        let Some(own) = own.filter(|it| matches!(it.condition, Condition::Slow | Condition::Hung))
        else {
            return self.ranks();
        };
        let disk = Disk::ALL[usize::from(own.waits[1] > own.waits[0])];
        self.ranks_by(&|id| match self.reports.get(&id) {
            Some(it) if !it.is_faster(disk, own.waits[disk as usize]) => {
                it.condition.grade().min(own.condition.grade())
            }
            _ => self.condition(id).grade(),
        })
    }

    /// The voters at a better site than this member, `me`, which leads.
    pub(crate) fn closer_leaders(&self, me: u64) -> BTreeMap<u64, Reason> {
        let own = self.commit_time(me, &self.shortest_round_trips, |_| true);
        let Some(own) = own.filter(|it| *it >= REMOTE_COMMIT && self.is_calm()) else {
            return BTreeMap::new();
        };
        let ranks = self.ranks();
        let is_closer = |id: &u64| {
            ranks.get(id) >= ranks.get(&me)
                && self.latency(*id).is_some_and(|it| FASTER * it <= own)
        };
        let others = ranks.keys().copied().filter(|id| *id != me);
        others
            .filter(is_closer)
            .map(|id| (id, Reason::Distance))
            .collect()
    }

    /// About how long a commit would take if `leader` led. `None` if that is not known.
    pub(crate) fn latency(&self, leader: u64) -> Option<Duration> {
        let able = self.able(|_, _| true);
        self.commit_time(leader, self.round_trips(leader)?, |id| able.contains(id))
    }

    /// The latency once all connected members are fit again, as after the restart of one.
    pub(crate) fn distance(&self, leader: u64) -> Option<Duration> {
        self.commit_time(leader, self.round_trips(leader)?, |_| true)
    }

    fn round_trips(&self, id: u64) -> Option<&BTreeMap<u64, Duration>> {
        let report = self.reports.get(&id).filter(|it| !it.is_earlier_release)?;
        Some(&report.links)
    }

    fn commit_time(
        &self,
        leader: u64,
        round_trips: &BTreeMap<u64, Duration>,
        counts: impl Fn(&u64) -> bool,
    ) -> Option<Duration> {
        let suffices = |limit: &&Duration| {
            let within = round_trips
                .iter()
                .filter(|it| it.1 <= *limit)
                .map(|it| *it.0);
            is_quorum(
                self.voters(),
                &Vec::from_iter(within.chain([leader]).filter(&counts)),
            )
        };
        Some(*round_trips.values().filter(suffices).min()? + LOCAL_COMMIT)
    }

    /// A member that catches up fills the link of any leader, and lengthens its round trips.
    fn is_calm(&self) -> bool {
        self.reports
            .values()
            .all(|it| it.condition != Condition::Behind)
    }

    fn ranks_by(&self, grade: &dyn Fn(u64) -> Grade) -> BTreeMap<u64, Rank> {
        let best = self
            .voting()
            .filter_map(|(id, _)| self.latency(id))
            .min()
            .filter(|_| self.is_calm());
        let rank = |(id, report)| {
            let mut rank = Rank::of(id, &self.reached(id, report), self.voters(), grade);
            rank.is_near = best.is_none_or(|best| self.latency(id) < Some(CLOSER * best));
            (id, rank)
        };
        self.voting().map(rank).collect()
    }

    fn voting(&self) -> impl Iterator<Item = (u64, &Report)> {
        let reports = self.reports.iter().map(|(id, report)| (*id, report));
        reports.filter(|(id, _)| self.is_voter(*id))
    }

    /// The voters that would follow `id`. A link counts only if it works both ways, because a
    /// follower forwards its requests.
    fn reached(&self, id: u64, report: &Report) -> Vec<u64> {
        let calls_back = |other: &u64| match self.reports.get(other) {
            // The earliest releases report no links.
            Some(it) => it.links.contains_key(&id) || it.is_earlier_release && it.links.is_empty(),
            None => true,
        };
        report
            .links
            .keys()
            .copied()
            .filter(|it| self.is_voter(*it) && calls_back(it))
            .chain([id])
            .collect()
    }
}
