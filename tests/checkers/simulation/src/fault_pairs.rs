//! Two faults on different members, and an operator's action, all drawn from the seed. Clients keep
//! writing, and no operator disarms an alarm. The rules:
//!
//! - If the faults leave a healthy majority, it serves within [`SETTLING_MS`], under one of its
//!   members, and the leadership then stays.
//! - Otherwise the operator stops the first member and repairs the second, and the same holds.
//! - All this takes at most [`MAX_TERMS`].

use keystead_raft::{Condition, MemberChange};

use crate::disk::HEALTHY_SYNC_MS;
use crate::faults::crash;
use crate::network::Network;
use crate::plan::Plan;
use crate::scenario::{Scenario, highest_term};
use crate::sick_member::{CRAWLING_SYNC_MS, FILL_BYTES, HANGING_SYNC_MS, SLOW_SYNC_MS};
use crate::world::{Command, Facts};
use Fault::{Crawling, Cut, Distant, Down, Full, Hung, MildlySlow, Stalls};

/// From the last event to steady service. A write that was lost with its leader times out first.
const SETTLING_MS: u64 = 12_000;
/// The time for a write and a read after that, with a few slow syncs of a member in the quorum.
const REQUEST_MS: u64 = 4_000;
/// Two for each fault, the action and the repair, since an election may fail.
const MAX_TERMS: u64 = 8;
const STALL_PERIOD_MS: u64 = 4_000;
const STEP_MS: u64 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Down,
    Full,
    Hung,
    Crawling,
    /// One sync of more than a second in each period.
    Stalls,
    MildlySlow,
    Distant,
    /// Its link to one other member is cut.
    Cut,
}

const FAULTS: [Fault; 8] = [Down, Full, Hung, Crawling, Stalls, MildlySlow, Distant, Cut];

/// The faults in force.
#[derive(Default)]
struct Faults {
    of_hosts: Vec<(usize, Fault)>,
    cut: Vec<[usize; 2]>,
}

impl Faults {
    /// The most hosts among `all` whose disks work, and which one of them reaches.
    fn healthy(&self, all: &[usize]) -> Vec<usize> {
        let works = |at: &usize| {
            ![Down, Full, Hung, Crawling]
                .iter()
                .any(|it| self.of_hosts.contains(&(*at, *it)))
        };
        let working = || all.iter().copied().filter(works);
        let talk = |a, b| !self.cut.contains(&[a, b]) && !self.cut.contains(&[b, a]);
        let reached = working().map(|from| Vec::from_iter(working().filter(|to| talk(from, *to))));
        reached.max_by_key(Vec::len).unwrap_or_default()
    }
}

impl Scenario<'_, '_> {
    /// Afterwards the faults are over, but the cluster has yet to recover.
    pub fn check_fault_pair(&mut self, network: &mut Network) -> Option<()> {
        let mut random = fastrand::Rng::with_seed(self.world.lock().plan.seed ^ 0x9a12);
        self.wait(3 * self.election_ms())?;
        let (leader, term) = (self.leader()?, self.term());
        let mut all = self.others(leader);
        random.shuffle(&mut all);
        all.insert(random.usize(..3), leader);

        let mut faults = Faults::default();
        for at in [all[0], all[1]] {
            let fault = FAULTS[random.usize(..FAULTS.len())];
            self.inject(network, &mut faults, (at, fault), &all);
            self.endure(&faults, &all, random.u64(..4_000))?;
        }
        self.act(&faults.healthy(&all), &all, &mut random);
        self.endure(&faults, &all, SETTLING_MS)?;

        let needs_repair = 2 * faults.healthy(&all).len() <= all.len();
        if needs_repair {
            crash(self.world, self.sim, all[0], false, None);
            self.repair(network, all[1])?;
            faults = Faults {
                of_hosts: vec![(all[0], Down)],
                cut: Vec::new(),
            };
            self.endure(&faults, &all, SETTLING_MS)?;
        }
        self.require_steady_service(&faults, &all)?;
        self.require("the terms are bounded", 1, |it| {
            highest_term(it) <= term + MAX_TERMS
        })?;
        match needs_repair {
            true => self.world.lock().coverage.pairs_repaired += 1,
            false => self.world.lock().coverage.pairs_tolerated += 1,
        }
        all[..2].iter().try_for_each(|at| self.repair(network, *at))
    }

