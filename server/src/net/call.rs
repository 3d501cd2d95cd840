//! A call from a client, and the single response that it gets. The connection creates a [`Call`]
//! and passes it to the [`Handler`](super::Handler). This file checks gRPC's rules for requests
//! before any service sees the call.

use std::rc::Rc;
use std::str;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use h2::RecvStream;
use h2::server::SendResponse;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Uri};
use keystead_state::Refusal;

use super::backlog::Backlog;
use super::grpc::{self, Closed, Incoming, Metadata, Outgoing, PREFIX_BYTES};
use super::request_budget::Gate;
use crate::budget::{GRPC_COPIES, JSON_COPIES, SMALL_RESPONSE_BYTES, Share};
use crate::error::{Code, GrpcStatus};
use crate::metrics::CallMeter;
use crate::threads::task::spawn_local;
use crate::top::ConnectionLoad;

/// What an unsent response costs in addition to its bytes, for its stream, headers and task.
const RESPONSE_OVERHEAD_BYTES: usize = 1 << 10;

/// A call that has no response yet.
pub struct Call {
    /// The request's headers that services use.
    pub metadata: Metadata,
    /// The other headers are not kept, because they may be large and the call may wait.
    uri: Uri,
    incoming: Incoming,
    responder: Responder,
}

/// Sends the response to one call. Dropping it without a response resets the stream.
pub struct Responder {
    respond: SendResponse<Bytes>,
    backlog: Rc<Backlog>,
    /// The memory of a large request, and that which is reserved for the response.
    memory: Vec<Share>,
    is_for_gateway: bool,
    meter: CallMeter,
}

impl Call {
    /// Creates a call from an HTTP/2 request. A request that breaks gRPC's rules is refused here.
    /// Only the calls of the member's own gateway have no `gate`.
    ///
    /// # Errors
    /// The status with which the request was refused.
    pub(super) fn accept(
        request: Request<RecvStream>,
        respond: SendResponse<Bytes>,
        max_message_bytes: usize,
        gate: Option<Gate>,
        backlog: Rc<Backlog>,
        meter: CallMeter,
    ) -> Result<Self, GrpcStatus> {
        let (parts, body) = request.into_parts();
        let responder = Responder {
            respond,
            backlog,
            memory: Vec::new(),
            is_for_gateway: gate.is_none(),
            meter,
        };
        match read_head(&parts, &responder.meter) {
            Ok((metadata, encoding)) => {
                let gzip = encoding == Encoding::Gzip;
                let incoming = Incoming::new(body, max_message_bytes, gzip, gate);
                Ok(Self {
                    metadata,
                    incoming,
                    responder,
                    uri: parts.uri,
                })
            }
            Err((http, status)) => {
                responder.refuse_with(http, &status);
                Err(status)
            }
        }
    }

    /// The path `/service/method` from the request.
    pub fn path(&self) -> &str {
        self.uri.path()
    }

    /// The counters of the call's connection.
    pub(crate) fn connection(&self) -> Arc<ConnectionLoad> {
        self.responder.meter.connection()
    }

    /// Sets [`Metadata::credential`], from the token or the certificate.
    pub(crate) fn note_credential(&mut self) {
        let (metadata, meter) = (&mut self.metadata, &mut self.responder.meter);
        let (token, common_name) = (metadata.token.as_deref(), metadata.common_name.as_ref());
        metadata.credential = meter.present(token, common_name);
    }

    /// Reads the message of a unary call and passes it to `then`. Usually the message has already
    /// arrived, and `then` runs at once; otherwise it runs in a task of its own. A call without a
    /// message is refused.
    pub fn unary(mut self, then: impl FnOnce(Bytes, Metadata, Responder) + 'static) {
        self.incoming.expect_unary();
        self.with_message(GrpcStatus::NO_MESSAGE, then);
    }

