//! Makes calls to a cluster whose members fail, restart and move, without ever applying a write
//! twice. Callers specify an [`Rpc`] and pass a message; they never see a connection. Streams are
//! opened here and stay on their connection.
//!
//! # Terms
//!
//! - An *endpoint* is an address from the options, DNS (`srv`) or the member list (`sync`). It may
//!   lead to several members.
//! - A *call* has one deadline, and consists of *attempts*. Its *outcome* says whether a failed
//!   call changed data.
//! - A *fault* is a failure that counts against a connection. It *ejects* the endpoint: later
//!   attempts prefer another connection, and this one stays open.
//!
//! # The path of a call
//!
//! 1. A method (`kv/`, `txn/`) builds etcd's message and adds the namespace. `grpc/rpc.rs` defines
//!    which RPCs write.
//! 2. The channel encodes the message once. `calls/login.rs` adds the token, and if the server
//!    rejects that, one call renews it for all.
//! 3. `calls/attempts.rs` gets a connection from `balancer/`, whose `policy/` has chosen it.
//! 4. `transport/` sends the request over h2. Concurrent calls share one write, which saves more
//!    than half of their cost.
//! 5. After a [`Failure`], `grpc/classification.rs` determines its kind, its outcome, and whether to
//!    eject and to retry.
//!
//! # Invariants
//!
//! - A call is retried only if it cannot have run, or is safe to repeat.
//! - Only `classification` decides whether a call may have been applied. A refusal that shows that
//!   it was not may also send it again, to the same or another cluster (`calls/attempts.rs`).
//! - Only `policy` chooses an address. `balancer/overflow.rs` and `balancer/second.rs` add
//!   connections to the active one.
//!
//! A crate that awaits an `async fn` compiles all of it again. What every call shares is therefore
//! a boxed future, and only converting messages is generic.

mod balancer;
mod calls;
mod endpoint;
mod grpc;
mod policy;
mod task;
mod transport;

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use http::HeaderValue;
use prost::Message;
use tokio::time::{Instant, timeout, timeout_at};
use tracing::Instrument;

use balancer::Balancer;
pub(crate) use balancer::Demand;
use calls::attempts::Attempt;
use calls::auth::Identity;
pub(crate) use calls::login::RENEWALS;
pub use calls::pacer::Pacer;
pub(crate) use calls::proxy_check::ProxyCheck;
use calls::status_check::StatusCheck;
pub(crate) use calls::stream::{Receiver, Replacement, Sender};
use calls::sync::MemberSync;
use endpoint::address::Address;
pub use endpoint::srv;
pub(crate) use grpc::failure::Failure;
use grpc::frame;
pub(crate) use grpc::frame::OUTDATED;
pub(crate) use grpc::rpc::{self, Effect, Rpc};
pub(crate) use policy::timing::SESSION_RETRY_DELAY;
pub(crate) use policy::{Hedge, Need};
pub(crate) use transport::http1;
#[cfg(all(test, unix))]
pub(crate) use transport::in_memory;
use transport::progress::Progress;

use crate::config::options::{CallOptions, ConnectOptions};
use crate::config::settings::Settings;
use crate::config::telemetry::{Call, Failed};
use crate::types::deadline::capped;
use crate::types::error::{Error, Result};

/// A client's access to a cluster. Clones share the same connections.
#[derive(Clone)]
pub(crate) struct Channel {
    pub balancer: Arc<Balancer>,
    /// The caller's runtime runs only during its calls.
    pub is_for_waiting_thread: bool,
    /// The deadline of a call counts from its last progress.
    pub times_silence: bool,
    identity: Identity,
    /// Set when the endpoints are updated from the member list.
    member_sync: Option<Arc<MemberSync>>,
    status_check: Arc<StatusCheck>,
}

/// A future that is compiled in this crate.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A unary call, with its request encoded.
struct Exchange {
    path: &'static str,
    effect: Effect,
    request: Result<Bytes, Failure>,
    options: CallOptions,
}

impl Exchange {
    fn new<Q: Message, A>(rpc: &Rpc<Q, A>, request: &Q, options: CallOptions) -> Exchange {
        Exchange {
            path: rpc.path,
            effect: rpc.effect,
            request: frame::encode(request),
            options,
        }
    }
}

/// Decodes a response and keeps it.
type Accept<'a> = &'a mut (dyn FnMut(Bytes) -> Result<(), Failure> + Send);

