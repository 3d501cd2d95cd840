//! The steps of scripted cases, which run in a cluster without other faults: `lost_leader.rs`,
//! `new_leader.rs`, `overlapping_reads.rs`, `forwarded_writes.rs`, `slowness.rs`, `sick_member.rs`
//! and `fault_pairs.rs`.

use std::ops::RangeInclusive;

use turmoil::Sim;

use crate::world::{Command, Facts, World};

/// After this time, members have forgotten the slow syncs of earlier faults, and earlier commands
/// have ended.
const CALM_MS: u64 = 10_500;
/// The time for a write and a read, even on slow disks.
pub const SERVICE_MS: u64 = 20_000;

/// Runs cases. Every step returns `None` once a rule is violated.
pub struct Scenario<'a, 'b> {
    pub world: &'a World,
    pub sim: &'a mut Sim<'b>,
    /// Advances the run by one millisecond.
    pub step: &'a dyn Fn(&mut Sim<'b>),
}

impl Scenario<'_, '_> {
    /// Waits until earlier faults have no more effect.
    pub fn calm_down(&mut self) -> Option<()> {
        self.wait(CALM_MS)
    }

    pub fn leader(&mut self) -> Option<usize> {
        self.require("a member leads", SERVICE_MS, |it| it.leader().is_some())?;
        self.world.lock().leader()
    }

    /// The running members except `at`. Call it only while the cluster has a leader.
    pub fn others(&self, at: usize) -> Vec<usize> {
        let facts = self.world.lock();
        let (mut up, members) = (facts.up(), facts.members());
        // A host may run although its member was never added.
        up.retain(|other| *other != at && members.contains(other));
        up
    }

    pub fn write_through(&self, hosts: &[usize]) {
        let mut facts = self.world.lock();
        for at in hosts {
            facts.hosts[*at].final_write_done = false;
            facts.send(*at, Command::Write);
        }
    }

    pub fn require_writes(&mut self, hosts: &[usize]) -> Option<()> {
        self.require("the healthy members serve", SERVICE_MS, |facts| {
            hosts.iter().all(|at| facts.hosts[*at].final_write_done)
        })
    }

    /// A write and a read on the leader must take no more than their two round trips.
    pub fn require_prompt_requests(&mut self, leader: usize) -> Option<()> {
        let limit_ms = 4 * self.world.lock().plan.latency_ms + 30;
        (0..5).try_for_each(|_| {
            self.write_through(&[leader]);
            self.require("one slow member delays no request", limit_ms, |facts| {
                facts.hosts[leader].final_write_done
            })
        })
    }

    pub fn restart(&mut self, at: usize) -> Option<()> {
        self.world.lock().hosts[at].restart_at = Some(0);
        self.require("it starts", SERVICE_MS, |it| it.member(at).is_some())
    }

    pub fn term(&self) -> u64 {
        highest_term(&self.world.lock())
    }

    pub fn election_ms(&self) -> u64 {
        self.world.lock().plan.election_ms()
    }

    pub fn set_sync_ms(&self, hosts: &[usize], sync_ms: RangeInclusive<u64>) {
        let mut facts = self.world.lock();
        facts.note(|| format!("syncs of {hosts:?} take {sync_ms:?} ms"));
        for at in hosts {
            facts.hosts[*at].disk.set_sync_ms(sync_ms.clone());
        }
    }

    pub fn wait(&mut self, duration_ms: u64) -> Option<()> {
        let until = self.world.lock().now_ms + duration_ms;
        self.require("time passes", duration_ms, |facts| facts.now_ms >= until)
    }

    /// Runs until `holds`. It is a violation if that takes longer than `limit_ms`.
    pub fn require(
        &mut self,
        what: &str,
        limit_ms: u64,
        holds: impl Fn(&Facts) -> bool,
    ) -> Option<()> {
        let deadline = self.world.lock().now_ms + limit_ms;
        loop {
            (self.step)(self.sim);
            let mut facts = self.world.lock();
            if facts.now_ms > deadline {
                facts.violated(format!("this is not so after {limit_ms} ms: {what}"));
            }
            if !facts.violations.is_empty() {
                return None;
            }
            if holds(&facts) {
                return Some(());
            }
        }
    }
}

/// The revision that the member on a host has applied; 0 while it is down.
pub fn revision(facts: &Facts, at: usize) -> i64 {
    facts
        .member(at)
        .map_or(0, |(_, reader)| reader.store().view().revision())
}

pub fn highest_term(facts: &Facts) -> u64 {
    let members = facts.up().into_iter().filter_map(|at| facts.member(at));
    let terms = members.map(|(consensus, _)| consensus.status().term);
    terms.max().unwrap_or(0)
}
