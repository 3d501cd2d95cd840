//! A follower has forwarded writes without a response when another member becomes the leader.
//!
//! | case | rule |
//! |---|---|
//! | the leader's host has fallen silent, and none of them is committed | all succeed, in their order |
//! | one is committed, but the follower gets it only within a snapshot | it is not applied twice (`rules.rs`) |
//! | the host has fallen silent, and some callers leave before the election | their writes are not applied (`rules.rs`), and all others succeed |
//! | the older writes of one message time out before the election | the newer ones succeed, each with its own result (`rules.rs`) |

use turmoil::Sim;

use crate::faults::crash;
use crate::plan::Plan;
use crate::scenario::{SERVICE_MS, Scenario, revision};
use crate::world::{Command, Facts};

/// So many writes wait at once that their messages overlap.
const WRITE_PAUSE_MS: u64 = 10;
/// Far more than a leader retains for a follower that is not connected.
const FILL_BYTES: u64 = 128 << 10;
/// A forwarded write waits at least this long for its result.
const DEADLINE_MS: u64 = 5_000;
/// Two writes that begin this far apart leave room for an election between their timeouts.
const AGE_GAP_MS: u64 = 2_500;
/// A member notices a timeout at most this much later.
const TIMER_STEP_MS: u64 = 250;