impl Channel {
    /// Creates a channel without connecting.
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint is not valid, or there is none.
    pub(crate) fn new(settings: &Settings) -> Result<Channel> {
        let identity = Identity::new(settings)?;
        let probing = identity.clone();
        let prober = Box::new(move |balancer, connection, proof| -> Boxed<'static, _> {
            Box::pin(Channel::on(balancer, probing.clone()).probe(connection, proof))
        });
        let balancer = Arc::new(Balancer::new(settings, prober)?);
        warn_of_plain_text(settings);
        Ok(Channel {
            member_sync: MemberSync::new(settings).map(Arc::new),
            ..Channel::on(balancer, identity)
        })
    }

    fn on(balancer: Arc<Balancer>, identity: Identity) -> Channel {
        Channel {
            balancer,
            is_for_waiting_thread: false,
            times_silence: false,
            identity,
            member_sync: None,
            status_check: Arc::default(),
        }
    }

    /// Checks that the caller may start new work.
    ///
    /// # Errors
    /// `Closed`: the client is shutting down.
    pub(crate) fn admit(&self) -> Result<()> {
        let is_admitted = self.balancer.tasks.admits_caller();
        is_admitted.then_some(()).ok_or_else(closed)
    }

    /// The same channel with another program's token, or with none, in place of the client's user.
    pub(crate) fn with_token(mut self, token: Option<HeaderValue>) -> Channel {
        self.identity = Identity::Fixed(token);
        self.status_check = Arc::default();
        self
    }

    /// Gives `options` the last valid endpoints and credentials of the profile.
    pub(crate) fn update_from_profile(&self, options: &mut ConnectOptions) {
        options.endpoints = self.balancer.current_seeds().names();
        if let Identity::Password(auth) = &self.identity {
            options.credentials = Some(auth.credentials());
        }
    }

    /// Connects to any endpoint.
    ///
    /// # Errors
    /// Every endpoint has failed, or the deadline passed.
    pub(crate) fn connect(&self, options: CallOptions) -> Boxed<'_, Result<()>> {
        Box::pin(async move {
            self.start_member_sync();
            let connected = timeout(capped(options.deadline), self.balancer.connect()).await;
            let connected = connected.map_err(|_| self.timeout_error())?;
            connected.map_err(|failure| Error::new(failure, Effect::Read, ""))
        })
    }

    /// Makes a unary call within the deadline. An attempt that certainly was not applied is
    /// repeated, on another endpoint if the first one is at fault.
    ///
    /// # Errors
    /// The failure of the last attempt, with the outcome according to `classification.rs`.
    pub(crate) async fn call<Q: Message, A: Message + Default>(
        &self,
        rpc: &Rpc<Q, A>,
        request: &Q,
        options: &CallOptions,
    ) -> Result<A> {
        let mut response = A::default();
        let exchange = Exchange::new(rpc, request, *options);
        let mut accept = |message| frame::decode(message).map(|it| response = it);
        self.exchange(exchange, &mut accept).await?;
        Ok(response)
    }

    /// Like [`Channel::call`] with encoded messages.
    pub(crate) async fn call_encoded(
        &self,
        path: &'static str,
        effect: Effect,
        request: &[u8],
        options: CallOptions,
    ) -> Result<Bytes> {
        let mut response = Bytes::new();
        let exchange = Exchange {
            path,
            effect,
            request: frame::prefixed(request),
            options,
        };
        let mut accept = |message| {
            response = message;
            Ok(())
        };
        self.exchange(exchange, &mut accept).await?;
        Ok(response)
    }

    fn exchange<'a>(&'a self, exchange: Exchange, accept: Accept<'a>) -> Boxed<'a, Result<()>> {
        Box::pin(self.reported(exchange, accept))
    }

    /// Makes the call and reports it to the telemetry.
    async fn reported(&self, exchange: Exchange, accept: Accept<'_>) -> Result<()> {
        self.start_member_sync();
        let (path, begin, mut last) = (exchange.path, Instant::now(), Attempt::default());
        let span = tracing::debug_span!("call", rpc = path);
        let responded = self.await_response(&exchange, accept, &mut last);
        let response = responded.instrument(span).await;

        self.status_check.record_call(&exchange, &response);
        let counters = &self.balancer.counters;
        counters.calls.fetch_add(1, Ordering::Relaxed);
        if response.is_err() {
            counters.failures.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(sink) = &self.balancer.dialler.sink {
            sink.get().call(&Call {
                rpc: path,
                endpoint: last.endpoint(),
                attempts: last.number,
                duration: begin.elapsed(),
                failure: response.as_ref().err().map(|error| Failed {
                    kind: error.kind,
                    outcome: error.outcome,
                }),
            });
        }
        response
    }

    async fn await_response(
        &self,
        call: &Exchange,
        accept: Accept<'_>,
        last: &mut Attempt,
    ) -> Result<()> {
        self.admit()?;
        let mut login = Attempt::default();
        let progress = self.times_silence.then(Progress::default);
        last.progress.clone_from(&progress);
        let deadline = Instant::now() + capped(call.options.deadline);
        last.deadline = progress.is_none().then_some(deadline);
        let response = {
            let attempts = pin!(self.authorized(call, last, &mut login));
            match &progress {
                Some(progress) => progress.within(call.options.deadline, attempts).await,
                None => timeout_at(deadline, attempts).await.ok(),
            }
        };
        let response = response.unwrap_or_else(|| Err(self.deadline_passed(last, login)));
        let accepted = response.and_then(accept);
        accepted.map_err(|failure| Error::new(failure, call.effect, last.endpoint()))
    }

    /// The error of a wait that has reached its deadline and leaves nothing behind.
    pub(crate) fn timeout_error(&self) -> Error {
        Error::new(self.balancer.timeout_failure(), Effect::Read, "")
    }
}

/// The error of a client that was closed.
pub(crate) fn closed() -> Error {
    Error::new(Failure::Closed, Effect::Read, "")
}

/// Warns of an endpoint without a scheme in options with TLS files. It means `http://`, so the
/// files are not used.
fn warn_of_plain_text(settings: &Settings) {
    let Settings { tls, extras, .. } = settings;
    let has_tls = tls.ca.is_some() || tls.identity.is_some() || !extras.pem.is_empty();
    let is_bare = |it: &&String| !it.contains("://") && !it.starts_with("unix:");
    if let Some(endpoint) = settings.endpoints.iter().find(is_bare).filter(|_| has_tls) {
        mistake!(
            endpoint,
            "an endpoint without a scheme is not encrypted, although TLS is configured; write https:// before it"
        );
    }
}
