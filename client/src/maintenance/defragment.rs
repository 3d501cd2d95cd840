//! Defragments a member's database.

use keystead_proto::etcdserverpb::DefragmentRequest;

use super::without_leader;
use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

impl Client {
    /// Defragments the database of the connected member and returns free space to its file system.
    /// While etcd does this, the member does not respond to other calls, and it may take longer
    /// than the default deadline.
    ///
    /// # Errors
    /// See [`Client::put_with`]. It is safe to repeat the call.
    pub async fn defragment(&self) -> Result<Header> {
        let options = without_leader(self);
        let request = DefragmentRequest {};
        let channel = self.channel();
        let response = channel.call(&rpc::DEFRAGMENT, &request, &options).await?;
        Ok(response.header.into())
    }
}
