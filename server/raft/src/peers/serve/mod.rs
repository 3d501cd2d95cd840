//! Serves the connections that other members dialled.
//!
//! Log entries go to openraft in order and are acknowledged once they are on disk; one answer covers all entries that are
//! ready. Other calls are answered one by one.

mod answers;
mod connection_limit;
mod hash;
mod listener;
mod snapshot;

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt as _, Stream, StreamExt as _};
use keystead_proto::peer::{
    self, Answer, Append, Ask, Ballot, Forward, Hello, Line, Nothing, Pong, ReadIndex, Reason,
    Refused, Roster, Transfer, Welcome, answer, ask,
};
use keystead_state::Format;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use prost::Message as _;
use tokio::io::ReadHalf;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::frame::FrameReader;
use super::handshake::{refusal, send, welcome};
use super::socket::{OpenConnection, Socket};
use super::translate::{self, AppendResult};
use super::{Peers, Shared, connect};
use crate::flusher;
use crate::install_marker::InstallMarker;
use crate::log_storage::LogReader;
use crate::metrics::InProgress;
use crate::node::published_members;
use crate::proposal_queue::{ForwardId, ProposalQueue};
use crate::proposer::{ForwardAnswer, ForwardSink};
use crate::quorum_check::LeaderVote;
use crate::raft_handle::{Raft, member_ids};
use crate::reads::Reads;
use crate::task::boxed;
use crate::type_config::TypeConfig;

/// How long a new connection may take to complete the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Calls of one connection that may be in progress at once.
const MAX_CALLS: usize = 1024;
/// Appends of one session that may wait for openraft. The sender's window limits their bytes.
const WAITING_APPENDS: usize = 64;
/// Answers of one connection that may wait for the socket.
const WAITING_ANSWERS: usize = 1024;
/// The pause after a failed accept, and between checks of the unflushed bytes.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

use answers::DEFERRED_ANSWER_DELAY;
use connection_limit::{ConnectionLimit, ConnectionPermit};
pub use listener::PeerListener;
use listener::Port;
pub(super) use snapshot::PartialSnapshot;

/// The parts of this member that answer other members.
pub(crate) struct ServerContext {
    pub(crate) raft: Raft,
    pub(crate) log: LogReader,
    pub(crate) queue: Arc<ProposalQueue>,
    pub(crate) reads: Reads,
    pub(crate) reader: keystead_state::Reader,
    pub(crate) flusher: flusher::Handle,
    pub(crate) install_marker: Arc<InstallMarker>,
    /// While more than this waits for a flush, appends wait.
    pub(crate) unflushed_limit_bytes: u64,
}

struct PeerServer {
    shared: Arc<Shared>,
    peers: Peers,
    context: ServerContext,
    /// Held while a hash is computed, so that only one runs at a time.
    hashing: tokio::sync::Mutex<()>,
    connection_limit: Arc<ConnectionLimit>,
}

/// Serves all connections. Runs until it is dropped.
pub(crate) async fn all(peers: Peers, context: ServerContext, listeners: Vec<PeerListener>) {
    let server = Arc::new(PeerServer {
        shared: peers.shared.clone(),
        peers,
        context,
        hashing: tokio::sync::Mutex::default(),
        connection_limit: Arc::default(),
    });
    let mut ports = JoinSet::new();
    for listener in listeners {
        match Port::of(listener).await {
            Ok(port) => drop(ports.spawn(boxed(accept_all(server.clone(), port)))),
            Err(error) => tracing::error!(%error, "cannot listen on a peer port"),
        }
    }
    dial_back_all(server).await;
}

