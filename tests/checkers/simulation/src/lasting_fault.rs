//! A network fault that does not end, and the rule for it: the members of a majority that can talk
//! must serve while it lasts.
//!
//! Two members can talk if at least one of them can dial the other. If a voter can talk with all
//! voters, they must all serve. So must each member that can talk with the leader. The leadership
//! does not move for a learner, so one that is cut off from the leader need not serve.

use std::collections::BTreeSet;

use turmoil::Sim;

use crate::network::Network;
use crate::world::{Facts, World};

/// Stalled dials between the members of a healthy cluster.
pub struct LastingFault {
    members: Vec<usize>,
    voters: Vec<usize>,
    /// The pairs of hosts (from, to) whose connections carry nothing.
    stalled: BTreeSet<(usize, usize)>,
}

impl LastingFault {
    /// Stalls random dials, but lets the members of a random majority talk with each other.
    pub fn start(world: &World, network: &mut Network, sim: &Sim<'_>) -> Self {
        let mut facts = world.lock();
        let mut random = fastrand::Rng::with_seed(facts.plan.seed ^ 0x1a57);
        let (members, leader) = (facts.members(), facts.leader());
        let mut voters = facts.voters();
        random.shuffle(&mut voters);
        let majority = &voters[..voters.len().min(voters.len() / 2 + 1)];
        let mut stalled = BTreeSet::new();
        for (nth, &a) in members.iter().enumerate() {
            for &b in &members[nth + 1..] {
                let must_talk = majority.contains(&a) && majority.contains(&b);
                let (there, back) = match random.u8(..if must_talk { 3 } else { 5 }) {
                    0 => (false, false),
                    1 => (true, false),
                    2 => (false, true),
                    _ => (true, true),
                };
                stalled.extend(there.then_some((a, b)));
                stalled.extend(back.then_some((b, a)));
            }
        }
        for (from, to) in &stalled {
            network.stall(sim, *from, *to);
        }
        facts.note(|| format!("these dials stall for good: {stalled:?}"));
        let fault = Self {
            members,
            voters,
            stalled,
        };
        let is_misplaced = leader.is_some_and(|leader| !fault.talks_with_all_voters(leader));
        facts.coverage.leaders_misplaced +=
            u64::from(is_misplaced && fault.all_voters_must_serve());
        fault
    }

    /// Whether enough members have responded to their final write and read.
    pub fn is_served(&self, facts: &Facts) -> bool {
        let serves = |at: &&usize| facts.hosts[**at].final_write_done;
        let serving_voters = self.voters.iter().filter(serves).count();
        let has_enough_voters = match self.all_voters_must_serve() {
            true => serving_voters == self.voters.len(),
            false => 2 * serving_voters > self.voters.len(),
        };
        has_enough_voters
            && facts.leader().is_some_and(|leader| {
                let mut reached = self.members.iter().filter(|at| self.talk(leader, **at));
                reached.all(|at| serves(&at))
            })
    }

    fn all_voters_must_serve(&self) -> bool {
        self.voters.iter().any(|at| self.talks_with_all_voters(*at))
    }

    fn talks_with_all_voters(&self, at: usize) -> bool {
        self.voters.iter().all(|other| self.talk(at, *other))
    }

    fn talk(&self, a: usize, b: usize) -> bool {
        !(self.stalled.contains(&(a, b)) && self.stalled.contains(&(b, a)))
    }
}
