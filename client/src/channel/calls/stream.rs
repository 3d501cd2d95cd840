//! A streaming call: watch, lease keepalive or snapshot. It stays on one connection and ends with
//! it. This file never reopens a stream; the caller decides about that.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use h2::SendStream;
use prost::Message;
use tokio::time::{Instant, sleep};

use super::auth::{Auth, Token};
use crate::channel::Channel;
use crate::channel::balancer::Balancer;
use crate::channel::grpc::classification::Classification;
use crate::channel::grpc::failure::Failure;
use crate::channel::grpc::frame;
use crate::channel::policy::{Event, Fault, HEDGE_DELAY, Need};
use crate::channel::rpc::Effect;
use crate::channel::transport::connection::{Connection, Head, RawStream, Responses, StreamSlot};
use crate::channel::transport::progress::Progress;
use crate::error::{Error, Result};

/// The sending half. Dropping both halves resets the stream.
pub(crate) struct Sender<Q> {
    send: SendStream<Bytes>,
    messages: PhantomData<fn(Q)>,
}

impl<Q: Message> Sender<Q> {
    /// Sends a message without waiting. Messages that the server has not read yet stay in memory,
    /// so callers must limit the number of unanswered ones. If the stream has ended,
    /// [`Receiver::next`] returns the reason.
    pub(crate) fn send(&mut self, message: &Q) {
        if let Ok(frame) = frame::encode(message) {
            let _ = self.send.send_data(frame, false);
        }
    }

    /// Closes the sending half. The server may continue to respond.
    pub(crate) fn finish(&mut self) {
        let _ = self.send.send_data(Bytes::new(), true);
    }
}

/// The receiving half.
pub(crate) struct Receiver<A> {
    responses: Responses,
    effect: Effect,
    origin: Box<Origin>,
    messages: PhantomData<fn() -> A>,
}

impl<A: Message + Default> Receiver<A> {
    /// The next message; `None` when the server ended the call with status OK. No message is lost
    /// when the future is dropped.
    ///
    /// # Errors
    /// Why the stream ended. No messages follow. If the endpoint is at fault it has been ejected,
    /// so a new stream uses another one.
    pub(crate) async fn next(&mut self) -> Result<Option<A>> {
        let Origin {
            channel,
            slot,
            head,
            ..
        } = &*self.origin;
        let response = match self.responses.next().await {
            Ok(None) => return Ok(None),
            Ok(Some(message)) => {
                channel.record_response(&slot.connection, head, &message);
                frame::decode(message).map(Some)
            }
            Err(failure) => Err(failure),
        };
        response.map_err(|failure| self.origin.error(failure, self.effect))
    }

    /// Like [`Receiver::next`], however long the message takes to arrive. `None` after silence for
    /// `limit`.
    pub(crate) async fn next_within(&mut self, limit: Duration) -> Option<Result<Option<A>>> {
        let progress = self.origin.progress.clone();
        progress.within(limit, self.next()).await
    }
}

impl<A> Receiver<A> {
    /// When the stream last made progress, or `start` if that is later.
    pub(crate) fn silent_since(&self, start: Instant) -> Instant {
        self.origin.progress.silent_since(start)
    }

    /// Converts an error that the server reported inside a stream message. It does not eject the
    /// endpoint.
    pub(crate) fn refusal(&self, failure: Failure) -> Error {
        self.origin.refused(failure, self.effect)
    }

    /// Drops the token that the stream was opened with, so that the next stream requests a new one.
    /// Returns false for a client without a user.
    pub(crate) fn forget_token(&self) -> bool {
        let token = self.origin.token.as_ref();
        token.is_some_and(|(auth, token)| {
            auth.invalidate(token);
            true
        })
    }

    /// The endpoint as the user wrote it.
    pub(crate) fn endpoint(&self) -> &str {
        self.origin.slot.connection.name()
    }

    /// Whether all calls since the stream was opened have used its connection.
    pub(crate) fn shares_connection(&self) -> bool {
        let Origin {
            channel,
            slot,
            tenure,
            ..
        } = &*self.origin;
        tenure.is_some() && *tenure == channel.balancer.tenure(&slot.connection)
    }

