//! Proposes lease checkpoints to the log.

use keystead_proto::etcdserverpb::{LeaseCheckpoint, LeaseCheckpointRequest};
use keystead_proto::internal::{Record, RecordKind};
use keystead_raft::Consensus;
use keystead_state::Refusal;
use prost::Message;

use super::checkpointer::Checkpoint;

/// Proposes checkpoints through consensus.
pub struct Checkpoints(Consensus);

impl Checkpoints {
    /// Creates a proposer that uses `consensus`.
    pub fn new(consensus: Consensus) -> Self {
        Checkpoints(consensus)
    }
}

impl Checkpoint for Checkpoints {
    async fn checkpoint(
        &self,
        term: u64,
        checkpoints: Vec<LeaseCheckpoint>,
    ) -> Result<(), Refusal> {
        let leases = checkpoints.len();
        let payload = LeaseCheckpointRequest { checkpoints }.encode_to_vec();
        let record = Record {
            kind: RecordKind::LeaseCheckpoint.into(),
            payload: payload.into(),
            own: true,
            ..Record::default()
        };
        // Only valid in this term: a later leader, even this member again, does not know the
        // renewals that this checkpoint assumes.
        let outcome = self.0.propose_one_in_term(record, term).await;
        outcome
            .inspect_err(|refusal| tracing::debug!(leases, %refusal, "could not checkpoint leases"))
            .map(drop)
    }
}
