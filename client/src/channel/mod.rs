//! Makes calls to a cluster: it chooses a connection, applies deadlines, authenticates, and decides about retries.
//!
//! ```text
//!   Client ─► Channel::call ─► Balancer::connection ─► Connection::unary ─► h2
//!                 ▲                  connect, eject       │
//!                 └── Classification::of(Failure) ◄───────┘  retry only if the call certainly was not applied
//! ```
//!
//! Callers name an [`Rpc`] and pass a message; they never see a connection. Streams are opened here and stay on their
//! connection.
//!
//! A crate that awaits an `async fn` compiles all of it again. What every call shares is therefore a boxed future, and
//! only converting messages is generic.

mod activity;
mod address;
mod auth;
mod balancer;
mod connection;
mod dial;
mod failure;
mod frame;
pub(crate) mod http1;
mod keepalive;
pub(crate) mod rpc;
mod socket;
pub mod srv;
mod stream;
mod sync;
mod tls;

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::HeaderValue;
use keystead_proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use prost::Message;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::Instrument;

pub(crate) use address::Address;
use auth::{Auth, Token};
pub(crate) use balancer::DrivenBy;
use balancer::{Balancer, Configured};
use connection::{Connection, Head, RawStream};
use dial::Dialler;
pub(crate) use failure::Failure;
pub(crate) use frame::DEMOTED;
use keepalive::{Keepalive, PingBackoff};
pub(crate) use rpc::{Effect, Rpc};
use srv::Srv;
use stream::Origin;
pub(crate) use stream::{Receiver, Sender};
use sync::MemberSync;
use tls::Encryption;

use crate::backoff::ATTEMPTS;
use crate::classification::Classification;
use crate::error::{Error, Outcome, Result};
use crate::options::{CallOptions, ConnectOptions};
use crate::telemetry::{self, Call, Failed, Sink};

/// A client's access to a cluster. Clones share the same connections.
#[derive(Clone)]
pub(crate) struct Channel {
    balancer: Arc<Balancer>,
    /// Selects the connection for calls with a single response.
    driven_by: DrivenBy,
    /// Set when the client has a user and password.
    auth: Option<Arc<Auth>>,
    /// Another program's token, which is sent in place of the user's and never renewed.
    relayed_token: Option<HeaderValue>,
    /// Set when the endpoints are updated from the member list.
    member_sync: Option<Arc<MemberSync>>,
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

/// How often a call requests a new token before it returns the server's refusal. Every change to users or roles
/// invalidates all tokens at once.
pub(crate) const RENEWALS: u32 = 4;

impl Channel {
    /// Creates a channel without connecting.
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint is not valid, or there is none.
    pub(crate) fn new(options: &ConnectOptions) -> Result<Channel> {
        let mut configured = Configured {
            addresses: Vec::new(),
            services: Vec::new(),
            nameservers: options.nameservers.clone(),
            wait_for_server: options.wait_for_server,
        };
        for name in &options.endpoints {
            match Srv::parse(name)? {
                Some(service) => configured.services.push(service),
                None => configured.addresses.push(Address::parse(name)?),
            }
        }
        if configured.addresses.is_empty() && configured.services.is_empty() {
            return Err(Error::invalid("a client needs at least one endpoint"));
        }
        let keepalive = Keepalive {
            interval: options.keepalive_interval,
            timeout: options.keepalive_timeout,
        };
        let dialler = Dialler {
            limit: options.dial_timeout,
            keepalive,
            ping_backoff: PingBackoff::default(),
            encryption: Encryption::new(options.tls.clone(), "h2"),
            sink: options.telemetry.clone(),
            user_agent: connection::user_agent(&options.program),
        };
        let balancer = Balancer::new(configured, dialler);
        let auth = options.credentials.clone().map(Auth::new);
        let member_sync = options.sync_interval;
        let member_sync = member_sync.map(|interval| MemberSync::new(interval, options.call));
        Ok(Channel {
            balancer: Arc::new(balancer),
            driven_by: DrivenBy::Runtime,
            auth: auth.map(Arc::new),
            relayed_token: None,
            member_sync: member_sync.map(Arc::new),
            sink: options.telemetry.clone(),
        })
    }

