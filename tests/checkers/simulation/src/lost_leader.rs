//! Followers that lose their leader, and the rules for it. Each run has the first case, one of the
//! next three, one of the two after these, and the last one if it has five voters:
//!
//! | case | rule |
//! |---|---|
//! | one follower after the other cannot connect with the leader | the term stays |
//! | the leader's process dies | another member leads the next term, sooner than the election timeout allows, even if a follower has just restarted |
//! | the leader's host falls silent | the term stays for most of the election timeout, then another member leads and serves the waiting reads |
//! | a firewall rejects all connections of a leader that renews a lease | another member leads as soon, and the lease lasts |
//! | the proxies in front of the peer ports restart one by one | the term stays |
//! | the leadership moves several times per TTL | an abandoned lease expires |
//! | the leader is removed | it transfers its leadership |

use keystead_raft::MemberChange;

use crate::faults::crash;
use crate::network::Network;
use crate::plan::Plan;
use crate::scenario::{SERVICE_MS, Scenario, highest_term};
use crate::world::Command;

/// The time between two leadership transfers, far below the TTL of the abandoned lease.
const TERM_MS: u64 = 700;
/// Enough terms for two restarts of the TTL and its countdown.
const TERMS: usize = 16;
/// The time from a leader's removal until openraft begins the transfer.
const HANDOVER_MS: u64 = 150;

impl Scenario<'_, '_> {
    /// Runs the cases that the seed chooses. Afterwards all members run and are connected.
    pub fn check_lost_leader(&mut self, network: &mut Network) -> Option<()> {
        self.lone_followers(network)?;
        let seed = self.world.lock().plan.seed;
        match seed % 3 {
            0 => self.dead_process(),
            1 => self.silent_host(),
            _ => self.rejected_leader(network),
        }?;
        self.wait(5 * self.election_ms())?;
        match seed / 2 % 2 {
            0 => self.restarted_proxies(network),
            _ => self.restless_leadership(),
        }
    }

    /// Runs the last case. The member does not return.
    pub fn check_removed_leader(&mut self) -> Option<()> {
        let leader = self.leader()?;
        if self.world.lock().voters().len() < 5 || !self.has_fast_links() {
            return Some(());
        }
        self.wait(self.election_ms())?;
        let term = self.term();
        {
            let mut facts = self.world.lock();
            // Otherwise the run would end the member as soon as the removal is applied.
            facts.hosts[leader].removed = true;
            facts.send(
                leader,
                Command::ChangeMembers(MemberChange::Remove(Plan::id(leader))),
            );
        }
        self.wait(HANDOVER_MS)?;
        self.require_failover(leader, term)?;
        self.world.lock().coverage.removed_leaders_replaced += 1;
        crash(self.world, self.sim, leader, false, None);
        Some(())
    }

    fn restarted_proxies(&mut self, network: &mut Network) -> Option<()> {
        let leader = self.leader()?;
        let (term, election_ms) = (self.term(), self.election_ms());
        // With slower links, the leader cannot connect again in the time that its followers allow.
        if !self.has_fast_links() {
            return Some(());
        }
        for at in self.others(leader).into_iter().chain([leader]) {
            network.close_port(self.sim, at, &self.others(at));
            self.write_through(&[leader]);
            self.wait(election_ms / 2)?;
            network.heal(self.sim);
            self.wait(election_ms)?;
            self.require("a healthy leader stays", 1, |it| highest_term(it) == term)?;
        }
        self.world.lock().coverage.proxies_restarted += 1;
        Some(())
    }

    fn restless_leadership(&mut self) -> Option<()> {
        let (leader, lease) = (self.leader()?, self.world.lock().leases.new_id());
        self.world.lock().send(leader, Command::AbandonLease(lease));
        self.require("the lease is granted", SERVICE_MS, |it| {
            it.leases.is_granted(lease)
        })?;
        for nth in 0..TERMS {
            if self.world.lock().leases.has_ended(lease) {
                break;
            }
            let leader = self.leader()?;
            let others = self.others(leader);
            let successor = Plan::id(others[nth % others.len()]);
            self.world
                .lock()
                .send(leader, Command::MoveLeader(successor));
            self.wait(TERM_MS)?;
        }
        self.require("the abandoned lease expires", 1, |it| {
            it.leases.has_ended(lease)
        })?;
        self.world.lock().coverage.leases_expired_between_leaders += 1;
        Some(())
    }

