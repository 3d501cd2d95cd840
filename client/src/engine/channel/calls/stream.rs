//! A streaming call: watch, lease keepalive or snapshot. It stays on one connection and ends with
//! it. This file never reopens a stream; the caller decides about that.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use h2::SendStream;
use prost::Message;
use tokio::time::{Instant, sleep, timeout};

use super::attempts::Attempt;
use super::auth::{Token, Trust};
use crate::config::options::CallOptions;
use crate::engine::channel::grpc::classification::Classification;
use crate::engine::channel::policy::{Event, Fault, Hedge, Need};
use crate::engine::channel::transport::activity::Counted;
use crate::engine::channel::transport::connection::{Connection, Head, Responses};
use crate::engine::channel::{
    Balancer, Boxed, Channel, Effect, Failure, Progress, Rpc, frame, rpc,
};
use crate::types::deadline::capped;
use crate::types::error::{Error, Result};

/// Streams stay on a retired connection until it is this old. A server that greets with GOAWAY would
/// otherwise cause a tight loop of dials.
const MIN_AGE_AT_MOVE: Duration = Duration::from_millis(250);

impl Channel {
    /// Opens a stream, which never changes data. The deadline covers only the wait for a connection;
    /// the stream itself has no time limit.
    ///
    /// # Errors
    /// No connection could be established in time.
    pub(crate) async fn open<Q: Message, A: Message + Default>(
        &self,
        rpc: &Rpc<Q, A>,
        options: &CallOptions,
    ) -> Result<(Sender<Q>, Receiver<A>)> {
        debug_assert_eq!(rpc.effect, Effect::Read);
        let head = Head::new(rpc.path, options.requires_leader);
        let (send, incoming) = self.open_within(head, options.deadline).await?;
        Ok((Sender(send, PhantomData), Receiver(incoming, PhantomData)))
    }

    fn open_within(&self, head: Head, limit: Duration) -> Boxed<'_, Result<Halves>> {
        Box::pin(async move {
            self.admit()?;
            self.start_member_sync();
            let mut login = Attempt::default();
            timeout(capped(limit), self.open_untyped(head, &mut login))
                .await
                .unwrap_or_else(|_| Err(self.deadline_passed(&mut Attempt::default(), login)))
                .map_err(|failure| Error::new(failure, Effect::Read, ""))
        })
    }

    async fn open_untyped(&self, mut head: Head, login: &mut Attempt) -> Result<Halves, Failure> {
        let (token, progress) = (self.authorize(&mut head, login).await?, Progress::default());
        let renews = head.path == rpc::LEASE_KEEP_ALIVE.path;
        let need = if renews { Need::Renewal } else { Need::Call };
        loop {
            let (connection, _slot) = self.balancer.stream_slot(need).await?;
            let Ok((send, responses)) = connection.open(&head, Some(progress.clone())).await else {
                // The connection is closing and nothing was sent, so use another one.
                connection.activity.retire();
                continue;
            };
            let incoming = Incoming {
                responses,
                balancer: self.balancer.clone(),
                generation: self.balancer.generation(&connection),
                connection,
                progress,
                head,
                token,
                _slot,
            };
            return Ok((send, Box::new(incoming)));
        }
    }
}

type Halves = (SendStream<Bytes>, Box<Incoming>);

/// The sending half. Dropping both halves resets the stream.
pub(crate) struct Sender<Q>(SendStream<Bytes>, PhantomData<fn(Q)>);

impl<Q: Message> Sender<Q> {
    /// Sends a message without waiting. Messages that the server has not read yet stay in memory,
    /// so callers must limit the number of unanswered ones. If the stream has ended,
    /// [`Receiver::next`] returns the reason.
    pub(crate) fn send(&mut self, message: &Q) {
        if let Ok(frame) = frame::encode(message) {
            let _ = self.0.send_data(frame, false);
        }
    }

    /// Closes the sending half. The server may continue to respond.
    pub(crate) fn finish(&mut self) {
        let _ = self.0.send_data(Bytes::new(), true);
    }
}

/// The receiving half.
pub(crate) struct Receiver<A>(Box<Incoming>, PhantomData<fn() -> A>);

struct Incoming {
    responses: Responses,
    balancer: Arc<Balancer>,
    connection: Arc<Connection>,
    /// See [`Balancer::generation`].
    generation: Option<u64>,
    progress: Progress,
    head: Head,
    /// Set when the client has a user.
    token: Option<Arc<Token>>,
    _slot: Counted,
}

impl<A: Message + Default> Receiver<A> {
    /// The next message; `None` when the server ended the call with status OK. No message is lost
    /// when the future is dropped.
    ///
    /// # Errors
    /// Why the stream ended. No messages follow. If the endpoint is at fault it has been ejected,
    /// so a new stream uses another one.
    pub(crate) async fn next(&mut self) -> Result<Option<A>> {
        let message = self.0.responses.next().await;
        let (balancer, connection, head) = (&self.0.balancer, &self.0.connection, &self.0.head);
        if let Ok(Some(message)) = &message {
            balancer.record_response(connection, head, message);
        }
        let response = message.and_then(|it| it.map(frame::decode).transpose());
        response.map_err(|failure| {
            let failure = balancer.routes.interpret(head.path, failure);
            if Classification::of(&failure, Effect::Read).endpoint_at_fault {
                balancer.record_fault(connection, &failure);
            }
            self.refusal(failure)
        })
    }