    /// Reads what has arrived of a unary call's message. Ready when [`Call::unary`] will not wait.
    pub fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.incoming.expect_unary();
        ready!(self.incoming.poll_prefetch(cx));
        self.responder.keep_memory_of(&mut self.incoming);
        Poll::Ready(())
    }

    /// The message that [`Call::poll_message`] has read, if it is valid.
    pub fn message(&self) -> Option<&Bytes> {
        self.incoming.prefetched()
    }

    /// Waits while too many responses on the call's connection are unsent.
    ///
    /// # Errors
    /// Too many calls wait.
    pub async fn room_for_response(&mut self) -> Result<(), Refusal> {
        self.responder.room_for_response().await
    }

    /// Like [`Call::unary`], for a server-streaming call. grpc-go has other errors for these.
    pub fn server_stream(self, then: impl FnOnce(Bytes, Metadata, Responder) + 'static) {
        self.with_message(GrpcStatus::NO_MESSAGE_FOR_STREAM, then);
    }

    fn with_message(
        mut self,
        missing: GrpcStatus,
        then: impl FnOnce(Bytes, Metadata, Responder) + 'static,
    ) {
        let mut unregistered = Context::from_waker(Waker::noop());
        match self.incoming.poll_message(&mut unregistered) {
            Poll::Ready(message) => {
                self.responder.keep_memory_of(&mut self.incoming);
                pass_on(message, &missing, self.metadata, self.responder, then);
            }
            Poll::Pending => self.await_message(missing, Box::new(then)),
        }
    }

    /// Not generic, so that the task is compiled once for all methods.
    fn await_message(self, missing: GrpcStatus, then: Box<dyn FnOnce(Bytes, Metadata, Responder)>) {
        let Self {
            metadata,
            mut incoming,
            mut responder,
            ..
        } = self;
        spawn_local(async move {
            let message = message_within(metadata.timeout, &mut incoming).await;
            responder.keep_memory_of(&mut incoming);
            if message.is_ok()
                && let Err(refusal) = responder.room_for_response().await
            {
                return responder.refuse(&refusal.into());
            }
            pass_on(message, &missing, metadata, responder, then);
        });
    }

    /// Opens a streaming call, on which both sides may send many messages.
    ///
    /// # Errors
    /// [`Closed`] when the client is gone.
    pub fn stream(self) -> Result<(Metadata, Incoming, Outgoing), Closed> {
        let incoming = self.incoming.into_stream(self.responder.meter.received());
        Ok((self.metadata, incoming, self.responder.open()?))
    }

    /// Ready when the client is gone.
    pub fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<Closed> {
        self.responder.poll_closed(cx)
    }

    /// Refuses the call.
    pub fn refuse(self, status: &GrpcStatus) {
        self.responder.refuse(status);
    }
}

impl Responder {
    /// The unsent responses of the call's connection.
    pub(crate) fn backlog(&self) -> Rc<Backlog> {
        self.backlog.clone()
    }

    /// Notes that the call has granted a lease to its client.
    pub(crate) fn note_grant(&self, lease: i64) {
        self.meter.note_grant(lease);
    }

    /// How often the response is in memory before it is sent.
    pub(crate) fn copies(&self) -> usize {
        if self.is_for_gateway {
            JSON_COPIES
        } else {
            GRPC_COPIES
        }
    }

    /// Keeps memory that was reserved for the response until the call gets a response.
    pub(crate) fn keep(&mut self, memory: Option<Share>) {
        self.memory.extend(memory);
    }

    /// Counts a large request as a waiting call from now on, so that others can be let in. Call it
    /// before a wait that the member cannot end by itself.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`].
    pub(crate) fn begin_long_wait(&mut self) -> Result<(), Refusal> {
        if let Some(request) = self.memory.last() {
            self.memory = vec![self.backlog.budget.place_for_large(request.bytes())?];
        }
        Ok(())
    }

    fn keep_memory_of(&mut self, incoming: &mut Incoming) {
        self.memory.append(&mut incoming.take_memory());
    }

