//! When the other members last confirmed this leader. A response to a heartbeat proves that its
//! sender had voted for no later leader when the heartbeat was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::types::member_info::is_quorum;

/// The term and the sending time of the last acknowledged heartbeat, by member.
#[derive(Default)]
pub(crate) struct Confirmations(Mutex<BTreeMap<u64, (u64, Instant)>>);

impl Confirmations {
    pub(crate) fn record(&self, member: u64, term: u64, sent: Instant) {
        let mut all = self.0.lock();
        let last = all.entry(member).or_insert((term, sent));
        *last = (term, sent).max(*last);
    }

    /// Whether a quorum of `voters` has confirmed `leader` in `term`, less than `max_age` ago.
    pub(super) fn have_quorum(
        &self,
        voters: &[BTreeSet<u64>],
        leader: u64,
        term: u64,
        max_age: Duration,
    ) -> bool {
        let all = self.0.lock();
        let recent = all
            .iter()
            .filter(|(_, (its_term, sent))| *its_term == term && sent.elapsed() < max_age);
        let confirming = Vec::from_iter(recent.map(|(member, _)| *member).chain([leader]));
        is_quorum(voters, &confirming)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recently_sent_heartbeat_of_the_same_term_to_a_voter_counts() {
        let (voters, max_age) = ([BTreeSet::from([1, 2, 3])], Duration::from_secs(60));
        let confirmations = Confirmations::default();
        confirmations.record(2, 6, Instant::now());
        confirmations.record(4, 7, Instant::now());
        assert!(!confirmations.have_quorum(&voters, 1, 7, max_age));
        confirmations.record(3, 7, Instant::now());
        assert!(confirmations.have_quorum(&voters, 1, 7, max_age));
        assert!(!confirmations.have_quorum(&voters, 1, 7, Duration::ZERO));
    }
}