    /// Like [`Receiver::next`], however long the message takes to arrive. `None` after silence for
    /// `limit`.
    pub(crate) async fn next_within(&mut self, limit: Duration) -> Option<Result<Option<A>>> {
        let progress = self.0.progress.clone();
        progress.within(limit, self.next()).await
    }
}

impl<A> Receiver<A> {
    /// When the stream last made progress, or `start` if that is later.
    pub(crate) fn silent_since(&self, start: Instant) -> Instant {
        self.0.progress.silent_since(start)
    }

    /// How much longer than usual a response may take, because the member may be busy.
    pub(crate) fn grace(&self) -> Duration {
        self.0.connection.state().grace
    }

    /// Converts an error that the server reported inside a stream message. It does not eject the
    /// endpoint.
    pub(crate) fn refusal(&self, failure: Failure) -> Error {
        let token = self.0.token.as_ref();
        let gets_new_token = token.is_some_and(|it| it.discard_after(&failure));
        let mut error = Error::new(failure, Effect::Read, self.endpoint());
        error.retryable |= gets_new_token;
        error
    }

    /// Drops the token that the stream was opened with, so that the next stream requests a new one.
    /// Returns false for a client without a user.
    pub(crate) fn forget_token(&self) -> bool {
        let token = self.0.token.as_ref();
        token.map(|it| it.lower_trust(Trust::Rejected)).is_some()
    }

    /// The endpoint as the user wrote it.
    pub(crate) fn endpoint(&self) -> &str {
        self.0.connection.name()
    }

    pub(super) fn connection(&self) -> &Arc<Connection> {
        &self.0.connection
    }

    /// Whether all calls since the stream was opened have used its connection.
    pub(crate) fn shares_connection(&self) -> bool {
        self.0.generation.is_some()
            && self.0.generation == self.0.balancer.generation(&self.0.connection)
    }

    /// Whether the rest of the client has moved to another connection.
    pub(crate) fn is_left_behind(&self) -> bool {
        self.0.balancer.has_replaced(&self.0.connection)
    }

    /// A stopping member waits for watch and keepalive streams, so their owners must move them when
    /// this is ready.
    pub(crate) fn replacement(&self) -> Replacement {
        Replacement {
            balancer: self.0.balancer.clone(),
            old: self.0.connection.clone(),
        }
    }

    /// Whether the stream's connection is being replaced.
    pub(crate) fn is_retired(&self) -> bool {
        self.0.connection.is_retired()
    }

    /// Returns an error for the stream once its connection is retired.
    pub(crate) fn retired(&self) -> impl Future<Output = Error> + use<A> {
        let connection = self.0.connection.clone();
        async move {
            connection.activity.retired().await;
            Error::new(Failure::GoneAway, Effect::Read, connection.name())
        }
    }

    /// Makes later calls prefer another connection, because this one may be dead: a firewall can
    /// drop it without notice.
    pub(crate) fn eject_endpoint(&self) {
        if !failpoint!(KeepDeadConnection) {
            self.eject(Fault::Silent, "no response");
        }
    }

    /// Like [`Receiver::eject_endpoint`], for a renewal that was not confirmed in time.
    pub(crate) fn record_late_renewal(&self, hedge: Hedge) {
        self.0.balancer.handle(Event::RenewalLate(hedge));
        self.eject_endpoint();
    }

    /// Reports how long the stream's renewals have taken.
    pub(crate) fn record_round_trip(&self, time: Duration) {
        self.0.balancer.handle(Event::Renewed(time));
    }

    /// Makes the next stream use another endpoint, because this one works but is the wrong one for
    /// it.
    pub(crate) fn skip_endpoint(&self) {
        self.eject(Fault::WrongCluster, "it belongs to another cluster");
    }

    fn eject(&self, fault: Fault, cause: &str) {
        self.0.balancer.eject(&self.0.connection, fault, cause);
    }
}

/// The connection that will replace that of a stream. The stream works until then.
pub(crate) struct Replacement {
    balancer: Arc<Balancer>,
    old: Arc<Connection>,
}

impl Replacement {
    /// Waits until the old connection is retired, and another one responds.
    pub(crate) async fn required(&self) {
        self.old.activity.retired().await;
        sleep(MIN_AGE_AT_MOVE.saturating_sub(self.old.established.elapsed())).await;
        self.balancer.sound_connection(Need::Move).await;
    }

    /// Waits until there is any better connection for renewals.
    pub(crate) async fn better(&self) {
        let Replacement { balancer, old } = self;
        loop {
            tokio::select! {
                biased;
                () = old.activity.retired() => return self.required().await,
                () = balancer.disfavoured(old) => balancer.sound_connection(Need::Renewal).await,
            }
            if !balancer.prefers(old) {
                return;
            }
        }
    }
}
