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
//! - Only `classification` interprets a failure, and only `policy` decides where and when to
//!   dial for a call or a stream.
//!
//! A crate that awaits an `async fn` compiles all of it again. What every call shares is therefore
//! a boxed future, and only converting messages is generic.

mod balancer;
mod calls;
mod endpoint;
mod grpc;
mod policy;
mod transport;

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderValue;
use prost::Message;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};
use tracing::Instrument;

pub(crate) use balancer::Demand;
use balancer::{Balancer, Prober};
use calls::attempts::Attempt;
use calls::auth::Auth;
pub(crate) use calls::login::RENEWALS;
pub use calls::pacer::Pacer;
use calls::status_check::StatusCheck;
use calls::stream::Origin;
pub(crate) use calls::stream::{Receiver, Replacement, Sender};
use calls::sync::MemberSync;
use calls::{stream, sync};
pub(crate) use endpoint::address::Address;
use endpoint::seeds::Seeds;
pub use endpoint::srv;
pub(crate) use grpc::failure::Failure;
use grpc::frame;
pub(crate) use grpc::frame::DEMOTED;
pub(crate) use grpc::rpc::{self, Effect, Rpc};
pub(crate) use policy::HEDGE_DELAY;
use policy::{Event, Need};
use transport::cluster_check::ClusterCheck;
use transport::connection::{self, Head, RawStream};
use transport::dial::Dialler;
pub(crate) use transport::http1;
#[cfg(all(test, unix))]
pub(crate) use transport::in_memory;
use transport::keepalive::{Keepalive, PingBackoff};
use transport::progress::Progress;
use transport::tls::Encryption;

use crate::background::Tasks;
use crate::connection_status::Counters;
use crate::deadline;
use crate::error::{Error, Result};
use crate::options::{CallOptions, ConnectOptions};
use crate::settings::{Extras, Login, Settings};
use crate::telemetry::{Call, Failed, Sink};

/// A client's access to a cluster. Clones share the same connections.
#[derive(Clone)]
pub(crate) struct Channel {
    balancer: Arc<Balancer>,
    /// The caller's runtime runs only during its calls.
    is_for_waiting_thread: bool,
    /// The deadline of a call counts from its last progress.
    times_silence: bool,
    /// Set when the client has a user and password.
    auth: Option<Arc<Auth>>,
    /// Another program's token, which is sent in place of the user's and never renewed.
    relayed_token: Option<HeaderValue>,
    /// Set when the endpoints are updated from the member list.
    member_sync: Option<Arc<MemberSync>>,
    status_check: Arc<StatusCheck>,
    sink: Sink,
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

/// Decodes a response and keeps it.
type Accept<'a> = &'a mut (dyn FnMut(Bytes) -> Result<(), Failure> + Send);

impl Channel {
    /// Creates a channel without connecting.
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint is not valid, or there is none.
    pub(crate) fn new(settings: &Settings) -> Result<Channel> {
        let Extras { pem, profile, .. } = &settings.extras;
        let seeds = Seeds::parse(&settings.endpoints)?;
        warn_of_plain_text(settings);

        let keepalive = Keepalive {
            interval: settings.keepalive_interval,
            timeout: settings.keepalive_timeout,
        };
        let dialler = Dialler {
            cluster_check: ClusterCheck::new(profile.clone()),
            keepalive,
            ping_backoff: PingBackoff::default(),
            encryption: Encryption::new(settings.tls.clone(), pem, "h2")?,
            sink: settings.telemetry.clone(),
            user_agent: connection::user_agent(&settings.program),
        };

        let (auth, relayed_token) = match settings.login.clone() {
            Some(Login::Password(credentials)) => {
                (Some(Auth::new(credentials, profile.clone())), None)
            }
            Some(Login::Token(token)) => {
                let token = HeaderValue::from_str(&token)
                    .map_err(|_| Error::invalid("the token contains a control character"))?;
                (None, Some(token))
            }
            None => (None, None),
        };
        let (auth, sink) = (auth.map(Arc::new), settings.telemetry.clone());
        let on = move |balancer| Channel {
            balancer,
            is_for_waiting_thread: false,
            times_silence: false,
            auth: auth.clone(),
            relayed_token: relayed_token.clone(),
            member_sync: None,
            status_check: Arc::default(),
            sink: sink.clone(),
        };
        let prober: Prober = {
            let on = on.clone();
            Box::new(move |balancer, connection| Box::pin(on(balancer).probe(connection)))
        };

        let member_sync = |interval| Arc::new(MemberSync::new(interval, settings.call));
        Ok(Channel {
            member_sync: settings.sync_interval.map(member_sync),
            ..on(Arc::new(Balancer::new(settings, seeds, dialler, prober)))
        })
    }

    /// The same channel for the calls of a waiting thread.
    pub(crate) fn for_waiting_thread(self) -> Channel {
        Channel {
            is_for_waiting_thread: true,
            ..self
        }
    }

