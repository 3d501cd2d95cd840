//! Queues the batches that followers forward. The response only says whether a batch may be in the
//! log: the follower gets the results from its own log.

use std::sync::Arc;

use keystead_proto::peer::{Empty, Forward, PeerResponse, Reason, Refused, peer_response};
use keystead_state::{Format, Outcome, Refusal};
use parking_lot::Mutex;
use tokio::sync::mpsc::OwnedPermit;

use super::PeerServer;
use crate::callbacks::ReplySink;
use crate::proposing::queue::ForwardId;
use crate::raft_handle::member_ids;

const ACCEPTED: peer_response::Body = peer_response::Body::ForwardAccepted(Empty {});

/// Queues the batch of a member whose newest format is `format`.
pub(super) fn accept(server: &PeerServer, forward: Forward, format: Format, responder: Responder) {
    let (shared, context) = (&server.shared, &server.context);
    if shared.member_state.cannot_apply() {
        return responder.refuse(Reason::NotLeader, String::new());
    }

    let members = || member_ids(&context.raft);
    let admit = |record| shared.agreement.admit_forwarded(record, format, members);
    let records = match forward.records.into_iter().map(admit).collect() {
        Ok(records) => records,
        Err(refusal) => return responder.refuse(Reason::NotUnderstood, refusal.to_string()),
    };

    let id = ForwardId {
        sender: forward.origin,
        number: forward.number,
    };
    let sink = Arc::new(responder);
    context
        .queue
        .push_forwarded(sink, records, (forward.term, id));
}

/// Responds once to a forwarded batch. It has a slot in the connection's queue, so it needs no
/// task.
pub(super) struct Responder {
    id: u64,
    slot: Mutex<Option<OwnedPermit<PeerResponse>>>,
}

impl Responder {
    pub(super) fn new(id: u64, slot: OwnedPermit<PeerResponse>) -> Self {
        let slot = Mutex::new(Some(slot));
        Self { id, slot }
    }

    fn refuse(&self, reason: Reason, text: String) {
        let reason = reason.into();
        self.respond(peer_response::Body::Refused(Refused { reason, text }));
    }

    fn respond(&self, body: peer_response::Body) {
        if let Some(slot) = self.slot.lock().take() {
            let (id, body) = (self.id, Some(body));
            slot.send(PeerResponse { id, body });
        }
    }
}

impl ReplySink for Responder {
    fn deliver(&self, replies: Vec<(u64, Outcome)>) {
        match replies.first() {
            Some((_, Err(Refusal::NoLeader))) => self.refuse(Reason::NotLeader, String::new()),
            _ => self.respond(ACCEPTED),
        }
    }
}

impl Drop for Responder {
    /// A batch without a result may be in the log.
    fn drop(&mut self) {
        self.respond(ACCEPTED);
    }
}
