//! Refuses the calls that a member does not serve while it is out of service because of its disk, so that clients repeat
//! them at another member.

use keystead_raft::Consensus;
use keystead_state::Refusal;

use crate::error::{Code, GrpcStatus};
use crate::net::grpc::Metadata;
use crate::rpc::Streaming;

/// Refuses a call that waits for the log, if the member has withdrawn and no longer keeps up with the log.
pub(super) fn require_log(consensus: &Consensus, metadata: &Metadata) -> Result<(), GrpcStatus> {
    match consensus.withdrawn() {
        Some(fault) if consensus.applied() < consensus.leader_committed() => {
            Err(refusal(&fault, metadata, Streaming::Neither))
        }
        _ => Ok(()),
    }
}

/// Clients repeat a write elsewhere only after etcd's error for a learner. Go's client needs exactly that error, except for
/// its streams; Keystead's clients look for its text within the message.
pub(super) fn refusal(fault: &str, metadata: &Metadata, streaming: Streaming) -> GrpcStatus {
    let learner = GrpcStatus::from(Refusal::LearnerUnsupported);
    match metadata.is_grpc_go && streaming != Streaming::Both {
        true => learner,
        false => GrpcStatus::new(Code::Unavailable, format!("{fault} ({})", learner.message)),
    }
}
