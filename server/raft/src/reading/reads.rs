//! Linearizable reads in a cluster with more than one voter. Reads are served in rounds: one round
//! serves all reads that arrived before it began, and later reads wait for the next round.
//!
//! In a round, the leader asks all voters whether their vote is still for it, and waits for the
//! fastest quorum. A follower asks the leader for the position that it must have applied, and this
//! request also confirms the follower's vote. So with three members, no other member is asked.
//! Without a leader, all reads wait.
//!
//! A round has no time limit. It fails when the leader changes, or with a follower's connection to
//! the leader.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use keystead_proto::peer::{ReadIndex, peer_request, peer_response};
use keystead_state::Refusal;
use keystead_storage::Position;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use crate::leading::leadership::{Leader, Leadership};
use crate::log_storage::LogReader;
use crate::member_state::MemberState;
use crate::peers::{Peers, Shared, translate};
use crate::raft_handle::Raft;
use crate::reading::quorum_check::LeaderVote;

/// Reads that may wait for the next round. The channel holds as many again. Further reads are
/// refused.
const WAITING_READS: usize = 16 << 10;
/// A warning is logged if a read waits longer for its round, as in etcd.
const SLOW_READ: Duration = Duration::from_millis(500);
/// The pause after a failed round, and before a voter is asked again.
const RETRY: Duration = Duration::from_millis(20);

/// A request for a round.
enum ReadRequest {
    /// Wait until this member's applied state is current.
    Barrier(oneshot::Sender<Result<(), Refusal>>),
    /// Another member asks for the position that it must have applied. Only the leader can respond.
    Index(oneshot::Sender<Option<Position>>),
}

/// The handle with which reads ask for a round.
#[derive(Clone)]
pub(crate) struct Reads(mpsc::Sender<ReadRequest>);

/// The task that runs the rounds on the core thread.
pub(crate) struct ReadRounds(mpsc::Receiver<ReadRequest>);

pub(crate) fn channel() -> (Reads, ReadRounds) {
    let (sender, receiver) = mpsc::channel(WAITING_READS);
    (Reads(sender), ReadRounds(receiver))
}

impl Reads {
    /// Returns once everything that any member acknowledged before the call is applied here.
    pub(crate) async fn barrier(&self) -> Result<(), Refusal> {
        let (response, responded) = oneshot::channel();
        self.enqueue(ReadRequest::Barrier(response))?;
        responded.await.unwrap_or(Err(Refusal::Stopped))
    }

    /// Returns the position that a member must have applied before it responds to a read that
    /// starts now; `None` if this member does not lead.
    pub(crate) async fn index(&self) -> Result<Option<Position>, Refusal> {
        let (response, responded) = oneshot::channel();
        self.enqueue(ReadRequest::Index(response))?;
        Ok(responded.await.unwrap_or(None))
    }

    /// Whether no other leader can have been elected more than an election timeout before the call.
    /// Heartbeats prove that without a round, unless their round trip takes as long.
    pub(crate) async fn confirm_leadership(&self, raft: &Raft, shared: &Shared) -> bool {
        let (member_state, election) = (&shared.member_state, shared.timing.election);
        let is_confirmed = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            if !member_state.leads(&metrics, election) {
                return false;
            }
            member_state.is_confirmed(&metrics, election)
        };
        is_confirmed || matches!(self.index().await, Ok(Some(_)))
    }

    fn enqueue(&self, request: ReadRequest) -> Result<(), Refusal> {
        self.0.try_send(request).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => Refusal::TooManyRequests,
            mpsc::error::TrySendError::Closed(_) => Refusal::Stopped,
        })
    }
}

/// What the rounds need from other parts of the member.
pub(crate) struct ReadContext {
    pub(crate) raft: Raft,
    pub(crate) log: LogReader,
    pub(crate) peers: Peers,
    pub(crate) leading: watch::Receiver<Leadership>,
    pub(crate) member_state: Arc<MemberState>,
    /// Reads that wait longer are refused.
    pub(crate) deadline: Duration,
    /// How often to look for such reads.
    pub(crate) check_interval: Duration,
}