    fn lone_followers(&mut self, network: &mut Network) -> Option<()> {
        let leader = self.leader()?;
        let (term, election_ms) = (self.term(), self.election_ms());
        for follower in self.others(leader).into_iter().take(2) {
            // After a longer time, the leadership would move to a member that reaches all.
            let until = self.world.lock().now_ms + election_ms / 2;
            network.reject(self.sim, leader, &[follower], until);
            // The write ends the connection for the log.
            self.write_through(&[leader]);
            self.wait(election_ms / 2)?;
            network.heal(self.sim);
            self.wait(2 * election_ms)?;
            self.require("a healthy leader stays", 1, |it| highest_term(it) == term)?;
        }
        Some(())
    }

    fn dead_process(&mut self) -> Option<()> {
        let leader = self.leader()?;
        let (term, others) = (self.term(), self.others(leader));
        if self.has_fast_links() {
            crash(self.world, self.sim, others[0], false, None);
            self.wait(self.election_ms())?;
            self.restart(others[0])?;
        }
        crash(self.world, self.sim, leader, false, None);
        self.require_failover(leader, term)?;
        self.write_through(&others);
        self.require_writes(&others)?;
        self.world.lock().coverage.dead_leaders_replaced += 1;
        self.restart(leader)
    }

    fn silent_host(&mut self) -> Option<()> {
        let leader = self.leader()?;
        let (term, others) = (self.term(), self.others(leader));
        for other in &others {
            self.sim.partition(Plan::host(leader), Plan::host(*other));
        }
        crash(self.world, self.sim, leader, true, None);
        self.wait(self.election_ms() * 3 / 4)?;
        self.require("silence takes the timeout", 1, |it| {
            highest_term(it) == term
        })?;
        for other in &others {
            let mut facts = self.world.lock();
            facts.hosts[*other].reads_done = 0;
            facts.send(*other, Command::Read);
        }
        self.leader()?;
        let limit_ms = self.election_ms() / 4 + 10 * self.world.lock().plan.latency_ms + 50;
        self.require("reads do not wait for the old leader", limit_ms, |it| {
            others.iter().all(|at| it.hosts[*at].reads_done > 0)
        })?;
        self.write_through(&others);
        self.require_writes(&others)?;
        for other in &others {
            self.sim.repair(Plan::host(leader), Plan::host(*other));
        }
        self.world.lock().coverage.silent_leaders_replaced += 1;
        self.restart(leader)
    }

    /// The rule for the lease is in `leases.rs`.
    fn rejected_leader(&mut self, network: &mut Network) -> Option<()> {
        let leader = self.leader()?;
        let (term, others) = (self.term(), self.others(leader));
        let lease = self.world.lock().leases.new_id();
        self.world.lock().send(leader, Command::HoldLease(lease));
        self.require("the lease is granted", SERVICE_MS, |it| {
            it.leases.is_granted(lease)
        })?;
        network.reject(self.sim, leader, &others, u64::MAX);
        self.write_through(&[leader]);
        self.require_failover(leader, term)?;
        self.require("the lease expires", SERVICE_MS, |it| {
            it.leases.has_ended(lease)
        })?;
        network.heal(self.sim);
        self.world.lock().coverage.rejected_leaders_replaced += 1;
        self.require_writes(&[leader])
    }

    /// The timer starts no election within the timeout, and a split vote would take a further term.
    fn require_failover(&mut self, old: usize, term: u64) -> Option<()> {
        self.require("another member leads at once", self.election_ms(), |it| {
            it.leader().is_some_and(|leader| leader != old) && highest_term(it) == term + 1
        })
    }

    /// Whether a member can connect to another one in a small part of the election timeout.
    fn has_fast_links(&self) -> bool {
        self.election_ms() >= 30 * self.world.lock().plan.latency_ms
    }
}
