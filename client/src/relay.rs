//! Makes another program's calls with a client's endpoints, certificates and password, as a proxy
//! or a backup does. The messages pass unchanged, so the client's namespace does not apply.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderValue;
use keystead_proto::etcdserverpb::{WatchRequest, WatchResponse};
use keystead_proto::replication::{Batch, ChangesRequest};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::client::Client;
use crate::config::options::CallOptions;
pub use crate::engine::channel::Pacer;
pub use crate::engine::channel::http1::HttpDialler;
use crate::engine::channel::{Channel, Effect, Failure, Receiver, Sender, rpc};
use crate::engine::watch::cancel_reason::reason;
pub use crate::maintenance::snapshot::TrailingDigest;
use crate::maintenance::snapshot::{SavedSnapshot, Snapshot, SnapshotProgress};
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Kind, Result};

/// Passes calls on over a client's connection, with its deadline and its failover.
#[derive(Clone)]
pub struct Relay {
    channel: Channel,
    options: CallOptions,
}

debug_fields!(Relay, |it| options: it.options);

impl Relay {
    /// Calls with `token` if there is one, and otherwise as the client's user.
    pub fn new(client: &Client, token: Option<HeaderValue>) -> Relay {
        let channel = client.channel().clone();
        Relay {
            channel: match token {
                Some(_) => channel.with_token(token),
                None => channel,
            },
            options: client.call_options(),
        }
    }

    /// Calls without a token, as the login of another program must: it does not depend on the
    /// client's password.
    pub fn without_token(client: &Client) -> Relay {
        Relay {
            channel: client.channel().clone().with_token(None),
            options: client.call_options(),
        }
    }

    /// Sends an encoded request that changes nothing to a method such as `/etcdserverpb.KV/Range`,
    /// and returns the encoded response. The request may be sent several times.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn read(&self, method: &'static str, request: &[u8]) -> Result<Bytes> {
        self.channel
            .call_encoded(method, Effect::Read, request, self.options)
            .await
    }

    /// Like [`Relay::read`] for a request that may change something. It is applied at most once.
    ///
    /// # Errors
    /// See [`Client::txn`].
    pub async fn write(&self, method: &'static str, request: &[u8]) -> Result<Bytes> {
        self.channel
            .call_encoded(method, Effect::WriteWithReads, request, self.options)
            .await
    }

    /// For a caller that opens its stream again after each failure.
    pub fn pacer(&self) -> Pacer {
        Pacer::new(ATTEMPTS)
    }

    /// Opens a stream of watches. It ends with its connection.
    ///
    /// # Errors
    /// No endpoint could be reached, or the client's password was refused.
    pub async fn watch(&self) -> Result<RelayedWatch> {
        self.channel.balancer.pin();
        let (requests, responses) = self.channel.open(&rpc::WATCH, &self.options).await?;
        Ok(RelayedWatch {
            requests,
            responses,
        })
    }

    /// Opens a stream of a Keystead member's log. It ends with its connection.
    ///
    /// # Errors
    /// See [`Relay::watch`].
    pub async fn changes(&self, request: &ChangesRequest) -> Result<RelayedChanges> {
        self.channel.balancer.pin();
        let (mut requests, batches) = self.channel.open(&rpc::CHANGES, &self.options).await?;
        requests.send(request);
        requests.finish();

        let (replacement, mut replaced) = (batches.replacement(), JoinSet::new());
        replaced.spawn(async move { replacement.required().await });
        Ok(RelayedChanges { batches, replaced })
    }
}

/// A client with the same options and a connection of its own, which uses only these endpoints.
///
/// # Errors
/// See [`Client::at`].
pub fn client_among(client: &Client, endpoints: Vec<String>) -> Result<Client> {
    client.among(endpoints)
}

/// Like [`Client::snapshot`], but also from a damaged member. The snapshot may lack data.
///
/// # Errors
/// See [`Client::snapshot`].
pub async fn salvage(client: &Client) -> Result<Snapshot> {
    client.snapshot_from(&rpc::SALVAGE).await
}

/// Saves a snapshot that has begun, as [`Client::save_snapshot`] does.
///
/// # Errors
/// See [`Client::save_snapshot`].
pub async fn save(
    snapshot: Snapshot,
    path: &Path,
    progress: impl FnMut(SnapshotProgress),
) -> Result<SavedSnapshot> {
    snapshot.save(path.to_owned(), progress).await
}

