//! Links, disks and name servers that are slow, and the rules that hold *while* they are. Each run
//! has one case:
//!
//! | case | range | rule |
//! |---|---|---|
//! | bandwidth | 32 kB/s to 32 MB/s | large values reach all members, also one that returns, in at most twice the bytes that they need |
//! | sync time | 4.5 s to 4.5 ms | a lost leader is replaced within a few terms, and its successor commits |
//! | the leader's link drops full-sized packets | | another member leads, and replicates large values |
//! | round trip | 1.5 election timeouts to a thousandth of that | writes, reads and renewals succeed, and a lost leader is replaced |
//! | lookup time | 10 s to 10 ms | a restarted member serves after one lookup, and a lost leader is replaced without one |
//!
//! The fault affects all members, one follower or the leader. A slow follower must not delay the
//! leader's writes and reads, and a leader whose bandwidth is no lower than that of the others must
//! stay.

use crate::disk::HEALTHY_SYNC_MS;
use crate::faults::crash;
use crate::network::Network;
use crate::plan::Plan;
use crate::scenario::{SERVICE_MS, Scenario, highest_term, revision};
use crate::world::{Command, Facts};

const CASES: u64 = 5;
/// On the slowest link, one such value takes longer than any timeout of a connection.
const VALUE_BYTES: usize = 192 << 10;
/// The terms within which elections must converge.
const MAX_TERMS: u64 = 6;

/// The members of a case.
struct Roles {
    leader: usize,
    /// A voter.
    follower: usize,
    all: Vec<usize>,
    slow: Vec<usize>,
}

impl Scenario<'_, '_> {
    /// Runs the case that the seed chooses. Afterwards the fault is over, but the cluster has yet
    /// to recover.
    pub fn check_slowness(&mut self, network: &mut Network) -> Option<()> {
        let nth = self.world.lock().plan.seed.wrapping_sub(1);
        let (case, variant) = (nth % CASES, nth / CASES);
        // Spreads the seeds evenly over three orders of magnitude. The first ones, which every test
        // run has, get the worst.
        let factor = 1000_f64.powf((variant / 3 % 1000 * 618 % 1000) as f64 / 1000.0);
        let scaled = |worst_ms: u64| (worst_ms as f64 / factor) as u64;
        let roles = self.roles(variant)?;
        self.world.lock().note(|| {
            format!(
                "slowness {case} of {:?}, {factor:.1} times better than its worst",
                roles.slow
            )
        });
        match case {
            0 => self.low_bandwidth(network, &roles, (32_000.0 * factor) as u64),
            1 => self.slow_syncs(&roles, scaled(4_500)),
            2 => self.small_packets_only(network, &roles),
            3 => self.long_round_trips(network, &roles, scaled(self.election_ms() * 3 / 2)),
            _ => self.slow_lookups(network, &roles, scaled(10_000)),
        }?;
        network.heal(self.sim);
        Some(())
    }

    fn roles(&mut self, variant: u64) -> Option<Roles> {
        // A member that has just restarted connects to all others first.
        self.wait(2 * self.election_ms())?;
        let leader = self.leader()?;
        let facts = self.world.lock();
        let follower = facts.voters().into_iter().find(|at| *at != leader)?;
        let all = facts.members();
        let slow = match variant % 3 {
            0 => all.clone(),
            1 => vec![follower],
            _ => vec![leader],
        };
        Some(Roles {
            leader,
            follower,
            all,
            slow,
        })
    }

    fn low_bandwidth(
        &mut self,
        network: &mut Network,
        roles: &Roles,
        bytes_per_sec: u64,
    ) -> Option<()> {
        let Roles {
            leader, follower, ..
        } = *roles;
        let term = self.term();
        let copies = match roles.slow == [follower] {
            true => 1,
            false => roles.all.len() as u64 - 1,
        };
        let limit_ms = |bytes: u64| SERVICE_MS + 2_000 * bytes / bytes_per_sec;

        // The follower misses one value, and gets it from the log or in a snapshot.
        crash(self.world, self.sim, follower, false, None);
        self.put_large(leader, &self.others(follower))?;
        network.throttle(self.sim, &roles.slow, bytes_per_sec);
        self.restart(follower)?;
        self.require_undisturbed_leader(roles)?;
        let (revision, store_bytes) = {
            let facts = self.world.lock();
            (
                revision(&facts, leader),
                facts.member(leader)?.1.store().sizes().in_use_bytes,
            )
        };
        let missed_bytes = store_bytes.max(VALUE_BYTES as u64);
        self.require_revision(&roles.all, revision, limit_ms(missed_bytes))?;
        self.require_at_most_twice(network.throttled_bytes(), missed_bytes)?;

        // Then it forwards one. A slow leader may step aside before it commits the value.
        let (before, needed_bytes) = (network.throttled_bytes(), (1 + copies) * VALUE_BYTES as u64);
        let may_step_aside = roles.slow == [leader];
        let has_moved = |facts: &Facts| highest_term(facts) > term;
        let goal = self.send_large(follower);
        self.require(
            "a large value reaches all members",
            limit_ms(needed_bytes),
            |facts| has_revision(facts, &roles.all, goal) || has_moved(facts),
        )?;
        self.require("a leader that is no slower stays", 1, |facts| {
            may_step_aside || !has_moved(facts)
        })?;
        self.require_at_most_twice(network.throttled_bytes() - before, needed_bytes)?;
        self.require_service(&self.others(leader))?;
        self.world.lock().coverage.bandwidths_limited += 1;
        Some(())
    }

