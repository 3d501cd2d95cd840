//! Sends the refusals of the gate, each after its pause.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::go_turns::GoTurns;
use super::keepalive_reports::report_refused;
use super::repeats::Repeats;
use super::{GO_REPEATS, Refused};
use crate::error::GrpcStatus;
use crate::lease::Lessor;
use crate::member::local_member::LocalMember;
use crate::net::grpc::Metadata;
use crate::net::{Call, Library, Responder};
use crate::rpc::Streaming;
use crate::threads::task::spawn_local;

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// Libraries reopen a refused watch with little or no backoff, so each further refusal takes this
/// long.
pub(crate) const WATCH_PAUSE: Duration = Duration::from_secs(1);
/// How long a refused watch is remembered: a client may try seven members before it returns.
const WATCH_MEMORY: Duration = Duration::from_secs(8);
/// How long grpc-go may take to repeat a call whose stream was reset.
const RESET_MEMORY: Duration = Duration::from_millis(250);

/// The refusals of one shard.
pub(crate) struct Refusals {
    member: Arc<LocalMember>,
    lessor: Arc<Lessor>,
    go_turns: RefCell<GoTurns>,
    watches: RefCell<Repeats>,
    resets: RefCell<Repeats>,
}

impl Refusals {
    pub(crate) fn new(member: Arc<LocalMember>, lessor: Arc<Lessor>) -> Rc<Self> {
        Rc::new(Self {
            member,
            lessor,
            go_turns: RefCell::default(),
            watches: Repeats::within(WATCH_MEMORY).into(),
            resets: Repeats::within(RESET_MEMORY).into(),
        })
    }

    pub(crate) fn refuse(self: &Rc<Self>, call: Call, streaming: Streaming, refused: Refused) {
        let metadata = &call.metadata;
        let is_proxy = metadata.library == Library::GrpcGo && refused.status.message == GO_REPEATS;
        let delay = match streaming {
            Streaming::Neither if is_proxy => return self.clone().reset_once(call, refused),
            Streaming::Both if call.path() == KEEP_ALIVE => {
                self.delay_keepalives(metadata, &refused.status)
            }
            Streaming::Both => self.delay_watch(metadata),
            _ => self.hold(metadata),
        };
        self.send(refused, delay, move |status| call.refuse(status));
    }

    /// Refuses a unary call whose method is served in this state, but not with this request.
    pub(crate) fn refuse_request(
        &self,
        metadata: &Metadata,
        responder: Responder,
        refused: Refused,
    ) {
        self.send(refused, self.hold(metadata), move |status| {
            responder.refuse(status)
        });
    }

    /// etcd's gRPC proxy passes every error on, but grpc-go itself repeats a call once whose stream
    /// is refused. If that attempt comes here too, it gets the error that a Go client behind the
    /// proxy repeats.
    fn reset_once(self: Rc<Self>, call: Call, refused: Refused) {
        call.unary(move |message, metadata, responder| {
            if self
                .resets
                .borrow_mut()
                .is_repeat((metadata.address, message))
            {
                return self.refuse_request(&metadata, responder, refused);
            }
            responder.refuse_stream(&refused.status);
        });
    }

    fn delay_keepalives(&self, metadata: &Metadata, status: &GrpcStatus) -> Option<Duration> {
        match status.role {
            Some(role) => {
                let cause = format_args!("the cluster is not a primary; its role is {role}");
                report_refused(&self.lessor, metadata, &cause);
            }
            None => report_refused(&self.lessor, metadata, &status.message),
        }
        let mut turns = self.go_turns.borrow_mut();
        Some(turns.delay_stream(go_client(metadata)?, Instant::now()))
    }

    /// A client's first refusal is not delayed, because its next endpoint may serve it.
    fn delay_watch(&self, metadata: &Metadata) -> Option<Duration> {
        let port = match metadata.library {
            Library::Keystead => return None,
            // Each attempt may come on a new connection.
            Library::Other => None,
            _ => metadata.address.map(|it| it.port()),
        };
        let client = (metadata.address.map(|it| it.ip()), port);
        self.watches
            .borrow_mut()
            .is_repeat(client)
            .then_some(WATCH_PAUSE)
    }

    fn send(
        &self,
        mut refused: Refused,
        delay: Option<Duration>,
        send: impl FnOnce(&GrpcStatus) + 'static,
    ) {
        refused.pause = refused.pause.max(delay.unwrap_or_default());
        if refused.pause.is_zero() {
            return send(&refused.status);
        }
        let member = self.member.clone();
        spawn_local(async move { send(&refused.after_pause(&member).await) });
    }

    /// How long a call must wait for its refusal. It never uses more than half of its time limit:
    /// at the deadline, the client would not know whether its write has run.
    fn hold(&self, metadata: &Metadata) -> Option<Duration> {
        let left = self
            .go_turns
            .borrow_mut()
            .delay_call(go_client(metadata)?, Instant::now())?;
        Some(
            metadata
                .timeout
                .map_or(left, |timeout| left.min(timeout / 2)),
        )
    }
}

fn go_client(metadata: &Metadata) -> Option<SocketAddr> {
    metadata.address.filter(|_| metadata.library.is_go())
}
