//! Proposes the revocation of expired leases to the log.

use std::sync::Arc;

use keystead_proto::etcdserverpb::LeaseRevokeRequest;
use keystead_proto::internal::{Author, Record, RecordKind};
use keystead_raft::{Consensus, ReplySink};
use keystead_state::{Outcome, Refusal};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::oneshot;

use super::reaper::Revoke;

/// Revokes leases through consensus.
pub struct Revocations(Consensus);

impl Revocations {
    /// Creates a proposer that uses `consensus`.
    pub fn new(consensus: Consensus) -> Self {
        Revocations(consensus)
    }
}

impl Revoke for Revocations {
    async fn revoke(&self, term: u64, ids: Vec<i64>) -> Vec<i64> {
        let (done, outcomes) = oneshot::channel();
        let batch = Batch {
            unanswered: ids.len(),
            unrevoked: Vec::new(),
            done: Some(done),
        };
        let sink: Arc<dyn ReplySink> = Arc::new(Responses(Mutex::new(batch)));
        let records = ids.iter().map(|id| (*id as u64, record(*id))).collect();
        // Only valid in this term: under a later leader, even this member again, the leases may not
        // be expired.
        self.0.propose_in_term(&sink, records, term);
        drop(sink);
        // If a response is missing, each of the leases may still exist.
        outcomes.await.unwrap_or(ids)
    }
}

fn record(id: i64) -> Record {
    let payload = LeaseRevokeRequest { id }.encode_to_vec().into();
    Record {
        kind: RecordKind::LeaseRevoke.into(),
        payload,
        own: true,
        author: Some(Author::default()),
        ..Record::default()
    }
}

/// Collects the outcomes of one batch. The token of each proposal is its lease id.
struct Responses(Mutex<Batch>);

struct Batch {
    unanswered: usize,
    unrevoked: Vec<i64>,
    done: Option<oneshot::Sender<Vec<i64>>>,
}

impl ReplySink for Responses {
    fn deliver(&self, replies: Vec<(u64, Outcome)>) {
        let mut batch = self.0.lock();
        batch.unanswered = batch.unanswered.saturating_sub(replies.len());
        for (token, outcome) in replies {
            if let Err(refusal) = outcome
                && refusal != Refusal::LeaseNotFound
            {
                tracing::warn!(lease = token as i64, %refusal, "could not revoke an expired lease");
                batch.unrevoked.push(token as i64);
            }
        }
        if batch.unanswered == 0
            && let Some(done) = batch.done.take()
        {
            // The reaper may have stopped with the member.
            done.send(std::mem::take(&mut batch.unrevoked)).ok();
        }
    }
}
