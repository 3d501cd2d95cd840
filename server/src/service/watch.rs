//! The Watch service: passes a client's requests to its hub stream and the stream's messages to the
//! client. The hub decides what to send and when.

use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::watch_create_request::FilterType;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use keystead_proto::internal::Role;
use keystead_state::{Auth, Caller, Refusal};
use prost::Message;
use tokio::time::{Instant, Interval, MissedTickBehavior, sleep_until};

use super::decode_in_stream;
use crate::error::{Code, GrpcStatus};
use crate::gate::refusals::WATCH_PAUSE;
use crate::member::auth::access::{Access, Permit};
use crate::member::cluster_role::RoleMonitor;
use crate::member::header::Headers;
use crate::member::local_member::LocalMember;
use crate::member::serving::Needs;
use crate::net::Call;
use crate::net::grpc::{Incoming, Metadata, Outgoing};
use crate::threads::task::spawn_local;
use crate::watch::{self, Create, Hub, Messages, StoredHistory, Stream};

/// After sending this much at once, a stream lets other tasks run.
const YIELD_BYTES: usize = 64 << 10;

/// The Watch service of one shard.
#[derive(Clone)]
pub(super) struct Watch {
    member: Arc<LocalMember>,
    hub: Rc<Hub<StoredHistory>>,
}

impl Watch {
    pub(super) fn new(member: Arc<LocalMember>, hub: Rc<Hub<StoredHistory>>) -> Self {
        Self { member, hub }
    }

    pub(super) fn watch(&self, call: Call) {
        // If the client is already gone, there is nothing to respond.
        if let Ok((metadata, incoming, outgoing)) = call.stream() {
            spawn_local(self.clone().serve(metadata, incoming, outgoing));
        }
    }

    async fn serve(self, metadata: Metadata, incoming: Incoming, mut outgoing: Outgoing) {
        outgoing.holds_memory_of(&self.member.budget.events);
        let role = RoleMonitor::new(&self.member, Needs::Data);
        let (access, stream) = (Access::new(&self.member, &metadata), self.hub.open());
        let mut session = Session {
            role: role.clone(),
            access: access.clone(),
            member: self.member.clone(),
            metadata: metadata.clone(),
            stream: &stream,
            incoming,
            outgoing,
            held: None,
            half_closed: false,
            writable: true,
            progress: progress_ticks(self.member.config.watch_progress_interval),
        };
        let status = tokio::select! {
            biased;
            status = self.member.events_end(&metadata) => status,
            status = session.run() => status,
            lost = access.ended(may_read(&stream)) => lost.end_of_watch(),
            refusal = role.ended() => GrpcStatus::reopen(refusal),
        };
        if status.code == Code::Unavailable {
            session.report_progress();
        }
        session.outgoing.finish(status);
    }
}

/// A stream needs the permission for each of its watchers.
fn may_read(stream: &Stream<StoredHistory>) -> impl Permit {
    move |auth: &Auth, caller: Caller<'_>| {
        stream.check_ranges(|range| {
            let (key, range_end) = range.bounds();
            auth.permit_read(caller, key, range_end)
        })
    }
}

/// One call of Watch.
struct Session<'a> {
    member: Arc<LocalMember>,
    /// Contains the token, which is checked for each new watcher.
    metadata: Metadata,
    role: RoleMonitor,
    access: Access,
    stream: &'a Stream<StoredHistory>,
    incoming: Incoming,
    outgoing: Outgoing,
    /// A request that waits until the member can trust its users. No later one is read meanwhile.
    held: Option<Bytes>,
    /// The client has sent its last request. Its watchers continue.
    half_closed: bool,
    /// The client has flow-control capacity for more messages.
    writable: bool,
    progress: Interval,
}

/// The next thing for a session to do.
enum Step {
    Request(Bytes),
    HalfClosed,
    Send(Messages),
    Tick,
    End(GrpcStatus),
}