/// A running round. Its result is a position, or `None` if it failed.
type Round = Pin<Box<dyn Future<Output = Option<Position>> + Send>>;

/// Waiting requests, each with the time of its arrival.
type Waiting = Vec<(Instant, ReadRequest)>;

impl ReadRounds {
    /// Runs until the last [`Reads`] handle is dropped.
    pub(crate) async fn run(mut self, context: ReadContext) {
        let mut next: Waiting = Vec::new();
        let mut in_round: Waiting = Vec::new();
        let mut round: Option<Round> = None;
        // Reads whose round succeeded, by the position that must be applied before they get a
        // response.
        let mut ready: BTreeMap<Position, Waiting> = BTreeMap::new();
        let mut retry_at = None;
        let mut overdue = context
            .member_state
            .cadence
            .interval(context.check_interval);

        loop {
            if round.is_none() && retry_at.is_none() && !next.is_empty() {
                // Reads that are still in the channel would need a round of their own.
                while next.len() < WAITING_READS
                    && let Ok(request) = self.0.try_recv()
                {
                    next.push((Instant::now(), request));
                }

                debug_assert!(in_round.is_empty(), "reads have outlived their round");
                // Later reads must not join this round: its position may miss a write that was
                // acknowledged before they began.
                in_round = std::mem::take(&mut next);
                if !matches!(context.leading.borrow().leader, Leader::Me { .. }) {
                    in_round = respond_to_members(in_round, None);
                }
                round = Some(context.round());
            }

            tokio::select! {
                request = self.0.recv(), if next.len() < WAITING_READS => match request {
                    Some(request) if round.is_some() && failpoint!(ReuseReadIndex) => {
                        in_round.push((Instant::now(), request));
                    }
                    Some(request) => next.push((Instant::now(), request)),
                    None => return,
                },
                position = async {
                    match &mut round {
                        Some(round) => round.await,
                        None => std::future::pending().await,
                    }
                } => {
                    round = None;
                    let over = std::mem::take(&mut in_round);
                    match position {
                        Some(position) => {
                            let left = respond_to_members(over, Some(position));
                            ready.entry(position).or_default().extend(left);
                        }
                        None => {
                            context.member_state.metrics.failed_read_indexes.add(1);
                            let mut left = respond_to_members(over, None);
                            left.append(&mut next);
                            next = left;
                            // While every round fails, these reads are only in `next`, so their
                            // deadline must be checked here.
                            refuse_overdue(&mut next, Instant::now(), context.deadline);
                            retry_at = Some(Instant::now() + RETRY);
                        }
                    }
                }
                () = context.member_state.applied_more.notified(), if !ready.is_empty() => {}
                () = async {
                    match retry_at {
                        Some(until) => tokio::time::sleep_until(until).await,
                        None => std::future::pending().await,
                    }
                } => retry_at = None,
                now = overdue.tick() => {
                    let slow = |(since, _): &&(Instant, ReadRequest)| now.saturating_duration_since(*since) > SLOW_READ;
                    let waiting = next.iter().chain(&in_round).filter(slow).count() as u64;
                    if waiting > 0 {
                        context.member_state.metrics.slow_read_indexes.add(waiting);
                        tracing::warn!(
                            waiting,
                            "retry-timeout" = ?SLOW_READ,
                            "waiting for ReadIndex response took too long, retrying"
                        );
                    }

                    for waiting in ready.values_mut().chain([&mut next, &mut in_round]) {
                        refuse_overdue(waiting, now, context.deadline);
                    }
                }
            }

            let applied = context.member_state.applied();
            while let Some(entry) = ready.first_entry()
                && *entry.key() <= applied
            {
                for (_, request) in entry.remove() {
                    request.permit();
                }
            }
        }
    }
}

/// Responds to the requests of other members and returns the rest.
fn respond_to_members(waiting: Waiting, position: Option<Position>) -> Waiting {
    let mut left = Vec::with_capacity(waiting.len());
    for (since, request) in waiting {
        match request {
            // The caller may have stopped waiting. The same holds for the responses below.
            ReadRequest::Index(response) => drop(response.send(position)),
            ReadRequest::Barrier(_) => left.push((since, request)),
        }
    }
    left
}

