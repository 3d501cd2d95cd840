//! A leader acknowledges a write, and is lost before any follower learns of that commit. Reads that
//! wait for its successor must see the write.
//!
//! The successor has the entry, but knows that it is committed only once an entry of its own term
//! is. Right after its election, openraft still reports the commit that it knew as a follower. A round
//! that took this position would serve a stale read if two more things happen, which random faults
//! hardly ever combine:
//!
//! - Its request for a confirmation is late, so the voter has already saved the leader's vote.
//! - The leader's disk is slow, so the confirmation comes before the first commit.

use keystead_raft::simulation::Inspector;

use crate::disk::HEALTHY_SYNC_MS;
use crate::faults::crash;
use crate::network::Network;
use crate::plan::Plan;
use crate::scenario::{SERVICE_MS, Scenario, revision};
use crate::world::{Command, Facts};

/// With one of three members lost, no commit succeeds without the leader's own disk.
pub const MEMBERS: usize = 3;
/// The news of the commit is still on its way when the leader is lost.
const ROUND_TRIP_MS: u64 = 10;
/// Long enough for a leader to connect for its log, and for the voter to save the vote.
const LATE_MS: u64 = 40;
/// Longer than two late messages, and shorter than any election timeout.
const SYNC_MS: u64 = 120;

impl Scenario<'_, '_> {
    /// Runs the case. Afterwards all members run and are connected.
    pub fn check_new_leader(&mut self, network: &mut Network) -> Option<()> {
        let leader = self.leader()?;
        let others = self.others(leader);
        network.delay(self.sim, leader, &others, ROUND_TRIP_MS);
        self.wait(self.election_ms())?;
        self.lose_after_a_commit(leader, &others)?;

        // The rule for the reads is in `load.rs`.
        for other in &others {
            self.world.lock().send(*other, Command::Read);
        }
        self.slow_down_successor(network, (others[0], others[1]))?;
        self.require("the next leader serves the reads", SERVICE_MS, |it| {
            others.iter().all(|at| it.hosts[*at].reads_done > 0)
        })?;

        self.set_sync_ms(&others, HEALTHY_SYNC_MS);
        for other in &others {
            self.sim.repair(Plan::host(leader), Plan::host(*other));
        }
        self.restart(leader)
    }

    fn lose_after_a_commit(&mut self, leader: usize, others: &[usize]) -> Option<()> {
        let before = self.world.lock().acked_revision;
        self.world.lock().send(leader, Command::Put(10));
        self.require("the leader acknowledges a write", SERVICE_MS, |it| {
            it.acked_revision > before
        })?;
        for other in others {
            self.sim.partition(Plan::host(leader), Plan::host(*other));
        }
        crash(self.world, self.sim, leader, true, None);

        self.wait(ROUND_TRIP_MS)?;
        self.require("no follower knows of the commit", 1, |it| {
            others
                .iter()
                .all(|at| revision(it, *at) < it.acked_revision)
        })
    }

    /// Slows the disk of the member that wins the election, and delays its messages up to the first
    /// ones that it sends as the leader.
    fn slow_down_successor(&mut self, network: &mut Network, pair: (usize, usize)) -> Option<()> {
        let old_term = self.term();
        network.delay(self.sim, pair.0, &[pair.1], ROUND_TRIP_MS);
        let elected = |facts: &Facts| {
            let vote = |at| inspector(facts, at)?.vote();
            vote(pair.0).filter(|it| it.0 > old_term && Some(*it) == vote(pair.1))
        };
        self.require("both vote for one", SERVICE_MS, |it| elected(it).is_some())?;
        let (term, id) = elected(&self.world.lock())?;
        let successor = Plan::at(id);

        self.set_sync_ms(&[successor], SYNC_MS..=SYNC_MS);
        self.wait(ROUND_TRIP_MS)?;
        network.make_late(self.sim, pair, LATE_MS);
        self.require("it appends an entry of its term", SERVICE_MS, |facts| {
            let last = inspector(facts, successor).and_then(Inspector::last);
            last.is_some_and(|it| it.term == term)
        })?;
        self.wait(1)?;
        network.heal(self.sim);
        network.delay(self.sim, pair.0, &[pair.1], ROUND_TRIP_MS);
        Some(())
    }
}

fn inspector(facts: &Facts, at: usize) -> Option<&Inspector> {
    Some(&facts.hosts[at].running.as_ref()?.inspector)
}