impl Session<'_> {
    async fn run(&mut self) -> GrpcStatus {
        let opened = Instant::now();
        loop {
            self.outgoing.meter().set_watches(self.stream.watchers());
            match self.next_step().await {
                Step::Request(message) if self.member.consensus.stale().is_some() => {
                    self.held = Some(message)
                }
                Step::Request(message) => {
                    if let Err(status) = self.take_request(&message).await {
                        return status;
                    }
                }
                Step::HalfClosed => self.half_closed = true,
                Step::Send(messages) => {
                    // The messages may come from a history that is being loaded, or under other
                    // permissions.
                    if let Err(refusal) = self.role.check() {
                        return GrpcStatus::reopen(refusal);
                    }
                    // A cancelled watcher is final, whereas a client resumes a stream elsewhere.
                    if self.stream.has_failed_read() && self.member.consensus.members().len() > 1 {
                        sleep_until(opened + WATCH_PAUSE).await;
                        let text = "etcdserver: this member cannot read its history";
                        return GrpcStatus::new(Code::Unavailable, text.to_owned());
                    }

                    let large = messages.size_bytes() >= YIELD_BYTES;
                    self.send(messages);
                    if large {
                        tokio::task::yield_now().await;
                    }
                }
                Step::Tick => self.stream.tick(),
                Step::End(status) => return status,
            }
        }
    }

    fn send(&mut self, messages: Messages) {
        for (own, shared) in messages.into_chunks(&self.member.budget.events) {
            self.outgoing.try_send_split(own, shared);
        }
        self.writable = false;
    }

    /// Lets the client resume its quiet watchers at a revision that is not compacted.
    fn report_progress(&mut self) {
        let has_same_history = self.role.check().is_ok() || self.member.role() == Role::Demoted;
        // Queued events may be from after a revocation, and progress must not skip them.
        let may_send =
            !self.stream.has_queued() || self.access.check(may_read(self.stream)).is_ok();
        if self.writable
            && may_send
            && has_same_history
            && !self.stream.has_failed_read()
            && let Some(messages) = self.stream.take_last()
        {
            self.send(messages);
        }
    }

    async fn next_step(&mut self) -> Step {
        let Some(held) = self.held.clone() else {
            return poll_fn(|cx| self.poll_step(cx)).await;
        };
        let member = self.member.clone();
        tokio::select! {
            biased;
            () = member.trusts_users() => self.held = None,
            step = poll_fn(|cx| self.poll_step(cx)) => return step,
        }
        match member.refuse_revoked(&self.metadata) {
            Ok(()) => Step::Request(held),
            Err(refusal) => Step::End(refusal.into()),
        }
    }

    /// Requests come first, but are read only while there is room for their responses. A client
    /// that does not read its responses cannot send more requests.
    fn poll_step(&mut self, cx: &mut Context<'_>) -> Poll<Step> {
        // The hub runs on this thread, so it queues no later event before the messages are taken.
        if let Err(lost) = self.access.check_if_changed(may_read(self.stream)) {
            return Poll::Ready(Step::End(lost.end_of_watch()));
        }
        if self.half_closed || self.held.is_some() {
            if self.outgoing.poll_closed(cx).is_ready() {
                return Poll::Ready(Step::End(canceled()));
            }
        } else if self.stream.has_room()
            && let Poll::Ready(message) = self.incoming.poll_message(cx)
        {
            return Poll::Ready(match message {
                Ok(Some(message)) => Step::Request(message),
                Ok(None) => Step::HalfClosed,
                Err(status) if status.code == Code::Cancelled => Step::End(canceled()),
                Err(status) => Step::End(status),
            });
        }
        if !self.writable {
            match self.outgoing.poll_ready(cx) {
                Poll::Ready(Ok(())) => self.writable = true,
                Poll::Ready(Err(_)) => return Poll::Ready(Step::End(canceled())),
                Poll::Pending => {}
            }
        }
        if self.writable
            && let Poll::Ready(messages) = self.stream.poll_take(cx)
        {
            return Poll::Ready(Step::Send(messages));
        }
        self.progress.poll_tick(cx).map(|_| Step::Tick)
    }

    /// Checks the permission to watch a range. A negative start revision passes, because the hub
    /// refuses it with a reason of its own.
    async fn permit(&self, request: &WatchCreateRequest) -> Result<(), Refusal> {
        if request.start_revision < 0 {
            return Ok(());
        }
        let caller = self.member.caller(&self.metadata).await?;
        let key: &[u8] = match &request.key[..] {
            b"" => b"\0",
            key => key,
        };
        caller.permit(&self.member.reader, |auth, caller| {
            auth.permit_read(caller, key, &request.range_end)
        })
    }

    async fn take_request(&mut self, message: &Bytes) -> Result<(), GrpcStatus> {
        match decode_in_stream::<WatchRequest>(message)?.request_union {
            Some(RequestUnion::CreateRequest(request)) => match self.permit(&request).await {
                Ok(()) => self.stream.create(&create(&request)).await,
                // The token may be the source's. Go's client logs in again only for a new stream.
                Err(refusal @ Refusal::InvalidAuthToken) if self.member.role() != Role::Primary => {
                    return Err(GrpcStatus::reopen(refusal));
                }
                Err(refusal) => {
                    let (reason, status) = (reason(&refusal), GrpcStatus::from(refusal));
                    let Some(reason) = reason else {
                        return Err(status);
                    };
                    self.outgoing.meter().refuse_watcher(&request.key, &status);
                    self.stream.refuse(reason).await;
                }
            },
            Some(RequestUnion::CancelRequest(request)) => {
                self.stream.cancel(request.watch_id).await
            }
            Some(RequestUnion::ProgressRequest(_)) => self.stream.progress().await,
            None => {}
        }
        Ok(())
    }
}

/// Returns the cancel reason for a watch without permission: the text of the gRPC status that
/// another call would get. None for temporary errors, which end the stream so that the client tries
/// again.
fn reason(refusal: &Refusal) -> Option<&'static str> {
    Some(match refusal {
        Refusal::InvalidAuthToken => {
            "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"
        }
        Refusal::OldAuthRevision => {
            "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old"
        }
        Refusal::UserNameEmpty => {
            "rpc error: code = InvalidArgument desc = etcdserver: user name is empty"
        }
        Refusal::PermissionDenied => {
            "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        }
        _ => return None,
    })
}

fn create(request: &WatchCreateRequest) -> Create<'_> {
    let filters = |filter: FilterType| request.filters.contains(&filter.into());
    Create {
        key: &request.key,
        range_end: &request.range_end,
        start_revision: request.start_revision,
        watch_id: request.watch_id,
        progress_notify: request.progress_notify,
        no_put: filters(FilterType::Noput),
        no_delete: filters(FilterType::Nodelete),
        prev_kv: request.prev_kv,
        fragment: request.fragment,
    }
}

fn canceled() -> GrpcStatus {
    GrpcStatus::new(Code::Cancelled, "etcdserver: watch canceled")
}

/// Creates the interval for progress messages. It is up to a tenth longer than configured, at
/// random, so that streams opened together do not all send progress at the same time.
fn progress_ticks(interval: Duration) -> Interval {
    let share = RandomState::new().hash_one(()) % 1024;
    let period = interval + interval.mul_f64(share as f64 / 10_240.0);
    let mut ticks = tokio::time::interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

impl watch::Headers for Arc<Headers> {
    fn encode(&self, revision: i64, out: &mut Vec<u8>) {
        self.at(revision)
            .encode(out)
            .expect("a vector has room for any message");
    }
}