    /// Whether the rest of the client has moved to another connection.
    pub(crate) fn is_left_behind(&self) -> bool {
        let Origin { channel, slot, .. } = &*self.origin;
        channel.balancer.has_replaced(&slot.connection)
    }

    /// A stopping member waits for watch and keepalive streams, so their owners must move them when
    /// this is ready.
    pub(crate) fn replacement(&self) -> Replacement {
        Replacement {
            balancer: self.origin.channel.balancer.clone(),
            old: self.origin.slot.connection.clone(),
        }
    }

    /// Whether the stream's connection is being replaced.
    pub(crate) fn is_retired(&self) -> bool {
        self.origin.slot.connection.is_retired()
    }

    /// Returns an error for the stream once its connection is retired.
    pub(crate) fn retired(&self) -> impl Future<Output = Error> + use<A> {
        let connection = self.origin.slot.connection.clone();
        async move {
            connection.retired().await;
            Error::new(Failure::GoneAway, Effect::Read, connection.name())
        }
    }

    /// Makes later calls prefer another connection, because this one may be dead: a firewall can
    /// drop it without notice.
    pub(crate) fn eject_endpoint(&self) {
        if !failpoint!(KeepDeadConnection) {
            self.origin.eject(Fault::Silent, "no response");
        }
    }

    /// Undoes [`Receiver::eject_endpoint`].
    pub(crate) fn reinstate_endpoint(&self) {
        let Origin { channel, slot, .. } = &*self.origin;
        channel.balancer.report(&slot.connection, Event::Recovered);
    }

    /// Makes the next stream use another endpoint, because this one works but is the wrong one for
    /// it.
    pub(crate) fn skip_endpoint(&self) {
        self.origin
            .eject(Fault::WrongCluster, "it belongs to another cluster");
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
        self.old.retired().await;
        // Without a pause, a server that greets with GOAWAY would cause a tight loop of dials.
        sleep(HEDGE_DELAY.saturating_sub(self.old.age())).await;
        self.balancer.sound_connection(Need::Move).await;
    }

    /// Waits until there is any better connection for renewals.
    pub(crate) async fn better(&self) {
        let Replacement { balancer, old } = self;
        loop {
            tokio::select! {
                biased;
                () = old.retired() => return self.required().await,
                () = balancer.disfavoured(old) => balancer.sound_connection(Need::Renewal).await,
            }
            if !balancer.prefers(old) {
                return;
            }
        }
    }
}

/// The connection and the token of a stream.
pub(crate) struct Origin {
    pub channel: Channel,
    pub slot: StreamSlot,
    pub progress: Progress,
    pub head: Head,
    pub tenure: Option<u64>,
    /// Set when the client has a user.
    pub token: Option<(Arc<Auth>, Token)>,
}

impl Origin {
    fn error(&self, failure: Failure, effect: Effect) -> Error {
        let failure = self
            .channel
            .balancer
            .routes
            .interpret(self.head.path, failure);
        if Classification::of(&failure, effect).endpoint_at_fault {
            self.channel.record_fault(&self.slot.connection, &failure);
        }
        self.refused(failure, effect)
    }

    fn eject(&self, fault: Fault, cause: &str) {
        self.channel
            .balancer
            .eject(&self.slot.connection, fault, cause);
    }

    fn refused(&self, failure: Failure, effect: Effect) -> Error {
        let classification = Classification::of(&failure, effect);
        let mut error = Error::new(failure, effect, self.slot.connection.name());
        if let Some((auth, token)) = &self.token
            && classification.stale_token
        {
            // The next stream is opened with a new token.
            auth.invalidate(token);
            error.retryable = true;
        }
        error
    }
}

/// Splits a raw stream into typed halves.
pub(crate) fn halves<Q, A>(
    raw: RawStream,
    effect: Effect,
    origin: Origin,
) -> (Sender<Q>, Receiver<A>) {
    let sender = Sender {
        send: raw.send,
        messages: PhantomData,
    };
    let receiver = Receiver {
        responses: raw.responses,
        effect,
        origin: Box::new(origin),
        messages: PhantomData,
    };
    (sender, receiver)
}