    /// The same channel over the connection that `driven_by` names.
    pub(crate) fn over(self, driven_by: DrivenBy) -> Channel {
        Channel { driven_by, ..self }
    }

    /// The same channel with another program's token in place of the client's user.
    pub(crate) fn with_token(self, token: HeaderValue) -> Channel {
        Channel {
            auth: None,
            relayed_token: Some(token),
            ..self
        }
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

    /// Starts background tasks. This happens at the first call, because only then is a runtime certain to exist. The
    /// runtime of a waiting thread stands still between calls, so no task starts there.
    fn start_tasks(&self) {
        if self.driven_by == DrivenBy::Runtime
            && let Some(member_sync) = &self.member_sync
        {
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
        let deadline = Instant::now() + options.deadline;
        let connected = timeout_at(deadline, self.balancer.first_connection()).await;
        let failure = match connected {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(failure)) => failure,
            Err(_) => self.timeout_failure(),
        };
        Err(Error::new(failure, Effect::Read, ""))
    }

    /// Makes a unary call within the deadline. An attempt that certainly was not applied is repeated, on another
    /// endpoint if the first one is at fault.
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
        let path = exchange.path;
        let begin = Instant::now();
        let span = tracing::debug_span!("call", rpc = path);
        let mut last = Attempt::default();
        let deadline = begin + exchange.options.deadline;
        let answered = self.answered(exchange, deadline, accept, &mut last);
        let answer = answered.instrument(span).await;
        if let Some(sink) = &self.sink {
            sink.get().call(&Call {
                rpc: path,
                endpoint: last.endpoint(),
                attempts: last.number,
                duration: begin.elapsed(),
                failure: answer.as_ref().err().map(|error| Failed {
                    kind: error.kind,
                    outcome: error.outcome,
                }),
            });
        }
        answer
    }

    async fn answered(
        &self,
        exchange: Exchange,
        deadline: Instant,
        accept: Accept<'_>,
        last: &mut Attempt,
    ) -> Result<()> {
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
        let attempts = self.authorized(head, effect, &request, last, &mut login);
        let failure = match timeout_at(deadline, attempts).await {
            Ok(Ok(answer)) => match accept(answer) {
                Ok(()) => return Ok(()),
                Err(failure) => failure,
            },
            Ok(Err(failure)) => failure,
            Err(_) => login
                .refusal()
                .unwrap_or_else(|| self.deadline_passed(last)),
        };
        Err(Error::new(failure, effect, last.endpoint()))
    }

    /// Opens a stream. The deadline covers only the wait for a connection; the stream itself has no time limit.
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
        let deadline = Instant::now() + options.deadline;
        let mut login = Attempt::default();
        let opened = timeout_at(deadline, async {
            let token = self.token(&mut login).await?;
            let head = Head {
                path,
                requires_leader: options.requires_leader,
                token: self.token_header(token.as_ref()),
            };
            loop {
                let connection = self.balancer.connection(DrivenBy::Runtime).await?;
                match connection.open(&head).await {
                    Ok(stream) => return Ok((stream, connection, token)),
                    // The connection has just closed and nothing was sent, so use another one. The balancer applies the
                    // backoff.
                    Err(_) => self.balancer.drop_connection(&connection),
                }
            }
        });
        let opened = opened.await;
        let (stream, connection, token) = opened
            .unwrap_or_else(|_| Err(login.refusal().unwrap_or_else(|| self.timeout_failure())))?;
        let origin = Origin {
            balancer: self.balancer.clone(),
            connection,
            token,
        };
        Ok((stream, origin))
    }

    /// The number of endpoints.
    pub(crate) fn endpoints(&self) -> usize {
        self.balancer.endpoints()
    }

