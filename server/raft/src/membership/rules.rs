//! Decides whether a membership change is allowed: etcd's checks, in etcd's order. The leader calls
//! it before it writes the entry. No I/O.

use std::time::Duration;

use keystead_proto::etcdserverpb::Member;
use keystead_state::Refusal;

use crate::health::condition::Grade;

/// A change of the cluster's members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a member. Only its id, peer URLs and role are set.
    Add(Member),
    /// Removes a member. Its id can never be used again.
    Remove(u64),
    /// Changes a member's peer URLs.
    Update {
        /// The member's id.
        id: u64,
        /// The new URLs.
        peer_urls: Vec<String>,
    },
    /// Makes a learner a voter.
    Promote(u64),
}

/// A learner must have this share of the leader's log, in percent, before it can become a voter. As
/// in etcd.
const READY_PERCENT: u64 = 90;
/// A member counts for the quorum after it has been connected for this long, so that one that keeps
/// failing does not. As in etcd.
const HEALTH_INTERVAL: Duration = Duration::from_secs(5);

/// What the leader knows about the cluster.
pub(super) struct Facts<'a> {
    /// The current members. A member without a name has not started yet.
    pub(super) members: &'a [Member],
    /// Whether a member with this id was removed.
    pub(super) was_removed: &'a dyn Fn(u64) -> bool,
    /// How long another member has been connected; `None` if it does not respond. Not called for
    /// the leader itself.
    pub(super) connected_for: &'a dyn Fn(u64) -> Option<Duration>,
    /// The number of log entries that a member has on disk.
    pub(super) entries: &'a dyn Fn(u64) -> u64,
    /// What a member's condition makes it worth to a quorum.
    pub(super) grade: &'a dyn Fn(u64) -> Grade,
    /// The leader's id.
    pub(super) leader: u64,
    /// Whether to refuse changes that could cost the cluster its quorum.
    pub(super) strict: bool,
    /// The largest number of learners.
    pub(super) max_learners: usize,
}

/// Checks whether a change is allowed.
///
/// # Errors
/// etcd's reason for refusing it.
pub(super) fn check(change: &MemberChange, facts: &Facts<'_>) -> Result<(), Refusal> {
    match change {
        MemberChange::Add(member) => {
            if facts.strict {
                facts.keeps_quorum_with(member)?;
            }
            facts.is_addable(member)
        }
        MemberChange::Remove(id) => {
            if facts.strict {
                facts.keeps_quorum_without(*id)?;
            }
            facts.known(*id).map(drop)
        }
        MemberChange::Update { id, peer_urls } => {
            facts.known(*id)?;
            facts.are_free(peer_urls, *id)
        }
        MemberChange::Promote(id) => facts.is_promotable(*id),
    }
}

impl Facts<'_> {
    fn known(&self, id: u64) -> Result<&Member, Refusal> {
        self.members
            .iter()
            .find(|member| member.id == id)
            .ok_or(Refusal::MemberNotFound)
    }

    fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !member.is_learner)
    }

    /// The number of voters that have been connected for some time, and have the grade `least` or
    /// better.
    fn active(&self, least: Grade) -> usize {
        let is_healthy = |id| (self.connected_for)(id).is_some_and(|it| it >= HEALTH_INTERVAL);
        let is_active = |member: &&Member| member.id == self.leader || is_healthy(member.id);
        let able = self.voters().filter(|it| (self.grade)(it.id) >= least);
        able.filter(is_active).count()
    }

    /// A new voter counts for the quorum at once, although it cannot respond before it starts.
    fn keeps_quorum_with(&self, added: &Member) -> Result<(), Refusal> {
        let (voters, started) = (self.voters().count(), started(self.voters()));
        // A single running voter may always add a second one.
        if voters == 1 && started == 1 {
            return Ok(());
        }
        if !added.is_learner && started < quorum(voters + 1) {
            return Err(Refusal::NotEnoughStarted);
        }
        // A learner may be what replaces an unfit member, and it changes no quorum.
        let least = if added.is_learner {
            Grade::Out
        } else {
            Grade::Fit
        };
        if voters > 1 && self.active(least) < quorum(voters + 1) {
            return Err(Refusal::Unhealthy);
        }
        Ok(())
    }

    fn keeps_quorum_without(&self, id: u64) -> Result<(), Refusal> {
        if self.known(id).is_ok_and(|member| member.is_learner) {
            return Ok(());
        }
        let stay = || self.voters().filter(|member| member.id != id);
        if started(stay()) < quorum(stay().count()) {
            return Err(Refusal::NotEnoughStarted);
        }
        // Removing a voter that does not respond cannot make the cluster less available.
        if id != self.leader && (self.connected_for)(id).is_none() {
            return Ok(());
        }
        // The quorum that stays must be as good as the member that leaves.
        if self.active((self.grade)(id)) <= quorum(stay().count()) {
            return Err(Refusal::Unhealthy);
        }
        Ok(())
    }

    fn is_addable(&self, added: &Member) -> Result<(), Refusal> {
        if (self.was_removed)(added.id) {
            return Err(Refusal::MemberNotFound);
        }
        if self.known(added.id).is_ok() {
            return Err(Refusal::MemberExists);
        }
        self.are_free(&added.peer_urls, added.id)?;
        let learners = self.members.iter().filter(|member| member.is_learner);
        if added.is_learner && learners.count() >= self.max_learners {
            return Err(Refusal::TooManyLearners);
        }
        Ok(())
    }

    /// Refuses URLs that another member uses.
    fn are_free(&self, peer_urls: &[String], id: u64) -> Result<(), Refusal> {
        let mut others = self.members.iter().filter(|member| member.id != id);
        if others.any(|member| member.peer_urls.iter().any(|url| peer_urls.contains(url))) {
            return Err(Refusal::PeerUrlsExist);
        }
        Ok(())
    }

    fn is_promotable(&self, id: u64) -> Result<(), Refusal> {
        let member = self.known(id)?;
        if (self.entries)(id) * 100 < (self.entries)(self.leader) * READY_PERCENT {
            return Err(Refusal::LearnerNotReady);
        }
        if self.strict && member.is_learner && (self.grade)(id) == Grade::Out {
            return Err(Refusal::LearnerNotReady);
        }
        // The learner counts as started, because it has the log.
        let voters = self.voters().count() + 1;
        if self.strict && started(self.voters()) + 1 < quorum(voters) {
            return Err(Refusal::NotEnoughStarted);
        }
        if !member.is_learner {
            return Err(Refusal::NotLearner);
        }
        Ok(())
    }
}

