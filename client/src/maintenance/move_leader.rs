//! Transfers the leadership to another member.

use keystead_proto::etcdserverpb::MoveLeaderRequest;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

impl Client {
    /// Transfers the leadership to the member `target`. Only the current leader accepts this call:
    /// see [`Client::at`].
    ///
    /// # Errors
    /// `NotLeader`: the connected member is not the leader. `FailedPrecondition`: `target` does not
    /// exist, or has no vote.
    pub async fn move_leader(&self, target: u64) -> Result<Header> {
        let request = MoveLeaderRequest { target_id: target };
        let response = self.call(&rpc::MOVE_LEADER, &request).await?;
        Ok(response.header.into())
    }
}