    fn inject(
        &mut self,
        network: &mut Network,
        faults: &mut Faults,
        (at, fault): (usize, Fault),
        all: &[usize],
    ) {
        self.world
            .lock()
            .note(|| format!("m{at} gets the fault {fault:?}"));
        faults.of_hosts.push((at, fault));
        let (third, election_ms) = (all[2], self.election_ms());
        match fault {
            Down => crash(self.world, self.sim, at, false, None),
            Full => {
                let mut facts = self.world.lock();
                facts.hosts[at].disk.set_full(true);
                facts.send(third, Command::FillLog(FILL_BYTES));
            }
            Hung => self.set_sync_ms(&[at], HANGING_SYNC_MS),
            Crawling => self.set_sync_ms(&[at], CRAWLING_SYNC_MS),
            Stalls => {}
            MildlySlow => self.set_sync_ms(&[at], election_ms * 2 / 5..=election_ms / 2),
            Distant => {
                let others = Vec::from_iter(all.iter().copied().filter(|it| *it != at));
                network.delay(self.sim, at, &others, election_ms * 45 / 100);
            }
            Cut => {
                network.stall(self.sim, at, third);
                network.stall(self.sim, third, at);
                faults.cut.push([at, third]);
            }
        }
    }

    /// Moves the leadership to any member, restarts a healthy one, or adds a voter.
    fn act(&self, healthy: &[usize], all: &[usize], random: &mut fastrand::Rng) {
        let mut facts = self.world.lock();
        let leader = facts.leader().unwrap_or(all[2]);
        match random.u8(..3) {
            0 => facts.send(
                leader,
                Command::MoveLeader(Plan::id(all[random.usize(..all.len())])),
            ),
            1 => {
                let at = if healthy.contains(&leader) {
                    leader
                } else {
                    all[2]
                };
                facts.hosts[at].stopping = Some(facts.now_ms);
                facts.send(at, Command::Stop);
            }
            _ => {
                let change = MemberChange::Add(Plan::record(all.len(), false));
                facts.send(leader, Command::ChangeMembers(change));
            }
        }
    }

    /// Lets time pass, with writes through all hosts in turn.
    fn endure(&mut self, faults: &Faults, all: &[usize], duration_ms: u64) -> Option<()> {
        for through in all.iter().cycle().take((duration_ms / STEP_MS) as usize) {
            let mut facts = self.world.lock();
            let is_stall = facts.now_ms % STALL_PERIOD_MS < 2 * STEP_MS;
            for (at, _) in faults.of_hosts.iter().filter(|it| it.1 == Stalls) {
                facts.hosts[*at].disk.set_sync_ms(if is_stall {
                    SLOW_SYNC_MS
                } else {
                    HEALTHY_SYNC_MS
                });
            }
            facts.send(*through, Command::Put(100));
            drop(facts);
            self.wait(STEP_MS)?;
        }
        Some(())
    }

    fn require_steady_service(&mut self, faults: &Faults, all: &[usize]) -> Option<()> {
        let (healthy, term) = (faults.healthy(all).len(), self.term());
        self.write_through(all);
        self.endure(faults, all, REQUEST_MS)?;
        self.require("the healthy members serve", 1, |facts| {
            all.iter()
                .filter(|at| facts.hosts[**at].final_write_done)
                .count()
                >= healthy
        })?;

        let condition = |facts: &Facts| Some(facts.member(facts.leader()?)?.0.condition());
        self.require("a healthy member leads, and stays", 1, |facts| {
            let has = |fault| {
                faults
                    .of_hosts
                    .iter()
                    .any(|it| (Some(it.0), it.1) == (facts.leader(), fault))
            };
            !has(Hung)
                && !has(Crawling)
                && condition(facts) != Some(Condition::Full)
                && highest_term(facts) == term
        })
    }

    fn repair(&mut self, network: &mut Network, at: usize) -> Option<()> {
        network.heal(self.sim);
        self.set_sync_ms(&[at], HEALTHY_SYNC_MS);
        self.world.lock().hosts[at].disk.set_full(false);
        // A sync that has begun keeps its time.
        crash(self.world, self.sim, at, true, None);
        self.restart(at)
    }
}