    /// The same channel, whose deadlines limit only silence.
    pub(crate) fn timing_silence(self) -> Channel {
        Channel {
            times_silence: true,
            ..self
        }
    }

    pub(crate) fn times_silence(&self) -> bool {
        self.times_silence
    }

    /// For a client with a stream that cannot move. All later calls share the connection of the
    /// streams, and the client does not return to its first member.
    pub(crate) fn pin(&self) {
        self.balancer.forbid_second_connections();
        self.balancer.handle(Event::Pinned);
    }

    /// Notified just before a silent stream is probed or a lease is renewed, so that both can leave
    /// in the same write.
    pub(crate) fn probes(&self) -> &Notify {
        &self.balancer.probes
    }

    /// The client's background tasks.
    pub(crate) fn tasks(&self) -> &Tasks {
        &self.balancer.tasks
    }

    /// Checks that the caller may start new work.
    ///
    /// # Errors
    /// `Closed`: the client is shutting down.
    pub(crate) fn admit(&self) -> Result<()> {
        self.tasks()
            .admits_caller()
            .then_some(())
            .ok_or_else(closed)
    }

    /// The same channel with another program's token in place of the client's user.
    pub(crate) fn with_token(self, token: HeaderValue) -> Channel {
        Channel {
            auth: None,
            relayed_token: Some(token),
            status_check: Arc::default(),
            ..self
        }
    }

    pub(crate) fn counters(&self) -> &Arc<Counters> {
        &self.balancer.counters
    }

    /// The telemetry sink.
    pub(crate) fn sink(&self) -> &Sink {
        &self.sink
    }

    /// Updates the endpoints from the member list and returns them.
    ///
    /// # Errors
    /// See [`Channel::call`].
    pub(crate) async fn sync(&self, options: &CallOptions) -> Result<Vec<String>> {
        sync::sync(self, options).await?;
        Ok(self.balancer.names())
    }

    /// Gives `options` the last valid endpoints and credentials of the profile.
    pub(crate) fn update_from_profile(&self, options: &mut ConnectOptions) {
        options.endpoints = self.balancer.current_seeds().names();
        if let Some(auth) = &self.auth {
            options.credentials = Some(auth.credentials());
        }
    }

    /// Starts the member sync, at the first call.
    fn start_tasks(&self) {
        if let Some(member_sync) = &self.member_sync {
            member_sync.start(self);
        }
    }

    /// Connects to any endpoint.
    ///
    /// # Errors
    /// Every endpoint has failed, or the deadline passed.
    pub(crate) fn connect(&self, options: CallOptions) -> Boxed<'_, Result<()>> {
        Box::pin(self.first_connection(options))
    }

    async fn first_connection(&self, options: CallOptions) -> Result<()> {
        self.start_tasks();
        let deadline = deadline::after(options.deadline);
        let connected = timeout_at(deadline, self.balancer.connect()).await;
        let failure = match connected {
            Ok(Ok(_)) => {
                self.balancer.presume_service();
                return Ok(());
            }
            Ok(Err(failure)) => failure,
            Err(_) => self.timeout_failure(),
        };
        Err(Error::new(failure, Effect::Read, ""))
    }