impl<'b> Scenario<'_, 'b> {
    /// Runs all cases. Afterwards all members run and are connected.
    pub fn check_forwarded_writes(&mut self) -> Option<()> {
        self.forward_to_silent_leader()?;
        self.calm_down()?;
        self.forward_before_snapshot()?;
        self.calm_down()?;
        self.leave_before_election()?;
        self.calm_down()?;
        self.time_out_before_election()
    }

    /// Returns the leader, whose host has fallen silent, and the other members.
    fn silence_leader(&mut self) -> Option<(usize, Vec<usize>)> {
        let leader = self.leader()?;
        let others = self.others(leader);
        for other in &others {
            self.sim.partition(Plan::host(leader), Plan::host(*other));
        }
        crash(self.world, self.sim, leader, true, None);
        Some((leader, others))
    }

    fn revive(&mut self, leader: usize, others: &[usize]) -> Option<()> {
        for other in others {
            self.sim.repair(Plan::host(leader), Plan::host(*other));
        }
        self.restart(leader)
    }

    fn forward_to_silent_leader(&mut self) -> Option<()> {
        let (leader, others) = self.silence_leader()?;
        let (acked, first_number) = {
            let facts = self.world.lock();
            (facts.coverage.writes, facts.numbers + 1)
        };
        // The writes go on until after the election, so that later ones could overtake.
        let writes = 3 * self.election_ms() / WRITE_PAUSE_MS;
        for _ in 0..writes {
            self.world.lock().send(others[0], Command::Put(10));
            self.wait(WRITE_PAUSE_MS)?;
        }
        self.require("every write succeeds", SERVICE_MS, |it| {
            it.coverage.writes == acked + writes
        })?;
        self.require("the writes keep their order", 1, |it| {
            it.history.revisions_from(first_number).is_sorted()
        })?;

        self.revive(leader, &others)
    }

    /// Each message has writes of both kinds, and later ones are still queued at the election.
    fn leave_before_election(&mut self) -> Option<()> {
        let (leader, others) = self.silence_leader()?;
        let acked = self.world.lock().coverage.writes;
        let rounds = self.election_ms() / 2 / WRITE_PAUSE_MS;
        for _ in 0..rounds {
            for at in &others {
                let mut facts = self.world.lock();
                facts.send(*at, Command::PutAndLeave(WRITE_PAUSE_MS));
                facts.send(*at, Command::Put(10));
            }
            self.wait(WRITE_PAUSE_MS)?;
        }
        let awaited = rounds * others.len() as u64;
        self.require("every awaited write succeeds", SERVICE_MS, |it| {
            it.coverage.writes == acked + awaited
        })?;
        self.revive(leader, &others)
    }

    /// Two writes of different ages wait in a queue while there is no leader. The next leader gets
    /// them in one message, and crashes. The one after it is elected between their timeouts.
    fn time_out_before_election(&mut self) -> Option<()> {
        let first_leader = self.leader()?;
        let followers = self.others(first_leader);
        self.for_all_links(Sim::partition);
        self.wait(2 * self.election_ms())?;

        let timeout_ms = DEADLINE_MS + 2 * self.election_ms() + TIMER_STEP_MS;
        let timed_out_ms = self.world.lock().now_ms + timeout_ms;
        for pause_ms in [AGE_GAP_MS, WRITE_PAUSE_MS] {
            for at in &followers {
                self.world.lock().send(*at, Command::Put(10));
            }
            self.wait(pause_ms)?;
        }
        self.for_all_links(Sim::repair);
        self.require("a follower forwards both", AGE_GAP_MS, |it| {
            let has_forwarded =
                |at: &usize| it.leader() != Some(*at) && queued_writes(it, *at) == 0;
            it.leader().is_some() && followers.iter().any(has_forwarded)
        })?;

        let leader = self.world.lock().leader()?;
        self.for_all_links(Sim::partition);
        crash(self.world, self.sim, leader, true, None);
        let left_ms = timed_out_ms - self.world.lock().now_ms;
        self.wait(left_ms)?;

        let acked = self.world.lock().coverage.writes;
        self.for_all_links(Sim::repair);
        self.require("a newer write succeeds", AGE_GAP_MS, |it| {
            it.coverage.writes > acked
        })?;
        self.restart(leader)
    }

    fn for_all_links(&mut self, change: fn(&Sim<'b>, String, String)) {
        let hosts = self.world.lock().hosts.len();
        for (one, other) in (0..hosts).flat_map(|one| (0..one).map(move |other| (one, other))) {
            change(self.sim, Plan::host(one), Plan::host(other));
        }
    }

    fn forward_before_snapshot(&mut self) -> Option<()> {
        let leader = self.leader()?;
        let others = self.others(leader);
        let (follower, successor) = (others[0], others[1]);
        self.write_through(&[follower]);
        self.require_writes(&[follower])?;

        let senders = self.others(follower);
        for at in &senders {
            self.sim
                .partition_oneway(Plan::host(*at), Plan::host(follower));
        }
        let (before, snapshots, deadline_ms) = {
            let mut facts = self.world.lock();
            facts.send(follower, Command::Put(10));
            let snapshots = facts.coverage.snapshots_installed;
            (facts.acked_revision, snapshots, facts.now_ms + DEADLINE_MS)
        };
        self.require("the leader applies the write", SERVICE_MS, |it| {
            revision(it, leader) > before
        })?;

        let moving = Command::MoveLeader(Plan::id(successor));
        self.world.lock().send(leader, moving);
        self.require("the leadership moves", SERVICE_MS, |it| {
            it.leader() == Some(successor)
        })?;
        self.purge_log(successor)?;
        for at in &senders {
            self.sim
                .repair_oneway(Plan::host(*at), Plan::host(follower));
        }

        let limit_ms = deadline_ms.saturating_sub(self.world.lock().now_ms);
        self.require("a snapshot arrives while the write waits", limit_ms, |it| {
            it.coverage.snapshots_installed > snapshots && revision(it, follower) > before
        })?;
        self.wait(DEADLINE_MS)
    }

    fn purge_log(&mut self, leader: usize) -> Option<()> {
        self.wait(self.election_ms())?;
        {
            let mut facts = self.world.lock();
            facts.hosts[leader].final_write_done = false;
            facts.send(leader, Command::FillLog(FILL_BYTES));
        }
        self.require_writes(&[leader])?;
        self.wait(self.election_ms())
    }
}

/// The writes that a member has neither proposed nor forwarded.
fn queued_writes(facts: &Facts, at: usize) -> u64 {
    let queues = facts.member(at).map(|(consensus, _)| consensus.queues());
    let proposals = queues
        .into_iter()
        .flatten()
        .find(|it| it.name == "proposals");
    proposals.map_or(0, |it| it.depth)
}