/// Like [`Client::save_snapshot`], with the times and authors of the revisions if the server has
/// them.
///
/// # Errors
/// See [`Client::save_snapshot`].
pub async fn save_snapshot_with_authors(
    client: &Client,
    path: &Path,
    mut progress: impl FnMut(SnapshotProgress),
) -> Result<SavedSnapshot> {
    let snapshot = client.snapshot_from(&rpc::SNAPSHOT_WITH_AUTHORS).await?;
    match snapshot.save(path.to_owned(), &mut progress).await {
        Err(error) if error.kind == Kind::Unimplemented => {
            client.save_snapshot(path, progress).await
        }
        saved => saved,
    }
}

/// A stream of watches. Dropping it ends them.
pub struct RelayedWatch {
    requests: Sender<WatchRequest>,
    responses: Receiver<WatchResponse>,
}

debug_fields!(RelayedWatch, |it| endpoint: it.responses.endpoint());

impl RelayedWatch {
    /// Sends a request without waiting. It stays in memory until the server reads it, so the caller
    /// must limit the number of unanswered requests.
    pub fn send(&mut self, request: &WatchRequest) {
        self.requests.send(request);
    }

    /// The next response; `None` when the server has ended the stream. No response is lost when the
    /// future is dropped.
    ///
    /// # Errors
    /// Why the stream broke. A new stream uses another endpoint if this one was at fault.
    pub async fn response(&mut self) -> Result<Option<WatchResponse>> {
        let response = self.responses.next().await?;
        if let Some(cancelled) = response.as_ref().filter(|response| response.canceled) {
            // If the client's token has expired, this makes the next stream request a new one.
            self.cancellation(cancelled);
        }
        Ok(response)
    }

    /// Returns when the server has sent GOAWAY. A stopping member waits for this stream, so a
    /// caller that would keep it for long must then drop it.
    pub fn sent_away(&self) -> impl Future<Output = Error> + use<> {
        self.responses.retired()
    }

    /// When a part of a response last arrived, or `start` if that is later.
    pub fn silent_since(&self, start: Instant) -> Instant {
        self.responses.silent_since(start)
    }

    /// Why the server cancelled a watch with this response.
    pub fn cancellation(&self, response: &WatchResponse) -> Error {
        let (code, message) = reason(&response.cancel_reason, response.created);
        self.responses.refusal(Failure::Status(code, message))
    }

    /// The stream's endpoint.
    pub fn endpoint(&self) -> StreamEndpoint<'_, WatchResponse> {
        StreamEndpoint(&self.responses)
    }
}

/// A stream of a member's log. Dropping it ends the call.
pub struct RelayedChanges {
    batches: Receiver<Batch>,
    /// Its task ends when the connection has been replaced.
    replaced: JoinSet<()>,
}

debug_fields!(RelayedChanges, |it| endpoint: it.batches.endpoint());

impl RelayedChanges {
    /// The next batch; `None` when the server has ended the stream. No batch is lost when the
    /// future is dropped.
    ///
    /// # Errors
    /// See [`RelayedWatch::response`].
    pub async fn batch(&mut self) -> Result<Option<Batch>> {
        self.batches.next().await
    }

    /// Like [`RelayedChanges::batch`], however long the batch takes to arrive. `None` after silence
    /// for `limit`.
    pub async fn batch_within(&mut self, limit: Duration) -> Option<Result<Option<Batch>>> {
        self.batches.next_within(limit).await
    }

    /// Whether a new connection has replaced that of the stream, after a GOAWAY or a renewal of the
    /// client certificate. The caller should then open the stream again.
    pub fn is_replaced(&mut self) -> bool {
        self.replaced.try_join_next();
        self.replaced.is_empty()
    }

    /// The stream's endpoint.
    pub fn endpoint(&self) -> StreamEndpoint<'_, Batch> {
        StreamEndpoint(&self.batches)
    }
}

/// The endpoint that a stream is connected to.
pub struct StreamEndpoint<'a, A>(&'a Receiver<A>);

impl<A> fmt::Debug for StreamEndpoint<'_, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.endpoint())
    }
}

impl<A> StreamEndpoint<'_, A> {
    /// Whether the client's calls still use the stream's connection. If so, all calls since the
    /// stream was opened have reached the same member.
    pub fn is_current(&self) -> bool {
        self.0.shares_connection()
    }

    /// Makes the client try its other endpoints before it returns to this one.
    pub fn eject(&self) {
        self.0.eject_endpoint();
    }

    /// An error of the kind `Unavailable` that names this endpoint, for a stream that the caller
    /// gives up.
    pub fn unavailable(&self, message: &str) -> Error {
        self.0.refusal(Failure::Broken(message.to_owned()))
    }
}
