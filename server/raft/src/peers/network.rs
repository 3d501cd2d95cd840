//! openraft's network interface. Its calls queue messages on the connections in `connection.rs`,
//! whose tasks encode them and wait for the network.

use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use futures::StreamExt as _;
use futures::stream::unfold;
use keystead_proto::peer::{Durable, peer_request, peer_response};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::connection::{ConnectionError, LogEvent, LogSession};
use super::heartbeats::Heartbeats;
use super::snapshot_send::SendError;
use super::translate::{self, InvalidMessage};
use super::window::Window;
use super::{PeerConnections, Peers, snapshot_send};
use crate::task::boxed;
use crate::types::encoding;
use crate::types::member_info::MemberInfo;
use crate::types::snapshot::{Snapshot, SnapshotData};
use crate::types::type_config::{TypeConfig, Vote};

/// The pause after a member has refused a snapshot, as it does for as long as its disk is full.
const REFUSED_SNAPSHOT_PAUSE: Duration = Duration::from_secs(5);

/// openraft's client for one member.
pub(crate) struct Peer {
    peers: Peers,
    target: u64,
    connections: Arc<PeerConnections>,
    /// Whether appends are sent without waiting for earlier responses. Off for heartbeats, which
    /// must not wait behind entries.
    pipelined: bool,
    heartbeats: Heartbeats,
}

impl RaftNetworkFactory<TypeConfig> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &MemberInfo) -> Peer {
        Peer {
            pipelined: true,
            ..self.new_heartbeat_client(target, node).await
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, _: &MemberInfo) -> Peer {
        Peer {
            connections: self.connections(target),
            peers: self.clone(),
            target,
            pipelined: false,
            heartbeats: Heartbeats::new(self.shared.clone(), target),
        }
    }
}

/// A task that is aborted when its handle is dropped.
struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

type RpcResult<T> = Result<T, RPCError<TypeConfig>>;
type Appends<'s> = BoxStream<'s, RpcResult<AppendResult<TypeConfig>>>;

fn rpc_error(error: &ConnectionError) -> RPCError<TypeConfig> {
    match error {
        ConnectionError::NotSent(_) => Unreachable::new(error).into(),
        ConnectionError::Lost(_) => NetworkError::new(error).into(),
    }
}

fn invalid_response(error: &InvalidMessage) -> RPCError<TypeConfig> {
    NetworkError::new(error).into()
}

impl Peer {
    /// Sends a request on the connection for calls. `read` returns `None` for a response of the
    /// wrong kind.
    async fn call<T>(
        &self,
        body: peer_request::Body,
        read: impl FnOnce(peer_response::Body) -> Option<Result<T, InvalidMessage>>,
    ) -> RpcResult<T> {
        let response = self.connections.calls.call(body).await;
        let response = response.map_err(|error| rpc_error(&error))?;
        read(response)
            .unwrap_or(Err(InvalidMessage::Missing("response")))
            .map_err(|error| invalid_response(&error))
    }