    /// Whether there is a connection, or one round of dials makes one.
    pub(crate) async fn is_reachable(&self) -> bool {
        self.balancer.is_reachable().await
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
        let exchange = Exchange {
            path: rpc.path,
            effect: rpc.effect,
            request: frame::encode(request),
            options: *options,
        };
        let mut accept = |message| {
            response = frame::decode(message)?;
            Ok(())
        };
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
        self.start_tasks();
        let (path, proves_service) = (exchange.path, exchange.proves_service());
        let begin = Instant::now();
        let span = tracing::debug_span!("call", rpc = path);
        let mut last = Attempt::default();
        let deadline = begin + deadline::capped(exchange.options.deadline);
        let responded = self.await_response(exchange, deadline, accept, &mut last);
        let response = responded.instrument(span).await;

        if proves_service {
            self.status_check.record_call(&response);
        }
        self.counters().calls.fetch_add(1, Ordering::Relaxed);
        if response.is_err() {
            self.counters().failures.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(sink) = &self.sink {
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
        exchange: Exchange,
        deadline: Instant,
        accept: Accept<'_>,
        last: &mut Attempt,
    ) -> Result<()> {
        self.admit()?;
        let effect = exchange.effect;
        let request = exchange
            .request
            .map_err(|failure| Error::new(failure, effect, ""))?;
        let head = Head {
            path: exchange.path,
            requires_leader: exchange.options.requires_leader,
            token: None,
        };

        let mut login = Attempt::default();
        let progress = self.times_silence.then(Progress::default);
        last.progress.clone_from(&progress);
        let responded = {
            let attempts = pin!(self.authorized(head, effect, &request, last, &mut login));
            match &progress {
                Some(progress) => progress.within(exchange.options.deadline, attempts).await,
                None => timeout_at(deadline, attempts).await.ok(),
            }
        };

        let failure = match responded {
            Some(Ok(response)) => match accept(response) {
                Ok(()) => return Ok(()),
                Err(failure) => failure,
            },
            Some(Err(failure)) => failure,
            None => login
                .refusal()
                .unwrap_or_else(|| self.deadline_passed(last)),
        };
        Err(Error::new(failure, effect, last.endpoint()))
    }

    /// Opens a stream. The deadline covers only the wait for a connection; the stream itself has no
    /// time limit.
    ///
    /// # Errors
    /// No connection could be established in time.
    pub(crate) async fn open<Q: Message, A: Message + Default>(
        &self,
        rpc: &Rpc<Q, A>,
        options: &CallOptions,
    ) -> Result<(Sender<Q>, Receiver<A>)> {
        let (stream, origin) = self.open_stream(rpc.path, rpc.effect, *options).await?;
        Ok(stream::halves(stream, rpc.effect, origin))
    }

    fn open_stream(
        &self,
        path: &'static str,
        effect: Effect,
        options: CallOptions,
    ) -> Boxed<'_, Result<(RawStream, Origin)>> {
        Box::pin(async move {
            self.admit()?;
            let opened = self.opened(path, options).await;
            opened.map_err(|failure| Error::new(failure, effect, ""))
        })
    }

    async fn opened(
        &self,
        path: &'static str,
        options: CallOptions,
    ) -> Result<(RawStream, Origin), Failure> {
        self.start_tasks();
        let deadline = deadline::after(options.deadline);
        let mut login = Attempt::default();
        let progress = Progress::default();

        let opened = timeout_at(deadline, async {
            let token = self.token(path, &mut login).await?;
            let head = Head {
                path,
                requires_leader: options.requires_leader,
                token: self.token_header(token.as_ref()),
            };

            let need = match path == rpc::LEASE_KEEP_ALIVE.path {
                true => Need::Renewal,
                false => Need::Call,
            };
            loop {
                let slot = self.balancer.stream_slot(need).await?;
                match slot.connection.open(&head, Some(progress.clone())).await {
                    Ok(stream) => return Ok((stream, slot, head, token)),
                    // The connection is closing and nothing was sent, so use another one.
                    Err(_) => slot.connection.retire(),
                }
            }
        });
        let opened = opened.await;
        let (stream, slot, head, token) = opened
            .unwrap_or_else(|_| Err(login.refusal().unwrap_or_else(|| self.timeout_failure())))?;

        let origin = Origin {
            channel: self.clone(),
            tenure: self.balancer.tenure(&slot.connection),
            slot,
            progress,
            head,
            token,
        };
        Ok((stream, origin))
    }

    /// Waits until the cluster is unavailable, and returns why. The caller's own requests must
    /// cause the attempts.
    pub(crate) async fn outage(&self) -> Error {
        Error::new(self.balancer.outage().await, Effect::Read, "")
    }

    /// Whether connections fail because one side does not accept the identity of the other.
    pub(crate) fn is_untrusted(&self) -> bool {
        self.balancer.is_untrusted()
    }

    /// Logs that something has started without the cluster.
    pub(crate) fn report_offline_start(&self, cause: &Error) {
        self.balancer.report_offline_start(&cause.message);
    }

    /// Makes the client keep a spare connection, and pauses that suit `ttl`.
    pub(crate) fn support_session(&self, ttl: Duration) -> Demand {
        self.balancer.demand(Need::Session(ttl))
    }

    /// The number of endpoints.
    pub(crate) fn endpoints(&self) -> usize {
        self.balancer.endpoints()
    }

    /// Refuses all later calls.
    pub(crate) fn close(&self) {
        self.balancer.close();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.balancer.is_closed()
    }

    /// The error of a wait that has reached its deadline and leaves nothing behind.
    pub(crate) fn timeout_error(&self) -> Error {
        Error::new(self.timeout_failure(), Effect::Read, "")
    }

    /// The failure of a call whose deadline passed before it was sent: the latest connection
    /// failure, if there is one.
    fn timeout_failure(&self) -> Failure {
        let unreachable = self.balancer.last_failure();
        unreachable.unwrap_or(Failure::TimedOut { sent: false })
    }
}

/// The error of a client that was closed.
pub(crate) fn closed() -> Error {
    Error::new(Failure::Closed, Effect::Read, "")
}

/// Warns of an endpoint without a scheme in options with TLS files. It means `http://`, so the
/// files are not used.
fn warn_of_plain_text(settings: &Settings) {
    let Settings {
        endpoints,
        tls,
        extras,
        ..
    } = settings;
    let has_tls = tls.ca.is_some() || tls.identity.is_some() || !extras.pem.is_empty();
    let is_bare = |it: &&String| !it.contains("://") && !it.starts_with("unix:");
    if let Some(endpoint) = endpoints.iter().find(is_bare).filter(|_| has_tls) {
        mistake!(
            endpoint,
            "an endpoint without a scheme is not encrypted, although TLS is configured; write https:// before it"
        );
    }
}