fn started<'m>(members: impl Iterator<Item = &'m Member>) -> usize {
    members.filter(|member| !member.name.is_empty()).count()
}

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, name: &str) -> Member {
        Member {
            id,
            name: name.to_owned(),
            peer_urls: vec![format!("http://peer{id}:2380")],
            ..Member::default()
        }
    }

    fn learner(id: u64, name: &str) -> Member {
        Member {
            is_learner: true,
            ..member(id, name)
        }
    }

    /// A cluster that member 1 leads. All members have the whole log, except those in `behind`.
    struct Cluster {
        members: Vec<Member>,
        silent: Vec<u64>,
        /// Members that connected a moment ago.
        new: Vec<u64>,
        behind: Vec<u64>,
        out: Vec<u64>,
        strict: bool,
    }

    impl Cluster {
        fn of(members: Vec<Member>) -> Self {
            Self {
                members,
                silent: Vec::new(),
                new: Vec::new(),
                behind: Vec::new(),
                out: Vec::new(),
                strict: true,
            }
        }

        fn silent(self, silent: &[u64]) -> Self {
            Self {
                silent: silent.to_vec(),
                ..self
            }
        }

        fn check(&self, change: MemberChange) -> Result<(), Refusal> {
            let facts = Facts {
                members: &self.members,
                was_removed: &|id| id == 99,
                connected_for: &|id| match id {
                    _ if id > 4 || self.silent.contains(&id) => None,
                    _ if self.new.contains(&id) => Some(HEALTH_INTERVAL / 2),
                    _ => Some(HEALTH_INTERVAL),
                },
                entries: &|id| if self.behind.contains(&id) { 899 } else { 1000 },
                grade: &|id| {
                    if self.out.contains(&id) {
                        Grade::Out
                    } else {
                        Grade::Fit
                    }
                },
                leader: 1,
                strict: self.strict,
                max_learners: 1,
            };
            check(&change, &facts)
        }
    }

    fn three() -> Vec<Member> {
        vec![member(1, "a"), member(2, "b"), member(3, "c")]
    }

    fn add(id: u64) -> MemberChange {
        MemberChange::Add(member(id, ""))
    }

    #[test]
    fn a_voter_can_only_be_added_after_the_previous_one_has_started() {
        let lone = Cluster::of(vec![member(1, "a")]);
        assert_eq!(lone.check(add(2)), Ok(()));
        let two = |name| Cluster::of(vec![member(1, "a"), member(2, name)]);
        assert_eq!(two("").check(add(3)), Err(Refusal::NotEnoughStarted));
        assert_eq!(two("b").check(add(3)), Ok(()));
        assert_eq!(two("b").silent(&[2]).check(add(3)), Err(Refusal::Unhealthy));
        let learner = MemberChange::Add(learner(3, ""));
        assert_eq!(
            two("").check(learner),
            Ok(()),
            "learners do not count for the quorum"
        );
        let heedless = Cluster {
            strict: false,
            ..two("").silent(&[2])
        };
        assert_eq!(heedless.check(add(3)), Ok(()));
    }

    #[test]
    fn a_fourth_voter_needs_three_that_respond() {
        assert_eq!(Cluster::of(three()).check(add(4)), Ok(()));
        let one_down = Cluster::of(three()).silent(&[3]);
        assert_eq!(one_down.check(add(4)), Err(Refusal::Unhealthy));
    }

    #[test]
    fn a_member_that_has_just_connected_does_not_count_for_the_quorum() {
        let mut cluster = Cluster::of(three());
        cluster.new = vec![3];
        let learner = MemberChange::Add(learner(4, ""));
        for change in [
            add(4),
            learner,
            MemberChange::Remove(2),
            MemberChange::Remove(3),
        ] {
            assert_eq!(cluster.check(change), Err(Refusal::Unhealthy));
        }
        let lone = Cluster::of(vec![member(1, "a")]);
        assert_eq!(lone.check(add(2)), Ok(()));
    }

    #[test]
    fn no_change_makes_the_quorum_depend_on_a_member_that_is_out() {
        let remove = MemberChange::Remove;
        for out in [1, 3] {
            let mut cluster = Cluster::of(three());
            cluster.out = vec![out];
            assert_eq!(cluster.check(add(4)), Err(Refusal::Unhealthy));
            assert_eq!(cluster.check(remove(2)), Err(Refusal::Unhealthy));
            assert_eq!(cluster.check(remove(out)), Ok(()));
            assert_eq!(cluster.check(MemberChange::Add(learner(4, ""))), Ok(()));
            assert_eq!(
                cluster.silent(&[2]).check(remove(out)),
                Err(Refusal::Unhealthy)
            );
        }
        let mut cluster = Cluster::of(vec![member(1, "a"), learner(4, "d")]);
        cluster.out = vec![4];
        assert_eq!(
            cluster.check(MemberChange::Promote(4)),
            Err(Refusal::LearnerNotReady)
        );
    }

    #[test]
    fn ids_and_peer_urls_are_unique() {
        let cluster = Cluster::of(three());
        assert_eq!(cluster.check(add(2)), Err(Refusal::MemberExists));
        assert_eq!(cluster.check(add(99)), Err(Refusal::MemberNotFound));
        let taken = MemberChange::Add(Member {
            id: 4,
            ..member(3, "")
        });
        assert_eq!(cluster.check(taken), Err(Refusal::PeerUrlsExist));
        let update = |id, url: &str| {
            cluster.check(MemberChange::Update {
                id,
                peer_urls: vec![url.to_owned()],
            })
        };
        assert_eq!(update(2, "http://peer3:2380"), Err(Refusal::PeerUrlsExist));
        assert_eq!(
            update(2, "http://peer2:2380"),
            Ok(()),
            "a member may keep its own URL"
        );
        assert_eq!(update(7, "http://peer7:2380"), Err(Refusal::MemberNotFound));
    }

    #[test]
    fn learners_are_limited_and_can_always_be_removed() {
        let mut members = three();
        members.push(learner(4, ""));
        let cluster = Cluster::of(members).silent(&[2, 3, 4]);
        let another = MemberChange::Add(learner(5, ""));
        assert_eq!(
            Cluster::of(cluster.members.clone()).check(another),
            Err(Refusal::TooManyLearners)
        );
        assert_eq!(cluster.check(MemberChange::Remove(4)), Ok(()));
    }

    #[test]
    fn a_voter_that_responds_cannot_be_removed_if_the_others_have_no_quorum() {
        let remove = MemberChange::Remove;
        let lone = Cluster::of(vec![member(1, "a")]);
        assert_eq!(lone.check(remove(1)), Err(Refusal::NotEnoughStarted));
        assert_eq!(lone.check(remove(7)), Err(Refusal::MemberNotFound));
        let cluster = Cluster::of(three()).silent(&[3]);
        assert_eq!(cluster.check(remove(2)), Err(Refusal::Unhealthy));
        assert_eq!(cluster.check(remove(1)), Err(Refusal::Unhealthy));
        assert_eq!(
            cluster.check(remove(3)),
            Ok(()),
            "it does not answer anyway"
        );
        assert_eq!(Cluster::of(three()).check(remove(1)), Ok(()));
        let unstarted = Cluster::of(vec![member(1, "a"), member(2, ""), member(3, "")]);
        assert_eq!(unstarted.check(remove(2)), Err(Refusal::NotEnoughStarted));
    }

    #[test]
    fn a_learner_can_be_promoted_once_it_has_ninety_percent_of_the_log() {
        let promote = MemberChange::Promote;
        let mut cluster = Cluster::of(vec![member(1, "a"), learner(4, "")]);
        assert_eq!(cluster.check(promote(4)), Ok(()));
        assert_eq!(cluster.check(promote(1)), Err(Refusal::NotLearner));
        assert_eq!(cluster.check(promote(7)), Err(Refusal::MemberNotFound));
        cluster.behind = vec![4];
        assert_eq!(cluster.check(promote(4)), Err(Refusal::LearnerNotReady));
        let unstarted = vec![
            member(1, "a"),
            member(2, ""),
            member(3, ""),
            learner(4, "d"),
        ];
        let cluster = Cluster::of(unstarted);
        assert_eq!(cluster.check(promote(4)), Err(Refusal::NotEnoughStarted));
    }
}
