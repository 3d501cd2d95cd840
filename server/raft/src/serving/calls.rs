//! Handles calls from another member: votes, heartbeats, reads, forwarded writes and requests to
//! the leader.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::FutureExt as _;
use keystead_proto::peer::{
    self, AppendEntriesRequest, Empty, Hello, LeaderRequest, PeerRequest, PeerResponse, ReadIndex,
    Reason, Refused, TransferLeaderRequest, VoteRequest, leader_request, peer_request,
    peer_response,
};
use keystead_state::Format;
use keystead_storage::position_after;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendError;
use prost::Message as _;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::forwards::{self, Responder};
use super::{PeerServer, Reader, disconnected, invalid};
use crate::peers::progress::ProgressReports;
use crate::peers::{Shared, translate};
use crate::raft_handle::Raft;
use crate::reading::quorum_check::LeaderVote;
use crate::task::boxed;

/// Calls of one connection that may be in progress at once.
const MAX_CALLS: usize = 1024;

pub(super) async fn respond_to_all(
    server: Arc<PeerServer>,
    hello: &Hello,
    mut frames: Reader,
    responses: mpsc::Sender<PeerResponse>,
) -> io::Result<()> {
    frames.report_to(ProgressReports::new(
        &responses,
        server.shared.timing.election,
    ));
    let (from, format) = (hello.from, Format::numbered(hello.newest_format));
    let mut is_first = true;
    let room = Arc::new(Semaphore::new(MAX_CALLS));
    let mut tasks = JoinSet::new();
    loop {
        let next = tokio::select! {
            next = frames.next::<PeerRequest>() => next?,
            () = responses.closed() => return Err(disconnected()),
        };
        let Some(PeerRequest { id, body }) = next else {
            return Ok(());
        };
        let body = body.ok_or_else(|| invalid("an empty request"))?;
        // The removed member learns the reason from the handshake when it dials again. A removed
        // leader first needs this connection to transfer its leadership.
        let is_ping_or_vote = matches!(
            body,
            peer_request::Body::Ping(_) | peer_request::Body::Vote(_)
        );
        if is_ping_or_vote && server.context.reader.was_removed(from) && !server.follows(from) {
            return Err(disconnected());
        }
        if hello.dials_back && (is_first || is_ping_or_vote) {
            server.shared.dial_backs.heard(from, &responses);
        }
        if std::mem::take(&mut is_first) {
            server.shared.inbound.arrived(from);
            tasks.spawn(boxed(resume_replication(server.context.raft.clone(), from)));
        }
        if let peer_request::Body::Forward(forward) = body {
            let slot = responses.clone().reserve_owned().await;
            let responder = Responder::new(id, slot.map_err(|_| disconnected())?);
            forwards::accept(&server, forward, format, responder);
            continue;
        }
        while tasks.try_join_next().is_some() {}
        let responding = server.clone();
        let mut response = Box::pin(async move { responding.respond(from, body).await });
        if let Some(body) = response.as_mut().now_or_never() {
            let body = Some(body);
            let sent = responses.send(PeerResponse { id, body }).await;
            sent.map_err(|_| disconnected())?;
            continue;
        }
        // Only a response that takes longer needs a task of its own.
        let permit = room.clone().acquire_owned().await.map_err(invalid)?;
        let responses = responses.clone();
        tasks.spawn(boxed(async move {
            let body = Some(response.await);
            // The connection may be gone.
            responses.send(PeerResponse { id, body }).await.ok();
            drop(permit);
        }));
    }
}

/// Lets a leader reach a member that has just returned, without the pauses that follow earlier
/// failures.
async fn resume_replication(raft: Raft, member: u64) {
    if raft.server_metrics().borrow_watched().state.is_leader() {
        // Both fail only if the core has stopped.
        raft.trigger().heartbeat().await.ok();
        raft.trigger().reset_backoff([member]).await.ok();
    }
}