    /// Refuses all later calls.
    pub(crate) fn close(&self) {
        self.balancer.close();
    }

    /// Adds the user's token and repeats the call with a new one if the server rejects it.
    async fn authorized(
        &self,
        mut head: Head,
        effect: Effect,
        message: &Bytes,
        last: &mut Attempt,
        login: &mut Attempt,
    ) -> Result<Bytes, Failure> {
        let mut renewals = 0;
        loop {
            let token = self.token(login).await?;
            head.token = self.token_header(token.as_ref());
            let failure = match self.attempts(&head, effect, message, last).await {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            match token {
                Some((auth, token))
                    if renewals < RENEWALS && Classification::of(&failure, effect).stale_token =>
                {
                    auth.invalidate(&token);
                    renewals += 1;
                    last.sent = false;
                }
                _ => return Err(failure),
            }
        }
    }

    fn token_header(&self, own: Option<&(Arc<Auth>, Token)>) -> Option<HeaderValue> {
        own.map_or(&self.relayed_token, |(_, token)| &token.header)
            .clone()
    }

    /// The token to send, if the client has a user. The first call that needs a token requests it. While that lasts,
    /// `login` has its attempts.
    async fn token(&self, login: &mut Attempt) -> Result<Option<(Arc<Auth>, Token)>, Failure> {
        let Some(auth) = &self.auth else {
            return Ok(None);
        };
        let with = |token| Some((auth.clone(), token));
        if let Some(token) = auth.token() {
            return Ok(with(token));
        }
        // A waiting thread does not take this lock, because it may be held up in the middle of a call.
        let _renewal = match self.driven_by {
            DrivenBy::Runtime => Some(auth.renewal.lock().await),
            DrivenBy::WaitingThread => None,
        };
        if let Some(token) = auth.token() {
            return Ok(with(token));
        }
        let header = self.authenticate(auth, login).await?;
        *login = Attempt::default();
        Ok(with(auth.store(header)))
    }

    /// Exchanges user and password for a token. `None` when the server has authentication disabled.
    async fn authenticate(
        &self,
        auth: &Auth,
        last: &mut Attempt,
    ) -> Result<Option<HeaderValue>, Failure> {
        let request = AuthenticateRequest {
            name: auth.credentials.user.clone(),
            password: auth.credentials.password.clone(),
        };
        let head = Head {
            path: rpc::AUTHENTICATE.path,
            requires_leader: true,
            token: None,
        };
        let message = frame::encode(&request)?;
        let effect = rpc::AUTHENTICATE.effect;
        let answer = match self.attempts(&head, effect, &message, last).await {
            Ok(answer) => answer,
            Err(Failure::Status { message, .. }) if message.contains("is not enabled") => {
                return Ok(None);
            }
            Err(Failure::Status { code, message }) => {
                return Err(Failure::NoToken { code, message });
            }
            Err(failure) => return Err(failure),
        };
        if let Some(connection) = &last.connection {
            auth.logged_in(connection);
        }
        let answer: AuthenticateResponse = frame::decode(answer)?;
        // The header is not marked as sensitive, so that HPACK sends its value only once per connection.
        HeaderValue::from_str(&answer.token).map(Some).map_err(|_| {
            Failure::InvalidResponse(
                "the server sent a token that is not a valid header value".to_owned(),
            )
        })
    }

    /// Tries until an attempt succeeds or must not be repeated.
    async fn attempts(
        &self,
        head: &Head,
        effect: Effect,
        message: &Bytes,
        last: &mut Attempt,
    ) -> Result<Bytes, Failure> {
        loop {
            let connection = self.balancer.connection(self.driven_by).await?;
            last.reads_before = connection.reads();
            last.connection = Some(connection.clone());
            last.number += 1;
            let begin = self.sink.as_ref().map(|_| Instant::now());
            let ended = connection
                .unary(head, message.clone(), &mut last.sent)
                .await
                .map_err(|failure| failure.of_request(message.len() - frame::PREFIX_BYTES));
            if let (Some(sink), Some(begin)) = (&self.sink, begin) {
                sink.get().attempt(&telemetry::Attempt {
                    rpc: head.path,
                    endpoint: connection.name(),
                    number: last.number,
                    duration: begin.elapsed(),
                    failure: ended.as_ref().err().map(|failure| {
                        let Classification { kind, outcome, .. } =
                            Classification::of(failure, effect);
                        Failed { kind, outcome }
                    }),
                });
            }
            let failure = match ended {
                Ok(answer) => {
                    self.balancer.answered(&connection);
                    return Ok(answer);
                }
                Err(failure) => failure,
            };
            let mut classification = Classification::of(&failure, effect);
            if self.may_have_moved(&failure, last) {
                classification.retryable = true;
                classification.endpoint_at_fault = true;
                self.balancer.leave_cluster(&connection);
            } else if classification.endpoint_at_fault {
                self.balancer.eject(&connection);
            } else if matches!(failure, Failure::Unsent(_)) {
                self.balancer.drop_connection(&connection);
            }
            if !classification.retryable {
                return Err(failure);
            }
            last.sent = false;
            last.failures += 1;
            last.failure = Some(failure);
            // When another endpoint is used there is no need to wait. Without another one, the balancer waits.
            if !classification.endpoint_at_fault {
                sleep(ATTEMPTS.after(last.failures)).await;
            }
        }
    }

    /// Whether the call was not applied, and another cluster among the endpoints may serve it now or soon. After the alarm
    /// CORRUPT, the call tries each endpoint once, and goes on only if it has met a standby.
    fn may_have_moved(&self, failure: &Failure, last: &mut Attempt) -> bool {
        if failure.is_refused_by_role() {
            last.met_standby = true;
            return true;
        }
        failure.is_refused_by_alarm()
            && (last.met_standby
                || (last.failures as usize) + 1 < self.balancer.reachable_endpoints())
    }

    /// The deadline passed during an attempt.
    fn deadline_passed(&self, last: &mut Attempt) -> Failure {
        if !last.sent {
            return last
                .failure
                .take()
                .unwrap_or_else(|| self.timeout_failure());
        }
        if let (Some(auth), Some(connection)) = (&self.auth, &last.connection) {
            auth.timed_out(connection);
        }
        if let Some(connection) = &last.connection
            && connection.reads() == last.reads_before
            && self.balancer.endpoints() > 1
        {
            // No data has arrived since the attempt began. Keepalive may need longer to be certain, but the next call
            // should already use another endpoint.
            self.balancer.eject(connection);
        }
        Failure::TimedOut { sent: true }
    }

    /// The failure of a call whose deadline passed before it was sent: the latest connection failure, if there is one.
    pub(crate) fn timeout_failure(&self) -> Failure {
        let unreachable = self.balancer.last_failure();
        unreachable.unwrap_or(Failure::TimedOut { sent: false })
    }
}

/// The current attempt, and the failures before it.
#[derive(Default)]
struct Attempt {
    connection: Option<Arc<Connection>>,
    /// The server may have seen the request and has not rejected it.
    sent: bool,
    /// Counts from 1.
    number: u32,
    /// The connection's data counter when the attempt began.
    reads_before: u64,
    failures: u32,
    failure: Option<Failure>,
    /// An endpoint has refused because of its role.
    met_standby: bool,
}

impl Attempt {
    /// Why a member last refused a login that is still being tried, such as for the lack of a leader. A failure that
    /// leaves an outcome open is not passed on, because the call behind the login was never sent.
    fn refusal(&mut self) -> Option<Failure> {
        self.failure.take_if(|failure| {
            Classification::of(failure, Effect::WriteWithReads).outcome == Outcome::NotApplied
        })
    }

    /// The endpoint; empty when no connection was established.
    fn endpoint(&self) -> &str {
        self.connection
            .as_ref()
            .map_or("", |connection| connection.name())
    }
}