    fn slow_syncs(&mut self, roles: &Roles, sync_ms: u64) -> Option<()> {
        self.set_sync_ms(&roles.slow, sync_ms * 9 / 10..=sync_ms);
        self.require_undisturbed_leader(roles)?;
        self.replace_leader(SERVICE_MS + 20 * sync_ms)?;
        self.set_sync_ms(&roles.slow, HEALTHY_SYNC_MS);
        self.world.lock().coverage.syncs_slowed += 1;
        self.calm_down()
    }

    fn small_packets_only(&mut self, network: &mut Network, roles: &Roles) -> Option<()> {
        let others = self.others(roles.leader);
        network.drop_full_packets(self.sim, roles.leader, &others);
        self.send_large(roles.leader);
        self.require("another member leads", SERVICE_MS, |facts| {
            facts.leader().is_some_and(|leader| leader != roles.leader)
        })?;
        self.require_service(&others)?;
        self.put_large(roles.follower, &others)?;
        self.world.lock().coverage.leaders_stepped_aside += 1;
        Some(())
    }

    fn long_round_trips(
        &mut self,
        network: &mut Network,
        roles: &Roles,
        round_trip_ms: u64,
    ) -> Option<()> {
        for at in &roles.slow {
            network.delay(self.sim, *at, &self.others(*at), round_trip_ms);
        }
        self.wait(4 * self.election_ms())?;
        self.require_undisturbed_leader(roles)?;
        self.require_service(&roles.all)?;
        for at in [roles.leader, roles.follower] {
            let mut facts = self.world.lock();
            facts.hosts[at].final_write_done = false;
            let lease = facts.leases.new_id();
            facts.send(at, Command::RenewLease(lease));
        }
        self.require_writes(&[roles.leader, roles.follower])?;
        self.replace_leader(2 * SERVICE_MS)?;
        self.require_service(&roles.all)?;
        self.world.lock().coverage.round_trips_delayed += 1;
        Some(())
    }

    fn slow_lookups(&mut self, network: &mut Network, roles: &Roles, lookup_ms: u64) -> Option<()> {
        network.slow_lookups(lookup_ms);
        crash(self.world, self.sim, roles.follower, false, None);
        self.restart(roles.follower)?;
        self.require_service(&roles.all)?;
        self.wait(lookup_ms)?;
        self.replace_leader(15 * self.election_ms())?;
        self.world.lock().coverage.lookups_slowed += 1;
        Some(())
    }

    /// If only the follower is slow, it must not delay the leader.
    fn require_undisturbed_leader(&mut self, roles: &Roles) -> Option<()> {
        if roles.slow != [roles.follower] {
            return Some(());
        }
        self.require_prompt_requests(roles.leader)
    }

    /// The leader's host falls silent until all others have applied an entry of a later term.
    fn replace_leader(&mut self, limit_ms: u64) -> Option<()> {
        let leader = self.leader()?;
        let (term, others) = (self.term(), self.others(leader));
        for other in &others {
            self.sim.partition(Plan::host(leader), Plan::host(*other));
        }
        crash(self.world, self.sim, leader, true, None);
        self.require("another leader commits", limit_ms, |facts| {
            let mut running = others.iter().map(|at| facts.hosts[*at].running.as_ref());
            running.all(|it| it.is_some_and(|it| it.inspector.applied().0 > term))
        })?;
        self.require("elections converge", 1, |it| {
            highest_term(it) <= term + MAX_TERMS
        })?;
        for other in &others {
            self.sim.repair(Plan::host(leader), Plan::host(*other));
        }
        self.restart(leader)
    }

    /// Starts the write of a large value, and returns the revision that it will have.
    fn send_large(&self, through: usize) -> i64 {
        let mut facts = self.world.lock();
        facts.send(through, Command::Put(VALUE_BYTES));
        let revisions = facts.up().into_iter().map(|at| revision(&facts, at));
        revisions.max().unwrap_or(0) + 1
    }

    fn put_large(&mut self, through: usize, hosts: &[usize]) -> Option<()> {
        let goal = self.send_large(through);
        self.require_revision(hosts, goal, SERVICE_MS)
    }

    fn require_revision(&mut self, hosts: &[usize], goal: i64, limit_ms: u64) -> Option<()> {
        self.require("the members catch up", limit_ms, |facts| {
            has_revision(facts, hosts, goal)
        })
    }

    fn require_at_most_twice(&mut self, sent_bytes: u64, needed_bytes: u64) -> Option<()> {
        let what =
            format!("the {sent_bytes} bytes sent are at most twice the {needed_bytes} needed");
        self.require(&what, 1, |_| sent_bytes <= 2 * needed_bytes)
    }

    fn require_service(&mut self, hosts: &[usize]) -> Option<()> {
        self.write_through(hosts);
        self.require_writes(hosts)
    }
}

fn has_revision(facts: &Facts, hosts: &[usize], goal: i64) -> bool {
    hosts.iter().all(|at| revision(facts, *at) >= goal)
}