    async fn room_for_response(&mut self) -> Result<(), Refusal> {
        if self.backlog.is_full() {
            self.begin_long_wait()?;
            self.backlog.room().await;
        }
        Ok(())
    }

    /// Responds with one message and the status OK. The message must have its prefix, as
    /// [`grpc::framed`] creates it.
    pub fn respond(mut self, framed: Bytes) {
        self.meter.sent(&framed);
        self.meter.end(Code::Ok, &framed[PREFIX_BYTES..]);

        let (pool, bytes) = (
            &self.backlog.budget.responses,
            framed.len() + RESPONSE_OVERHEAD_BYTES,
        );
        let is_small = framed.len() <= SMALL_RESPONSE_BYTES;
        // The reserved share is reused, because the pool must know whether it has overtaken another
        // call.
        let reserved = self.memory.pop_if(|share| share.is_of(pool));
        let framed = match reserved {
            _ if is_small => framed,
            Some(share) => share.attach(framed),
            None => pool.count(framed),
        };

        let Some(mut outgoing) = grpc::send_response(&mut self.respond, framed) else {
            if is_small {
                self.backlog.count_if_blocked(bytes);
            }
            return;
        };

        outgoing.holds_memory_of(pool);
        let held = (
            is_small.then(|| pool.charge(bytes)),
            self.backlog.hold(bytes),
        );
        spawn_local(async move {
            outgoing.finish_later(GrpcStatus::OK).await;
            drop(held);
        });
    }

    /// Refuses the call.
    pub fn refuse(mut self, status: &GrpcStatus) {
        self.meter.end_with(status);
        grpc::refuse(&mut self.respond, status);
    }

    /// Refuses the call in HTTP/2, which tells the client's transport that it has not run. `status`
    /// is only counted.
    pub(crate) fn refuse_stream(mut self, status: &GrpcStatus) {
        self.meter.end_with(status);
        self.respond.send_reset(h2::Reason::REFUSED_STREAM);
    }

    /// Refuses a request that is not gRPC, with an HTTP status as well.
    fn refuse_with(mut self, http: StatusCode, status: &GrpcStatus) {
        self.meter.end_with(status);
        grpc::refuse_with(&mut self.respond, http, status);
    }

    /// Opens a streaming response.
    ///
    /// # Errors
    /// [`Closed`] when the client is gone.
    pub fn open(mut self) -> Result<Outgoing, Closed> {
        Ok(Outgoing::open(&mut self.respond)?.counted_by(self.meter))
    }

    /// Ready when the client is gone.
    pub fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<Closed> {
        self.respond.poll_reset(cx).map(|_| Closed)
    }
}

async fn message_within(
    timeout: Option<Duration>,
    incoming: &mut Incoming,
) -> Result<Option<Bytes>, GrpcStatus> {
    let Some(timeout) = timeout else {
        return incoming.message().await;
    };
    let message = tokio::time::timeout(timeout, incoming.message()).await;
    message.map_err(|_| GrpcStatus::deadline_exceeded())?
}

fn pass_on(
    message: Result<Option<Bytes>, GrpcStatus>,
    missing: &GrpcStatus,
    metadata: Metadata,
    mut responder: Responder,
    then: impl FnOnce(Bytes, Metadata, Responder),
) {
    match message {
        Ok(Some(message)) => {
            responder.meter.take_request(&message);
            then(message, metadata, responder);
        }
        Ok(None) => responder.refuse(missing),
        Err(status) => responder.refuse(&status),
    }
}

/// How a client may send its messages.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Identity,
    Gzip,
}