fn refuse_overdue(waiting: &mut Waiting, now: Instant, deadline: Duration) {
    let late = waiting.extract_if(.., |(since, request)| {
        request.is_given_up() || now.saturating_duration_since(*since) > deadline
    });
    for (_, request) in late {
        if let ReadRequest::Barrier(response) = request {
            response.send(Err(Refusal::Timeout)).ok();
        }
    }
}

impl ReadRequest {
    fn permit(self) {
        if let Self::Barrier(response) = self {
            response.send(Ok(())).ok();
        }
    }

    fn is_given_up(&self) -> bool {
        match self {
            Self::Barrier(response) => response.is_closed(),
            Self::Index(response) => response.is_closed(),
        }
    }
}

impl ReadContext {
    /// Starts a round with the current leader. It fails when the leader changes, because the old
    /// one may never respond.
    fn round(&self) -> Round {
        let mut leading = self.leading.clone();
        let leader = leading.borrow().leader;
        let round = self.round_with(leader);
        Box::pin(async move {
            tokio::select! {
                biased;
                position = round => position,
                _ = leading.wait_for(|now| now.leader != leader) => None,
            }
        })
    }

    fn round_with(&self, leader: Leader) -> Round {
        let peers = self.peers.clone();
        match leader {
            Leader::Me { .. } => Box::pin(confirm(self.raft.clone(), peers, self.leading.clone())),
            Leader::Other { id, .. } => {
                // Reports the saved vote. No candidate can have a newer one, because a member saves
                // its vote before it grants it.
                let vote = self.log.saved_vote().as_ref().map(translate::vote);
                Box::pin(async move {
                    let connections = peers.connections(id);
                    let call = connections
                        .calls
                        .call(peer_request::Body::ReadIndex(ReadIndex { vote }));
                    match call.await {
                        Ok(peer_response::Body::ReadIndex(position)) => Some(position),
                        _ => None,
                    }
                })
            }
            Leader::Unknown => Box::pin(std::future::ready(None)),
        }
    }
}

/// Waits until a quorum confirms this leader's vote, and returns the commit position. Returns
/// `None` if this member does not lead, or the voters have changed.
async fn confirm(
    raft: Raft,
    peers: Peers,
    mut leading: watch::Receiver<Leadership>,
) -> Option<Position> {
    let leader_vote = match raft.with_raft_state(LeaderVote::of).await.ok()? {
        Some(leader_vote) => leader_vote,
        None => {
            leading.wait_for(|now| now.term().is_some()).await.ok()?;
            raft.with_raft_state(LeaderVote::of).await.ok()??
        }
    };

    let me = peers.shared.me.member_id;
    let voters = leader_vote.others(me).into_iter();
    let mut confirmations: FuturesUnordered<_> = voters
        .map(|voter| confirmation_of(voter, &leader_vote, &raft, &peers))
        .collect();

    let mut confirming = vec![me];
    while !leader_vote.is_confirmed_by(&confirming) {
        confirming.push(confirmations.next().await??);
    }
    Some(leader_vote.position)
}

/// Asks `voter` until it confirms the vote, and returns its id. It may have yet to save the vote,
/// or to reconnect.
async fn confirmation_of(
    voter: u64,
    leader_vote: &LeaderVote,
    raft: &Raft,
    peers: &Peers,
) -> Option<u64> {
    let connections = peers.connections(voter);
    loop {
        let request = peer_request::Body::ConfirmVote(translate::vote(&leader_vote.vote));
        if let Ok(peer_response::Body::VoteConfirmed(_)) =
            connections.calls.call_in_turn(request).await
        {
            return Some(voter);
        }

        tokio::time::sleep(RETRY).await;
        let current = raft.with_raft_state(LeaderVote::of).await.ok()??;
        if current.voters != leader_vote.voters {
            return None;
        }
    }
}
