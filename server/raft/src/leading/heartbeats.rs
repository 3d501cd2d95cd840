//! Sends heartbeats every `--heartbeat-interval` while this member is the leader.
//!
//! openraft sends heartbeats too, but its interval is also the timeout for their responses. Between distant members,
//! the timeout must be several times the interval.

use std::time::Duration;

use tokio::sync::watch;

use crate::leading::leadership::{Leader, Leadership};
use crate::raft_handle::Raft;

/// Runs until the core ends.
pub(crate) async fn send(raft: Raft, mut leading: watch::Receiver<Leadership>, interval: Duration) {
    let leads = |leading: &Leadership| matches!(leading.leader, Leader::Me { .. });
    while leading.wait_for(leads).await.is_ok() {
        if raft.trigger().heartbeat().await.is_err() {
            return;
        }
        tokio::time::sleep(interval).await;
    }
}
