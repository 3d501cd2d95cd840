//! The leader gives the cluster's incarnation its id, in a log entry, so that all members agree on
//! it.

use std::time::Duration;

use keystead_storage::data_dir::Incarnation;
use tokio::sync::watch;

use super::leadership::Leadership;
use crate::member_state::incarnation::random_id;
use crate::peers::Peers;
use crate::raft_handle::{Raft, member_ids};
use crate::types::encoding;
use crate::types::type_config::Proposal;

/// Tries whenever this member leads, and at each `interval`. Returns once the incarnation has an
/// id.
pub(crate) async fn establish(
    raft: Raft,
    peers: Peers,
    mut leading: watch::Receiver<Leadership>,
    interval: Duration,
) {
    while peers.shared.histories.own().id == 0 {
        if leading.borrow_and_update().term().is_some() {
            propose(&raft, &peers).await;
        }
        if let Ok(Err(_)) = tokio::time::timeout(interval, leading.changed()).await {
            return;
        }
    }
}

/// Proposes an id if none can exist yet, and waits until it is applied. The leader must have
/// applied all earlier terms.
pub(crate) async fn propose(raft: &Raft, peers: &Peers) {
    let histories = &peers.shared.histories;
    let origin = match histories.own() {
        own if own.is_provisional() => own.origin,
        // An early build of 0.1.0 skips the entry. So this member may have missed an id that an
        // absent member has.
        Incarnation { id: 0, .. } if histories.are_upgraded(&member_ids(raft)) => random_id(),
        _ => return,
    };
    let id = random_id();
    let stored = encoding::incarnation(Incarnation { origin, id });
    if let Err(error) = raft
        .client_write(Proposal {
            stored,
            permit: None,
        })
        .await
    {
        tracing::debug!(%error, "the next leader must choose the id of the incarnation");
    }
}
