//! Decides from the claims of two members whether their data have the same history, and which of
//! them must stop if not. Both members apply these rules to the same pair of claims. No I/O.
//!
//! A cluster that has a leader is never stopped by one that has none, with one exception: a member
//! that was bootstrapped a second time always gives way to the cluster that it belonged to.
//!
//! A removal counts only within one history. Between two histories it is a conflict like any other,
//! because member ids are derived from addresses, and because a forced recovery removes members
//! without their majority.

use keystead_proto::peer::{Claim, Relation};
use keystead_storage::data_dir::Incarnation;

/// Why a member must stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// It lost its data, and began a new cluster.
    Emptied,
    /// It runs on a copy from the time when it was the only voter.
    OlderCopy,
    /// The other member's cluster has a leader and another incarnation.
    OtherIncarnation,
    /// It has no leader, and a forced recovery of its cluster has left it out.
    Dropped,
    /// A forced recovery has left out members that still have a leader.
    NeedlessRecovery,
    /// The leader of its own incarnation lacks entries that it has applied.
    LostWrites,
    /// It was restored as a cluster of its own, and the others as a cluster that includes it.
    RestoredAlone,
    /// Its new cluster lists a member that already has another one.
    SecondCluster,
}

/// Whether two members with the same cluster id have different histories.
pub(super) fn conflict(mine: Claim, theirs: Claim) -> bool {
    let differ = |a: u64, b: u64| a != 0 && b != 0 && a != b;
    differ(mine.origin, theirs.origin)
        || differ(mine.id, theirs.id)
        || disowns(mine, theirs)
        || disowns(theirs, mine)
}

/// Whether `other` cannot be the member that `one` knows by its id. A member publishes its client
/// URLs only after its incarnation has an id, so one that is provisional again has lost that state.
/// A restore may assign a removed id again.
fn disowns(one: Claim, other: Claim) -> bool {
    let is_provisional = incarnation(other).is_provisional();
    match one.relation() {
        Relation::Stranger => true,
        Relation::Started => is_provisional,
        // A cluster has no incarnation until all members are upgraded, but a forced recovery gives
        // its member one.
        Relation::Removed if other.origin == 0 => one.id != 0 && other.has_leader,
        Relation::Removed => is_provisional && other.origin != Incarnation::EMPTY,
        Relation::Listed | Relation::Unknown => false,
    }
}

/// Why the member that claims `mine` must stop in a [`conflict`]. `None` if it only refuses the
/// other one.
pub(super) fn cause_to_stop(mine: Claim, theirs: Claim) -> Option<Cause> {
    // Such a claim may have been overtaken by the log, in which that member has published its URLs
    // since.
    if incarnation(theirs).is_provisional() {
        return None;
    }
    if mine.relation() == Relation::Removed {
        let was_left_out = [0, mine.origin].contains(&theirs.id);
        return (was_left_out && theirs.has_leader && lists(theirs))
            .then_some(Cause::NeedlessRecovery);
    }
    if theirs.relation() == Relation::Removed && mine.id != 0 && theirs.origin == mine.id {
        return (!mine.has_leader).then_some(Cause::Dropped);
    }
    if mine.id != 0 && mine.id == theirs.id {
        return (mine.relation() == Relation::Stranger).then_some(Cause::OlderCopy);
    }
    if was_emptied(mine, theirs) {
        return Some(Cause::Emptied);
    }
    let is_outvoted = theirs.has_leader && (!mine.has_leader || lists(theirs));
    (is_outvoted && !was_emptied(theirs, mine)).then_some(Cause::OtherIncarnation)
}

fn was_emptied(one: Claim, other: Claim) -> bool {
    one.origin == Incarnation::EMPTY
        && (one.relation() == Relation::Stranger
            || one.id == 0 && other.relation() == Relation::Started)
}

/// Like [`cause_to_stop`], for members whose cluster ids differ although one lists the other with
/// its right member id: they began with different lists of initial members. A member that has keys
/// of its own is kept.
pub(super) fn cause_to_stop_across_clusters(
    mine: Claim,
    theirs: Claim,
    has_keys: bool,
) -> Option<Cause> {
    let are_restored_alike = mine.origin > Incarnation::EMPTY && mine.origin == theirs.origin;
    match mine.relation() {
        _ if !theirs.has_leader => None,
        Relation::Stranger if are_restored_alike => Some(Cause::RestoredAlone),
        Relation::Listed if !are_restored_alike && !has_keys => Some(Cause::SecondCluster),
        _ => None,
    }
}

/// Whether the sender of `claim` counts its receiver as a member.
pub(super) fn lists(claim: Claim) -> bool {
    matches!(claim.relation(), Relation::Listed | Relation::Started)
}

pub(super) fn incarnation(claim: Claim) -> Incarnation {
    let (origin, id) = (claim.origin, claim.id);
    Incarnation { origin, id }
}

#[cfg(test)]
mod tests {
    use Relation::*;

    use super::*;

    const EMPTY: u64 = Incarnation::EMPTY;
    const RESTORED: u64 = 50;
    const LEADER: bool = true;
    const NO_LEADER: bool = false;

    fn claim((origin, id, has_leader, relation): (u64, u64, bool, Relation)) -> Claim {
        let relation = relation.into();
        Claim {
            origin,
            id,
            has_leader,
            relation,
            had_leader: has_leader,
        }
    }

