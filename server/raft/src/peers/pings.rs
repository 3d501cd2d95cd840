//! Keeps a connection to every other member, whether this member leads or not. So a new leader knows at once since when each
//! member has been connected.
//!
//! A removed member also learns of its removal here: the others may have committed it without telling this member, and refuse
//! its connections with the reason.

use std::time::Duration;

use keystead_proto::peer::{Nothing, ask};

use super::Peers;
use crate::raft_handle::{Raft, member_ids};
use crate::task::spawn;

/// Pings all other members once per `interval`. Runs until it is dropped.
pub(crate) async fn send(raft: Raft, peers: Peers, interval: Duration) {
    loop {
        let others = member_ids(&raft).into_iter();
        for other in others.filter(|id| *id != peers.shared.me.member_id) {
            let connections = peers.connections(other);
            // The answer does not matter. The connection itself notices a silent peer, and then ends the call.
            spawn(async move {
                connections
                    .calls
                    .call(ask::What::Ping(Nothing {}))
                    .await
                    .ok()
            });
        }
        tokio::time::sleep(interval).await;
    }
}
