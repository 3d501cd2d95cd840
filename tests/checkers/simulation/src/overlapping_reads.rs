//! A distant follower reads continuously, so that its rounds overlap, while the leader commits
//! writes with the other members. Each read must see the writes that were acknowledged before it,
//! although the rounds that end meanwhile have older positions.

use crate::network::Network;
use crate::scenario::{SERVICE_MS, Scenario};
use crate::world::Command;

const ROUND_TRIP_MS: u64 = 60;
const READ_PAUSE_MS: u64 = 3;
const READS: u64 = 200;
const READS_PER_WRITE: u64 = 10;

impl Scenario<'_, '_> {
    /// Runs the case. The rule for the reads is in `load.rs`.
    pub fn check_overlapping_reads(&mut self, network: &mut Network) -> Option<()> {
        let leader = self.leader()?;
        let follower = self.others(leader)[0];
        network.delay(self.sim, follower, &self.others(follower), ROUND_TRIP_MS);

        for nth in 0..READS {
            if nth % READS_PER_WRITE == 0 {
                self.world.lock().send(leader, Command::Put(10));
            }
            self.world.lock().send(follower, Command::Read);
            self.wait(READ_PAUSE_MS)?;
        }
        self.require("all reads succeed", SERVICE_MS, |it| {
            it.hosts[follower].reads_done == READS
        })?;
        network.heal(self.sim);
        Some(())
    }
}