    #[test]
    fn members_of_one_history_have_no_conflict_while_they_learn_its_id() {
        #[rustfmt::skip]
        let pairs = [
            ((EMPTY, 0, NO_LEADER, Listed), (EMPTY, 0, NO_LEADER, Listed)),
            ((EMPTY, 0, NO_LEADER, Listed), (EMPTY, 7, LEADER, Listed)),
            ((RESTORED, 0, NO_LEADER, Listed), (RESTORED, 7, LEADER, Listed)),
            // A member that was just added, and one that was just upgraded.
            ((0, 0, NO_LEADER, Unknown), (RESTORED, 7, LEADER, Listed)),
            ((0, 0, LEADER, Started), (EMPTY, 7, LEADER, Started)),
            // A member that is behind does not know the leader yet.
            ((EMPTY, 7, NO_LEADER, Unknown), (EMPTY, 7, LEADER, Started)),
            // Its own cluster has removed it.
            ((EMPTY, 7, LEADER, Started), (EMPTY, 7, LEADER, Removed)),
            ((EMPTY, 0, NO_LEADER, Listed), (EMPTY, 7, LEADER, Removed)),
        ];
        for (one, other) in pairs {
            assert!(!conflict(claim(one), claim(other)), "{one:?} {other:?}");
        }
    }

    #[test]
    fn in_a_conflict_the_member_that_has_left_its_cluster_stops() {
        use Cause::*;
        #[rustfmt::skip]
        let pairs = [
            // The only initial member was emptied, whether or not the rest of its cluster has a
            // quorum.
            ((EMPTY, 8, LEADER, Stranger), (EMPTY, 7, LEADER, Started), Some(Emptied)),
            ((EMPTY, 8, LEADER, Stranger), (EMPTY, 7, NO_LEADER, Started), Some(Emptied)),
            ((EMPTY, 0, NO_LEADER, Listed), (EMPTY, 7, NO_LEADER, Started), Some(Emptied)),
            ((EMPTY, 7, LEADER, Stranger), (EMPTY, 7, NO_LEADER, Started), Some(OlderCopy)),
            // One member was restored into a running cluster: with the others listed, alone, or for
            // a second time.
            ((RESTORED, 0, NO_LEADER, Listed), (EMPTY, 7, LEADER, Started), Some(OtherIncarnation)),
            ((RESTORED, 8, LEADER, Stranger), (EMPTY, 7, LEADER, Started), Some(OtherIncarnation)),
            ((RESTORED, 0, NO_LEADER, Listed), (RESTORED, 7, LEADER, Started), Some(OtherIncarnation)),
            // A member of the lost cluster returns after the restore.
            ((EMPTY, 7, NO_LEADER, Started), (RESTORED, 8, LEADER, Started), Some(OtherIncarnation)),
            ((EMPTY, 7, NO_LEADER, Started), (RESTORED, 8, LEADER, Stranger), Some(OtherIncarnation)),
            // Neither is known to be wrong yet.
            ((EMPTY, 7, NO_LEADER, Started), (RESTORED, 0, NO_LEADER, Listed), None),
            ((RESTORED, 0, NO_LEADER, Listed), (RESTORED + 1, 0, NO_LEADER, Listed), None),
            // A member of incarnation 7 was recovered, with and without a need.
            ((EMPTY, 7, NO_LEADER, Started), (7, 8, LEADER, Removed), Some(Dropped)),
            ((7, 8, LEADER, Removed), (EMPTY, 7, LEADER, Started), Some(NeedlessRecovery)),
            ((6, 8, LEADER, Removed), (0, 0, LEADER, Started), Some(NeedlessRecovery)),
            // The dropped members were restored from a snapshot, so the recovered one may have the
            // only current data.
            ((7, 8, LEADER, Removed), (RESTORED, 9, LEADER, Listed), None),
            // A restored member has an id that the old cluster once removed.
            ((RESTORED, 0, NO_LEADER, Listed), (EMPTY, 7, NO_LEADER, Removed), None),
            ((RESTORED, 0, NO_LEADER, Listed), (RESTORED, 7, NO_LEADER, Removed), None),
            ((RESTORED, 8, NO_LEADER, Started), (EMPTY, 7, NO_LEADER, Removed), None),
            ((RESTORED, 0, NO_LEADER, Listed), (EMPTY, 7, LEADER, Removed), Some(OtherIncarnation)),
        ];
        for (one, other, cause) in pairs {
            let (one, other) = (claim(one), claim(other));
            assert!(
                conflict(one, other) && conflict(other, one),
                "{one:?} {other:?}"
            );
            let causes = (cause_to_stop(one, other), cause_to_stop(other, one));
            assert_eq!(causes, (cause, None), "{one:?} {other:?}");
        }
    }

    #[test]
    fn of_two_clusters_with_a_common_member_id_only_one_without_keys_of_its_own_stops() {
        let (first, second) = (
            claim((EMPTY, 7, LEADER, Stranger)),
            claim((EMPTY, 8, LEADER, Listed)),
        );
        assert_eq!(cause_to_stop_across_clusters(first, second, false), None);
        assert_eq!(cause_to_stop_across_clusters(second, first, true), None);
        assert_eq!(
            cause_to_stop_across_clusters(second, first, false),
            Some(Cause::SecondCluster)
        );
        let (alone, pair) = (
            claim((RESTORED, 7, LEADER, Stranger)),
            claim((RESTORED, 8, LEADER, Listed)),
        );
        assert_eq!(
            cause_to_stop_across_clusters(alone, pair, true),
            Some(Cause::RestoredAlone)
        );
        assert_eq!(cause_to_stop_across_clusters(pair, alone, false), None);
    }
}