async fn accept_all(server: Arc<PeerServer>, port: Port) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match port.accept().await {
            Ok(accepted) => {
                let shared = server.shared.clone();
                let opening = async move {
                    let socket = accepted.open(shared.tls.as_ref()).await?;
                    Ok(OpenConnection::over(socket))
                };
                connections.spawn(boxed(serve(server.clone(), opening)));
            }
            Err(error) => {
                tracing::warn!(%error, "could not accept a connection from a peer");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Dials the members that ask for it, and serves these connections like accepted ones. Never returns.
async fn dial_back_all(server: Arc<PeerServer>) {
    let mut connections = JoinSet::new();
    loop {
        let member = server.shared.dial_backs.next_request().await;
        while connections.try_join_next().is_some() {}
        let shared = server.shared.clone();
        let opening = async move {
            let dialled = connect::directly(&shared, member, Line::DialBack).await;
            dialled.map_err(io::Error::other)
        };
        connections.spawn(boxed(serve(server.clone(), opening)));
    }
}

/// Counts a connection at once, and returns the task that opens and serves it.
fn serve(
    server: Arc<PeerServer>,
    opening: impl Future<Output = io::Result<OpenConnection>>,
) -> impl Future<Output = ()> {
    let permit = server.connection_limit.admit();
    async move {
        let serving = async { connection(server, &permit, opening.await?).await };
        let ended = tokio::select! {
            ended = serving => ended,
            () = permit.displaced() => Err(io::Error::other("a newer connection took its place")),
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a connection from a peer ended");
        }
    }
}

type Reader = FrameReader<ReadHalf<Box<dyn Socket>>>;

async fn connection(
    server: Arc<PeerServer>,
    permit: &ConnectionPermit,
    OpenConnection {
        mut frames,
        mut writer,
    }: OpenConnection,
) -> io::Result<()> {
    let hello = timeout(HANDSHAKE_TIMEOUT, frames.next::<Hello>()).await??;
    let Some(hello) = hello else { return Ok(()) };
    let welcome = server.welcome(&hello);
    send(&mut writer, &welcome).await?;
    if hello.line() == Line::Inquiry || welcome.removed || !welcome.refusal.is_empty() {
        return Ok(());
    }
    if hello.line() == Line::DialBack {
        let connection = OpenConnection { frames, writer };
        server.shared.dial_backs.deliver(hello.from, connection);
        return Ok(());
    }
    permit.identify(hello.from, hello.line());
    frames.accept_large_frames();
    let metrics = server.shared.member_state.metrics.peer(hello.from);
    frames.count(metrics.clone());
    let _connected = InProgress::begin(&metrics.connections);
    let (answers, written) = mpsc::channel(WAITING_ANSWERS);
    let serving = async {
        match hello.line() {
            Line::Calls => calls(server, &hello, frames, answers).await,
            Line::Log => log(server, frames, answers).await,
            Line::Snapshot => snapshot::receive(&server, &metrics, frames, answers).await,
            Line::Hash => hash::answer_all(&server, frames, answers).await,
            _ => Ok(()),
        }
    };
    let writing = answers::write(written, writer, DEFERRED_ANSWER_DELAY, &metrics.sent_bytes);
    let (handled, written) = tokio::join!(serving, writing);
    let ended = handled.and(written);
    metrics.receive_failures.add(u64::from(ended.is_err()));
    ended
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

fn disconnected() -> io::Error {
    io::ErrorKind::BrokenPipe.into()
}

async fn calls(
    server: Arc<PeerServer>,
    hello: &Hello,
    mut frames: Reader,
    answers: mpsc::Sender<Answer>,
) -> io::Result<()> {
    let (from, format) = (hello.from, Format::numbered(hello.newest_format));
    let mut is_first = true;
    let room = Arc::new(Semaphore::new(MAX_CALLS));
    let mut asked = JoinSet::new();
    loop {
        let next = tokio::select! {
            next = frames.next::<Ask>() => next?,
            () = answers.closed() => return Err(disconnected()),
        };
        let Some(Ask { id, what }) = next else {
            return Ok(());
        };
        let what = what.ok_or_else(|| invalid("an empty request"))?;
        // The removed member learns the reason from the handshake when it dials again.
        let is_question = matches!(what, ask::What::Ping(_) | ask::What::Ballot(_));
        if is_question && server.context.reader.was_removed(from) {
            return Err(disconnected());
        }
        if hello.dials_back && (std::mem::take(&mut is_first) || is_question) {
            server.shared.dial_backs.heard(from, &answers);
        }
        while asked.try_join_next().is_some() {}
        let answering = server.clone();
        let mut answer = Box::pin(async move { answering.answer(from, format, what).await });
        if let Some(what) = answer.as_mut().now_or_never() {
            let what = Some(what);
            let said = answers.send(Answer { id, what }).await;
            said.map_err(|_| disconnected())?;
            continue;
        }
        // Only an answer that takes longer needs a task of its own.
        let permit = room.clone().acquire_owned().await.map_err(invalid)?;
        let answers = answers.clone();
        asked.spawn(boxed(async move {
            let what = Some(answer.await);
            // The connection may be gone.
            answers.send(Answer { id, what }).await.ok();
            drop(permit);
        }));
    }
}

/// A stream of append requests from the leader. A separate task sends the answers.
struct Session {
    id: u64,
    requests: mpsc::Sender<AppendEntriesRequest<TypeConfig>>,
}

async fn log(
    server: Arc<PeerServer>,
    mut frames: Reader,
    answers: mpsc::Sender<Answer>,
) -> io::Result<()> {
    let mut session: Option<Session> = None;
    let mut answering = JoinSet::new();
    loop {
        let next = tokio::select! {
            next = frames.next::<Ask>() => next?,
            () = answers.closed() => return Err(disconnected()),
        };
        let append = match next {
            None => return Ok(()),
            Some(Ask {
                id,
                what: Some(ask::What::Append(append)),
            }) => (id, append),
            Some(Ask {
                id,
                what: Some(ask::What::Ping(_)),
            }) => {
                let what = Some(answer::What::Ping(Pong::default()));
                answers
                    .send(Answer { id, what })
                    .await
                    .map_err(|_| disconnected())?;
                continue;
            }
            Some(_) => return Err(invalid("not a log request on the connection for the log")),
        };
        let (id, append) = append;
        // More entries would not help a store that is behind. Applying never waits for the store.
        while server.shared.member_state.unflushed_bytes() > server.context.unflushed_limit_bytes {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        let request = translate::parse_append(append).map_err(invalid)?;
        if session.as_ref().is_none_or(|session| session.id != id) {
            while answering.try_join_next().is_some() {}
            let (requests, input) = mpsc::channel(WAITING_APPENDS);
            let input = futures::stream::unfold(input, |mut input| async move {
                Some((input.recv().await?, input))
            });
            let results = server
                .context
                .raft
                .stream_append(input)
                .map(|result| result.ok());
            answering.spawn(boxed(acknowledge(
                server.clone(),
                id,
                results,
                answers.clone(),
            )));
            session = Some(Session { id, requests });
        }
        if let Some(Session { requests, .. }) = &session {
            // The send fails after the session ended with a conflict or a higher vote. The sender was told then.
            requests.send(request).await.ok();
        }
    }
}

/// Sends openraft's results back. One answer covers all results that are ready. A result that repeats the last matched log
/// id, as after a message that only carries the commit index, tells the leader nothing new, so it waits for the next answer.
async fn acknowledge(
    server: Arc<PeerServer>,
    id: u64,
    results: impl Stream<Item = Option<AppendResult>>,
    answers: mpsc::Sender<Answer>,
) {
    // `fuse`, because the stream may be polled again after its end.
    let mut results = pin!(results.fuse());
    let mut count = 0;
    let mut last_matched = None;
    // `None` means that the core has stopped, and so does the process.
    while let Some(Some(mut result)) = results.next().await {
        count += 1;
        if result.is_ok() {
            server.shared.member_state.heard_leader();
        }
        let until = Instant::now() + DEFERRED_ANSWER_DELAY;
        while let Ok(matched) = &result {
            let more = results.next();
            let next = match last_matched.as_ref() == Some(matched) {
                true => timeout_at(until, more).await.ok(),
                false => more.now_or_never(),
            };
            let Some(Some(Some(next))) = next else { break };
            count += 1;
            result = next;
        }
        last_matched = result.as_ref().ok().cloned();
        let what = Some(answer::What::Appended(translate::appended(count, &result)));
        if answers.send(Answer { id, what }).await.is_err() {
            return;
        }
    }
}

impl PeerServer {
    /// Decides whether to accept a connection.
    fn welcome(&self, hello: &Hello) -> Welcome {
        let agreement = &self.shared.agreement;
        let answer = match refusal(hello, self.shared.me) {
            Some(refusal) => welcome(Some(refusal)),
            None if hello.line() == Line::Inquiry => self.roster(),
            None => {
                let met = agreement.meet(hello.from, Format::numbered(hello.newest_format));
                Welcome {
                    removed: self.context.reader.was_removed(hello.from),
                    cluster_format: agreement.in_use().number(),
                    ..welcome(met.err())
                }
            }
        };
        if !answer.refusal.is_empty() {
            let peer = format!("{:016x}", hello.from);
            tracing::warn!(
                peer,
                refusal = answer.refusal,
                "refused a connection from a peer"
            );
        }
        answer
    }

    /// The member list for a caller outside the cluster. It comes from the log, not from the applied state: the entry that
    /// adds a member may be committed only when that member runs, and it asks for the list before it starts.
    fn roster(&self) -> Welcome {
        let metrics = self.context.raft.metrics();
        let membership = metrics.borrow_watched().membership_config.clone();
        let members = published_members(membership.membership(), &self.context.reader);
        Welcome {
            roster: Some(Roster {
                cluster_id: self.shared.me.cluster_id,
                format: self.shared.agreement.in_use().number(),
                members: members
                    .iter()
                    .map(|member| member.encode_to_vec().into())
                    .collect(),
            }),
            ..welcome(None)
        }
    }

    /// Answers a call of the member `from`, whose newest format is `format`.
    async fn answer(&self, from: u64, format: Format, what: ask::What) -> answer::What {
        let answered = match what {
            ask::What::Append(append) => self.append(append).await,
            ask::What::Ballot(ballot) => self.vote(&ballot).await,
            ask::What::Transfer(transfer) => self.transfer(&transfer).await,
            ask::What::Ping(_) => Ok(answer::What::Ping(Pong {
                connected: self.peers.connected(),
            })),
            ask::What::ReadIndex(asked) => self.read_index(from, asked).await,
            ask::What::Backing(vote) => self.confirm_vote(vote),
            ask::What::Forward(forward) => self.forward(forward, format).await,
            ask::What::Request(request) => self.request(request).await,
            ask::What::SnapshotBegin(_)
            | ask::What::SnapshotRows(_)
            | ask::What::SnapshotEnd(_)
            | ask::What::HashAt(_) => Err(unknown("not served on this connection")),
        };
        answered.unwrap_or_else(|(reason, text)| {
            answer::What::Refused(Refused {
                reason: reason.into(),
                text,
            })
        })
    }

    /// Handles a heartbeat, or an append on the connection for calls. A heartbeat only asks whether this member accepts the
    /// leader, so its answer does not wait until earlier entries are on disk.
    async fn append(&self, append: Append) -> Result<answer::What, (Reason, String)> {
        let request = translate::parse_append(append).map_err(unknown)?;
        let (vote, prev) = (request.vote, request.prev_log_id);
        let is_heartbeat = request.entries.is_empty();
        let mut appended = pin!(self.context.raft.append_entries(request));
        let early = match futures::poll!(&mut appended) {
            std::task::Poll::Ready(done) => Some(done),
            std::task::Poll::Pending if is_heartbeat => {
                // Reads the vote after the heartbeat was processed: both pass through openraft's one queue.
                let accepted = self
                    .context
                    .raft
                    .with_raft_state(move |state| *state.vote_ref() == vote);
                let accepted = accepted.await.map_err(stopping)?;
                match appended.as_mut().now_or_never() {
                    None if accepted => Some(Ok(AppendEntriesResponse::Success)),
                    done => done,
                }
            }
            std::task::Poll::Pending => None,
        };
        let done = match early {
            Some(done) => done,
            None => appended.await,
        };
        let result = done.map_err(stopping)?.into_stream_result(prev, prev);
        if result.is_ok() {
            self.shared.member_state.heard_leader();
        }
        Ok(answer::What::Appended(translate::appended(1, &result)))
    }

    async fn vote(&self, ballot: &Ballot) -> Result<answer::What, (Reason, String)> {
        let request = translate::parse_ballot(ballot).map_err(unknown)?;
        let response = match ballot.pre {
            true => self.context.raft.pre_vote(request).await,
            false => self.context.raft.vote(request).await,
        };
        let response = response.map_err(stopping)?;
        Ok(answer::What::Polled(translate::polled(&response)))
    }

    async fn transfer(&self, transfer: &Transfer) -> Result<answer::What, (Reason, String)> {
        let request = translate::parse_transfer(transfer).map_err(unknown)?;
        let response = self.context.raft.handle_transfer_leader(request).await;
        let response = response.map_err(stopping)?;
        Ok(answer::What::Transferred(translate::transferred(&response)))
    }

    /// The caller's vote confirms this member's leadership, if both have the same vote.
    async fn read_index(
        &self,
        from: u64,
        asked: ReadIndex,
    ) -> Result<answer::What, (Reason, String)> {
        if asked.vote.is_some() {
            let vote = translate::parse_vote(asked.vote).map_err(unknown)?;
            let confirming = [self.shared.me.member_id, from];
            let leader_vote = self.context.raft.with_raft_state(move |state| {
                LeaderVote::of(state)
                    .filter(|led| led.vote == vote && led.is_confirmed_by(&confirming))
            });
            if let Some(led) = leader_vote.await.map_err(stopping)? {
                return Ok(answer::What::ReadIndex(led.position));
            }
        }
        match self.context.reads.index().await {
            Ok(Some(position)) => Ok(answer::What::ReadIndex(position)),
            Ok(None) => Err((
                Reason::NotLeader,
                "no quorum confirms that this member leads".into(),
            )),
            Err(refusal) => Err((Reason::TooMany, refusal.to_string())),
        }
    }

    /// Compares with the vote on disk, because this member gives its vote to a candidate only once it is there.
    fn confirm_vote(&self, vote: peer::Vote) -> Result<answer::What, (Reason, String)> {
        let vote = translate::parse_vote(Some(vote)).map_err(unknown)?;
        match self.context.log.saved_vote() == Some(vote) || failpoint!(ConfirmAnyLeader) {
            true => Ok(answer::What::Backed(Nothing {})),
            false => Err((
                Reason::NotLeader,
                "this member's vote is for another".into(),
            )),
        }
    }

    /// Leadership is checked before and after: the answer may take long, and a leader that was paused may not know yet that
    /// another one was elected.
    async fn request(&self, request: Bytes) -> Result<answer::What, (Reason, String)> {
        let not_led = || (Reason::NotLeader, String::new());
        if !leads(&self.context.raft, &self.shared) {
            return Err(not_led());
        }
        let answer = self.shared.observer.answer_request(request).await;
        match answer {
            Some(answer) if leads(&self.context.raft, &self.shared) => {
                Ok(answer::What::Response(answer))
            }
            _ => Err(not_led()),
        }
    }

    async fn forward(
        &self,
        forward: Forward,
        format: Format,
    ) -> Result<answer::What, (Reason, String)> {
        let Forward {
            term,
            origin: sender,
            number,
            records,
        } = forward;
        let members = || member_ids(&self.context.raft);
        let admit = |record| {
            self.shared
                .agreement
                .admit_forwarded(record, format, members)
        };
        let records: Result<_, _> = records.into_iter().map(admit).collect();
        let records = records.map_err(|refusal| (Reason::NotUnderstood, refusal.to_string()))?;
        let (sink, answered) = ForwardSink::new();
        let forwarded = (term, ForwardId { sender, number });
        self.context.queue.push_forwarded(sink, records, forwarded);
        match answered.await {
            Ok(ForwardAnswer::NotLeader) => Err((Reason::NotLeader, String::new())),
            // If the sink was dropped without an answer, the entry may be in the log or not.
            Ok(ForwardAnswer::Accepted) | Err(_) => Ok(answer::What::Taken(Nothing {})),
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
