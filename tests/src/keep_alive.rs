//! Renews a lease once.

use futures::StreamExt;
use keystead_proto::etcdserverpb::LeaseKeepAliveRequest;
use keystead_proto::etcdserverpb::lease_client::LeaseClient;
use tonic::Status;
use tonic::transport::Channel;

use crate::unary::with_token;

/// Renews a lease once, on a new stream. Returns the TTL of the response in seconds, 0 if the lease
/// does not exist.
pub async fn keep_alive(channel: Channel, lease: i64) -> Result<i64, Status> {
    keep_alive_as(channel, None, lease).await
}

/// Like [`keep_alive`], with an auth token if there is one.
pub async fn keep_alive_as(
    channel: Channel,
    token: Option<&str>,
    lease: i64,
) -> Result<i64, Status> {
    let once = futures::stream::iter([LeaseKeepAliveRequest { id: lease }]);
    let once = once.chain(futures::stream::pending());
    let mut responses = LeaseClient::new(channel)
        .lease_keep_alive(with_token(once, token))
        .await?
        .into_inner();
    let response = responses.message().await?;
    response
        .map(|it| it.ttl)
        .ok_or_else(|| Status::unavailable("the stream ended"))
}
