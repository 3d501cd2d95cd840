//! Reports to the lessor whether the cluster has a working leader. Each report also reads the
//! lessor's clock, so that only a freeze leaves a gap between its readings.

use std::sync::Arc;

use keystead_raft::Consensus;

use super::clock::TICK;
use super::lessor::Lessor;

/// Runs until it is dropped. One task per member runs this.
pub async fn monitor_leader(lessor: Arc<Lessor>, consensus: Consensus) {
    loop {
        lessor.observe_leader(consensus.active_term());
        consensus.cadence().tick(TICK).await;
    }
}