impl PeerServer {
    fn follows(&self, member: u64) -> bool {
        let leader = self
            .context
            .raft
            .server_metrics()
            .borrow_watched()
            .current_leader;
        leader == Some(member)
            && self
                .shared
                .member_state
                .has_leader(self.shared.timing.election)
    }

    /// Responds to a call of the member `from`, other than a forwarded batch.
    async fn respond(&self, from: u64, body: peer_request::Body) -> peer_response::Body {
        let responded = match body {
            peer_request::Body::AppendEntries(append) => self.append(append).await,
            peer_request::Body::Vote(message) => self.vote(&message).await,
            peer_request::Body::TransferLeader(transfer) => self.transfer(&transfer).await,
            peer_request::Body::Ping(ping) => {
                Ok(peer_response::Body::Pong(self.pong(from, &ping).await))
            }
            peer_request::Body::ReadIndex(request) => self.read_index(from, request).await,
            peer_request::Body::ConfirmVote(vote) => self.confirm_vote(vote),
            peer_request::Body::LeaderRequest(request) => self.request(request).await,
            peer_request::Body::Forward(_)
            | peer_request::Body::SnapshotBegin(_)
            | peer_request::Body::SnapshotRows(_)
            | peer_request::Body::SnapshotEnd(_)
            | peer_request::Body::HashAt(_) => Err(unknown("not served on this connection")),
        };
        responded.unwrap_or_else(|(reason, text)| {
            peer_response::Body::Refused(Refused {
                reason: reason.into(),
                text,
            })
        })
    }

    /// Handles a heartbeat, or an append on the connection for calls. A heartbeat only asks whether
    /// this member accepts the leader, so its response does not wait until earlier entries are on
    /// disk.
    async fn append(
        &self,
        append: AppendEntriesRequest,
    ) -> Result<peer_response::Body, (Reason, String)> {
        let request = translate::parse_append_request(append).map_err(unknown)?;
        self.shared.histories.check_leader(&request);
        let (vote, prev) = (request.vote, request.prev_log_id);
        let is_heartbeat = request.entries.is_empty();
        // Noted before openraft sees it, because openraft may be waiting for the disk.
        let committed = request
            .leader_commit
            .map_or(0, |it| position_after(it.index));
        let state = &self.shared.member_state;
        state
            .leader_committed
            .fetch_max(committed, Ordering::Relaxed);
        if vote.leader_id.term >= state.vote_term() {
            *state.last_heartbeat.lock() = Some((vote.leader_id.voted_for, Instant::now()));
        }
        // Waiting heartbeats would use up the connection's calls, and later ones would go unread.
        if is_heartbeat && state.is_stuck_in_vote() {
            return Err(unknown("the member waits for its disk"));
        }

        let mut appended = pin!(self.context.raft.append_entries(request));
        let early = match futures::poll!(&mut appended) {
            std::task::Poll::Ready(done) => Some(done),
            std::task::Poll::Pending if is_heartbeat => {
                // Reads the vote after the heartbeat was processed: both pass through openraft's
                // one queue.
                let accepted = self
                    .context
                    .raft
                    .with_raft_state(move |state| *state.vote_ref() == vote);
                let accepted = accepted.await.map_err(stopping)?;
                match appended.as_mut().now_or_never() {
                    None if accepted => Some(Ok(Ok(prev))),
                    done => done,
                }
            }
            std::task::Poll::Pending => None,
        };
        let done = match early {
            Some(done) => done,
            None => appended.await,
        };
        let result = done.map_err(stopping)?;
        match result {
            Ok(_) => self.shared.member_state.heard_leader(),
            Err(AppendError::Conflict { log_id: entry, .. }) if is_heartbeat => {
                let leader = vote.leader_id.voted_for;
                self.shared
                    .older_copy_check
                    .lacks_acknowledged(leader, entry);
            }
            Err(_) => {}
        }
        Ok(peer_response::Body::AppendEntries(
            translate::append_response(1, &result),
        ))
    }

