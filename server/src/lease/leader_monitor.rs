//! Reports to the lessor whether the cluster has a working leader.

use std::sync::Arc;
use std::time::Duration;

use keystead_raft::Consensus;

use super::lessor::Lessor;

/// Well below the shortest TTL.
const INTERVAL: Duration = Duration::from_millis(250);

/// Runs until it is dropped. One task per member runs this.
pub async fn monitor_leader(lessor: Arc<Lessor>, consensus: Consensus) {
    loop {
        lessor.observe_leader(consensus.active_term());
        tokio::time::sleep(INTERVAL).await;
    }
}
