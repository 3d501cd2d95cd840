//! A follower has forwarded writes without a response when another member becomes the leader.
//!
//! | case | rule |
//! |---|---|
//! | the leader's host has fallen silent, and none of them is committed | all succeed, in their order |
//! | one is committed, but the follower gets it only within a snapshot | it is not applied twice (`rules.rs`) |

use crate::faults::crash;
use crate::plan::Plan;
use crate::scenario::{SERVICE_MS, Scenario, revision};
use crate::world::Command;

/// So many writes wait at once that their messages overlap.
const WRITE_PAUSE_MS: u64 = 10;
/// Far more than a leader retains for a follower that is not connected.
const FILL_BYTES: u64 = 128 << 10;
/// A forwarded write waits at least this long for its result.
const DEADLINE_MS: u64 = 5_000;

impl Scenario<'_, '_> {
    /// Runs both cases. Afterwards all members run and are connected.
    pub fn check_forwarded_writes(&mut self) -> Option<()> {
        self.forward_to_silent_leader()?;
        self.calm_down()?;
        self.forward_before_snapshot()
    }

    fn forward_to_silent_leader(&mut self) -> Option<()> {
        let leader = self.leader()?;
        let others = self.others(leader);
        for other in &others {
            self.sim.partition(Plan::host(leader), Plan::host(*other));
        }
        crash(self.world, self.sim, leader, true, None);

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

        for other in &others {
            self.sim.repair(Plan::host(leader), Plan::host(*other));
        }
        self.restart(leader)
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
