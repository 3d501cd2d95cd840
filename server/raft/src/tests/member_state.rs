//! When a member may respond to reads, or count as the leader, without asking other members.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::type_config::alias::InstantOf;
use openraft::{Instant as _, RaftMetrics, ServerState};

use crate::member_state::MemberState;
use crate::types::type_config::{LogId, Membership, TypeConfig};

fn voters<const N: usize>(ids: [u64; N]) -> Membership {
    Membership::new_with_defaults(vec![BTreeSet::from(ids)], [1, 2])
}

#[test]
fn only_the_single_voter_reads_without_asking_others() {
    let member_state = MemberState::of(1);
    member_state.set_applied(&LogId::new_term_index(3, 7));
    member_state.set_leading(true);
    for (membership, alone) in [
        (voters([1, 2]), false),
        (voters([1]), true),
        // The member removed itself and still leads.
        (voters([2]), false),
    ] {
        member_state.set_membership(&membership);
        assert_eq!(member_state.reads_are_current(), alone, "{membership}");
    }
    member_state.set_membership(&voters([1]));
    member_state.doubt_membership();
    assert!(!member_state.reads_are_current(), "the log was truncated");
}

#[test]
fn a_leader_does_not_count_as_one_after_a_suspend_until_a_majority_confirms_it_again() {
    let member_state = MemberState::of(1);
    member_state.set_membership(&voters([1, 2]));
    let acknowledged = InstantOf::<TypeConfig>::now() - Duration::from_millis(100);
    let mut metrics = RaftMetrics {
        state: ServerState::Leader,
        last_quorum_acked: Some(acknowledged.into()),
        ..RaftMetrics::new_initial(1)
    };
    let leads = |metrics: &_| member_state.leads(metrics, Duration::from_secs(3600));
    assert!(leads(&metrics));
    member_state.suspends.pretend_to_resume();
    assert!(!leads(&metrics), "another leader may have been elected");
    std::thread::sleep(Duration::from_millis(5));
    metrics.last_quorum_acked = Some(InstantOf::<TypeConfig>::now().into());
    assert!(leads(&metrics));
}