    async fn vote(&self, message: &VoteRequest) -> Result<peer_response::Body, (Reason, String)> {
        let own_vote = self.context.raft.with_raft_state(|state| *state.vote_ref());
        let own_vote = own_vote.await.map_err(stopping)?;
        let request = translate::parse_vote_request(message, own_vote).map_err(unknown)?;
        let response = match message.pre_vote {
            true => self.context.raft.pre_vote(request).await,
            false => self.context.raft.vote(request).await,
        };
        let response = response.map_err(stopping)?;
        Ok(peer_response::Body::Vote(translate::vote_response(
            &response,
        )))
    }

    async fn transfer(
        &self,
        transfer: &TransferLeaderRequest,
    ) -> Result<peer_response::Body, (Reason, String)> {
        let request = translate::parse_transfer_request(transfer).map_err(unknown)?;
        let response = self.context.raft.handle_transfer_leader(request).await;
        let response = response.map_err(stopping)?;
        Ok(peer_response::Body::TransferLeader(
            translate::transfer_response(&response),
        ))
    }

    /// The caller's vote confirms this member's leadership, if both have the same vote.
    async fn read_index(
        &self,
        from: u64,
        request: ReadIndex,
    ) -> Result<peer_response::Body, (Reason, String)> {
        if request.vote.is_some() {
            let vote = translate::parse_vote(request.vote).map_err(unknown)?;
            let confirming = [self.shared.me.member_id, from];
            let leader_vote = self.context.raft.with_raft_state(move |state| {
                LeaderVote::of(state)
                    .filter(|led| led.vote == vote && led.is_confirmed_by(&confirming))
            });
            if let Some(led) = leader_vote.await.map_err(stopping)? {
                return Ok(peer_response::Body::ReadIndex(led.position));
            }
        }
        match self.context.reads.index().await {
            Ok(Some(position)) => Ok(peer_response::Body::ReadIndex(position)),
            Ok(None) => Err((
                Reason::NotLeader,
                "no quorum confirms that this member is the leader".into(),
            )),
            Err(refusal) => Err((Reason::TooMany, refusal.to_string())),
        }
    }

    /// Compares with the vote on disk, because this member gives its vote to a candidate only once
    /// it is there.
    fn confirm_vote(&self, vote: peer::Vote) -> Result<peer_response::Body, (Reason, String)> {
        let vote = translate::parse_vote(Some(vote)).map_err(unknown)?;
        match self.context.log.saved_vote() == Some(vote) {
            true => Ok(peer_response::Body::VoteConfirmed(Empty {})),
            false => Err((
                Reason::NotLeader,
                "this member has voted for another member".into(),
            )),
        }
    }

    /// Leadership is checked before and after: the response may take long, and a leader that was
    /// paused may not know yet that another one was elected. A membership change needs no recent
    /// contact with a quorum, because it goes through the log. Its result holds even if the change
    /// has cost this member its leadership.
    async fn request(&self, request: Bytes) -> Result<peer_response::Body, (Reason, String)> {
        let not_led = || (Reason::NotLeader, String::new());
        let body = LeaderRequest::decode(request.clone()).map(|it| it.body);
        let is_change = matches!(body, Ok(Some(leader_request::Body::Change(_))));
        let may_serve = match is_change {
            true => self.context.raft.is_leader(),
            false => leads(&self.context.raft, &self.shared),
        };
        if !may_serve {
            return Err(not_led());
        }
        let response = self.shared.observer.respond_to_request(request).await;
        let confirmed = self
            .context
            .reads
            .confirm_leadership(&self.context.raft, &self.shared);
        match response {
            Some(response) if is_change || confirmed.await => {
                Ok(peer_response::Body::LeaderResponse(response))
            }
            _ => Err(not_led()),
        }
    }
}

fn leads(raft: &Raft, shared: &Shared) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    shared.member_state.leads(&metrics, shared.timing.election)
}

fn unknown(error: impl std::fmt::Display) -> (Reason, String) {
    (Reason::UnknownRequest, error.to_string())
}

fn stopping(error: impl std::fmt::Display) -> (Reason, String) {
    (Reason::Stopping, error.to_string())
}