    async fn request_vote(
        &self,
        request: VoteRequest<TypeConfig>,
        pre_vote: bool,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        let message = translate::vote_request(&request, pre_vote);
        self.call(
            peer_request::Body::Vote(message),
            |response| match response {
                peer_response::Body::Vote(response) => {
                    Some(translate::parse_vote_response(&response))
                }
                _ => None,
            },
        )
        .await
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> RpcResult<AppendResult<TypeConfig>> {
        // openraft sends only heartbeats with this call; entries use `stream_append`.
        let response = self
            .heartbeats
            .send(self.connections.clone(), &request)
            .await;
        response.ok_or_else(|| NetworkError::new(&io::Error::from(io::ErrorKind::TimedOut)).into())
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<Appends<'s>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        if !self.pipelined {
            return stream_append_sequential(self, input, option);
        }

        let connections = self.connections.clone();
        Box::pin(async move {
            let pipeline = Pipeline {
                connections,
                session: None,
                input: Some(input),
                window: Window::default(),
            };
            let responses: Appends<'s> = Box::pin(unfold(Some(pipeline), next_response));
            Ok(responses)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        let response = self.request_vote(request, false).await?;
        // A member syncs its vote before it responds, whether or not it grants the request. Its last
        // entries may not be synced, so only the term counts.
        let durable = Durable {
            term: response.vote.leader_id.term,
            position: 0,
        };
        self.peers
            .shared
            .older_copy_check
            .note(self.target, durable);
        Ok(response)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        self.request_vote(request, true).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let metrics = self.peers.shared.member_state.metrics.peer(self.target);
        let sending = snapshot_send::send(self.peers.shared.clone(), self.target, vote, snapshot);
        let sending = async move { metrics.sent_snapshots.measure(sending).await };

        // Aborts the transfer if openraft cancels this call.
        let mut sending = AbortOnDrop(self.peers.runtime.spawn(boxed(sending)));
        let mut cancel = pin!(cancel);
        let sent = tokio::select! {
            sent = &mut sending.0 => sent,
            closed = &mut cancel => return Err(closed.into()),
        };

        match sent {
            Ok(Ok(vote)) => Ok(SnapshotResponse::new(vote)),
            Ok(Err(error)) => {
                tracing::warn!(
                    peer = format!("{:016x}", self.target),
                    %error,
                    "the snapshot transfer failed"
                );
                if let SendError::Refused(_) = error
                    && let Ok(closed) = timeout(REFUSED_SNAPSHOT_PAUSE, cancel).await
                {
                    return Err(closed.into());
                }
                // `Unreachable` makes openraft wait before the next attempt.
                Err(Unreachable::new(&error).into())
            }
            Err(error) => Err(Unreachable::new(&error).into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<TypeConfig>> {
        let transfer = translate::transfer_request(&request);
        self.call(
            peer_request::Body::TransferLeader(transfer),
            |response| match response {
                peer_response::Body::TransferLeader(response) => {
                    Some(translate::parse_transfer_response(&response, &request))
                }
                _ => None,
            },
        )
        .await
    }
}

/// The appends to one follower that are in progress.
struct Pipeline<S> {
    connections: Arc<PeerConnections>,
    /// Opened for the first request. openraft delays that request after a failure; if opening
    /// failed before it, openraft would retry without a pause.
    session: Option<LogSession>,
    /// `None` once openraft has no more requests.
    input: Option<S>,
    window: Window,
}

/// Returns the next response for openraft.
async fn next_response<S>(
    pipeline: Option<Pipeline<S>>,
) -> Option<(RpcResult<AppendResult<TypeConfig>>, Option<Pipeline<S>>)>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    let mut pipeline = pipeline?;
    loop {
        if pipeline.input.is_none() && pipeline.window.is_empty() {
            return None;
        }

        let room = pipeline.window.has_room();
        let Pipeline { session, input, .. } = &mut pipeline;
        let requests = async {
            match input {
                Some(input) => input.next().await,
                None => std::future::pending().await,
            }
        };
        let event = async {
            match session {
                Some(session) => session.next_event().await,
                None => std::future::pending().await,
            }
        };

        tokio::select! {
            biased;
            event = event => {
                let result = pipeline.receive(event);
                let continues = matches!(result, Ok(Ok(_)));
                return Some((result, continues.then_some(pipeline)));
            }
            request = requests, if room => match request {
                Some(request) => {
                    if let Err(error) = pipeline.send(request) {
                        return Some((Err(rpc_error(&error)), None));
                    }
                }
                None => pipeline.input = None,
            },
        }
    }
}

impl<S> Pipeline<S> {
    fn send(&mut self, request: AppendEntriesRequest<TypeConfig>) -> Result<(), ConnectionError> {
        let entries = request.entries.iter();
        let bytes = entries
            .map(|entry| encoding::payload_bytes(&entry.payload))
            .sum();
        self.window.sent(bytes);

        let session = match self.session.take() {
            Some(session) => session,
            None => self.connections.log.open_log()?,
        };
        self.session.insert(session).append(request)
    }

    fn receive(&mut self, event: LogEvent) -> RpcResult<AppendResult<TypeConfig>> {
        let appended = match event {
            LogEvent::Response(appended) => appended,
            LogEvent::Ended(error) => return Err(rpc_error(&error)),
        };
        if !self.window.record_responses(appended.count) {
            let excess = InvalidMessage::Missing("request");
            return Err(invalid_response(&excess));
        }

        translate::parse_append_response(&appended).map_err(|error| invalid_response(&error))
    }
}