/// Checks gRPC's rules for requests, with the codes and texts of grpc-go, and reads the headers
/// that services use.
fn read_head(
    parts: &Parts,
    meter: &CallMeter,
) -> Result<(Metadata, Encoding), (StatusCode, GrpcStatus)> {
    let has_grpc_content = || {
        let content = parts.headers.get(http::header::CONTENT_TYPE);
        content.is_some_and(|value| is_grpc_content(value.as_bytes()))
    };
    // A request with another content type is refused for that, below.
    if parts.method != Method::POST && has_grpc_content() {
        let text = format!(
            "Received a HEADERS frame with :method {:?} which should be POST",
            parts.method.as_str()
        );
        return Err((
            StatusCode::METHOD_NOT_ALLOWED,
            GrpcStatus::new(Code::Internal, text),
        ));
    }

    let mut is_grpc = false;
    let mut metadata = Metadata::default();
    let mut encoding = Encoding::Identity;
    let (mut authorization, mut version) = (None, None);
    for (name, value) in &parts.headers {
        match name.as_str() {
            "content-type" => is_grpc = is_grpc_content(value.as_bytes()),
            "grpc-timeout" => {
                let timeout = read_timeout(value.as_bytes());
                metadata.timeout = Some(timeout.map_err(|bad| (StatusCode::BAD_REQUEST, bad))?);
            }
            "grpc-encoding" => {
                encoding =
                    read_encoding(value.as_bytes()).map_err(|unknown| (StatusCode::OK, unknown))?;
            }
            "grpcgateway-accept" => metadata.through_gateway = true,
            "keystead-any-role" => metadata.accepts_any_role |= value.as_bytes() == b"true",
            "hasleader" => metadata.require_leader |= value.as_bytes() == b"true",
            "client-api-version" if str::from_utf8(value.as_bytes()).is_err() => {
                let text = "etcdserver: invalid client api version";
                return Err((StatusCode::OK, GrpcStatus::new(Code::InvalidArgument, text)));
            }
            "client-api-version" => version = version.or(Some(value)),
            // If a header occurs several times, the first one counts.
            "token" if metadata.token.is_none() => metadata.token = Some(read_token(value)),
            "authorization" if authorization.is_none() => authorization = Some(read_token(value)),
            _ => {}
        }
    }
    metadata.token = metadata.token.or(authorization);

    if is_grpc {
        meter.count_version(version);
        Ok((metadata, encoding))
    } else {
        Err((
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            wrong_content_type(&parts.headers),
        ))
    }
}

/// The call's token. Empty when the header is not valid text; an empty token matches no user.
fn read_token(value: &HeaderValue) -> Box<str> {
    let text = value.to_str().unwrap_or_default();
    text.strip_prefix("Bearer ").unwrap_or(text).into()
}

fn is_grpc_content(value: &[u8]) -> bool {
    match value.strip_prefix(b"application/grpc") {
        Some(rest) => matches!(rest.first(), None | Some(b'+' | b';')),
        None => false,
    }
}

fn wrong_content_type(headers: &HeaderMap) -> GrpcStatus {
    let given = headers
        .get(http::header::CONTENT_TYPE)
        .map(|value| value.as_bytes())
        .unwrap_or_default();
    let text = format!(
        "invalid gRPC request content-type {:?}",
        String::from_utf8_lossy(given)
    );
    GrpcStatus::new(Code::InvalidArgument, text)
}

fn read_timeout(value: &[u8]) -> Result<Duration, GrpcStatus> {
    grpc::parse_timeout(value).map_err(|error| {
        GrpcStatus::new(Code::Internal, format!("malformed grpc-timeout: {error}"))
    })
}

/// Reads the name of a compression. As in grpc-go, an unknown one is refused before any message is
/// read.
fn read_encoding(value: &[u8]) -> Result<Encoding, GrpcStatus> {
    match value {
        b"" | b"identity" => return Ok(Encoding::Identity),
        b"gzip" => return Ok(Encoding::Gzip),
        _ => {}
    }
    let name = String::from_utf8_lossy(value);
    let text = format!("grpc: Decompressor is not installed for grpc-encoding {name:?}");
    Err(GrpcStatus::new(Code::Unimplemented, text))
}
