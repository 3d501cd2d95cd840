//! Keeps a connection to every other member, whether this member leads or not. So a new leader knows at once since when each
//! member has been connected. The ping responses report what each member has on disk (`older_copy.rs`).
//!
//! A removed member also learns of its removal here: the others may have committed it without notifying this member,
//! and refuse its connections with the reason.

use std::time::Duration;

use futures::future::join_all;
use keystead_proto::peer::Ping;

use super::Peers;
use crate::raft_handle::{Raft, member_ids};
use crate::task::spawn;

/// Pings all other members once per `interval`. Runs until it is dropped.
pub(crate) async fn send(raft: Raft, peers: Peers, interval: Duration) {
    loop {
        let members = member_ids(&raft);
        peers.shared.older_copy_check.retain(&members);
        peers
            .shared
            .callees
            .lock()
            .retain(|id, _| members.contains(id));
        let me = peers.shared.me.member_id;
        let others = members.into_iter().filter(|id| *id != me);
        let pings = Vec::from_iter(others.map(|other| ping(peers.clone(), other)));
        let shared = peers.shared.clone();
        spawn(async move {
            join_all(pings).await;
            shared.histories.resolve_deferred();
        });
        peers.shared.member_state.cadence.tick(interval).await;
    }
}

/// The connection itself notices a silent peer, and then ends the call.
async fn ping(peers: Peers, other: u64) {
    let Some(pong) = peers.ping(other, Ping::default()).await else {
        peers.shared.callees.lock().remove(&other);
        return;
    };
    peers.shared.callees.lock().insert(other, pong.connected);
    if let Some(durable) = pong.durable {
        peers.shared.older_copy_check.note(other, durable);
    }
    // The connection may be older than the id of the incarnation.
    let histories = &peers.shared.histories;
    if let Err(conflict) = histories.meet(other, pong.claim).await {
        histories.resolve(conflict);
    }
}
