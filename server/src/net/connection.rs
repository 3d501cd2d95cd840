//! Serves one client connection, in one task. [`http1`] serves HTTP/1.1. HTTP/2 is served here,
//! with `h2`: in each round, the task collects the calls that have arrived, passes them to the
//! handler, and then writes everything in one go, so that one write carries many responses.
//!
//! A connection is closed when the client disconnects or stops responding to pings, when an
//! operator disconnects it or revokes its certificate, when its calls have ended after the member
//! sent it away, or some time after the member begins to stop.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use h2::server::{Builder, Connection, SendResponse};
use h2::{Reason, RecvStream};
use http::{Method, Request};
use keystead_tls::{AcceptedSocket, Socket};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::watch;
use tokio::time::timeout;

use super::backlog::Backlog;
use super::call::Call;
use super::drain::Departure;
use super::frames::{
    BufferedSocket, PingLimit, StreamWindows, TOO_MANY_PINGS, WriteBuffer, write_buffered,
};
use super::grpc;
use super::http_request::{Http2Body, HttpRequest, RequestBody};
use super::library::Library;
use super::liveness::Probe;
use super::loopback::Loopback;
use super::protocol::{Protocol, detect};
use super::reception::{admit, goaway_due};
use super::request_budget::{Gate, RequestBudget};
use super::socket::{Client, ClientSocket};
use super::stall_guard::{STALLED, StallGuard};
use super::{
    ConnectionLimits, HANDSHAKE_TIMEOUT, HEADERS_BYTES, Handler, SMALL_FRAMES_BUDGET_BYTES,
    Traffic, http1, http2, rejection,
};
use crate::client_certificates::InUse;
use crate::metrics::ClientMeter;
use crate::threads::task::spawn_local;

/// The full flow-control window of a stream. A request of the default maximum size fits without
/// waiting.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// The flow-control window of a connection. It has room for several such requests.
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// How much one stream may queue before [`Outgoing::ready`](super::grpc::Outgoing::ready) waits.
const SEND_BUFFER_BYTES: usize = 1 << 20;
/// The most streams on one connection, whatever the configuration allows. Each costs about a
/// kilobyte. A client that needs more waits or opens another connection.
const MAX_STREAMS: u32 = 1 << 16;
/// Streams that a client may open and reset before the server looks at them. etcd's clients cancel
/// streams by the ten thousand, and h2's default limit would close their connections.
const RESET_STREAMS: usize = 1 << 17;
const NO_HANDSHAKE: &str = "the client connected and did not begin to speak HTTP in time";
/// The most calls collected in one round. This limits how long the first one waits.
const BATCH_CALLS: usize = 256;
/// The drain does not wait for a client that has not acknowledged its GOAWAY in this time.
const GOAWAY_TIMEOUT: Duration = Duration::from_secs(2);
/// A connection is a spare while its latest call has this header.
const SPARE: &str = "keystead-spare";
/// How long a spare may delay a stop. A call may be crossing its GOAWAY.
const SPARE_GRACE: Duration = Duration::from_millis(250);

type NewCall = (Request<RecvStream>, SendResponse<Bytes>);

/// Serves a connection until it ends.
///
/// # Errors
/// The runtime could not register the socket. Nothing was read.
pub(super) async fn serve(
    accepted: AcceptedSocket,
    traffic: Traffic,
    limits: Rc<ConnectionLimits>,
    handler: Rc<impl Handler>,
    stopping: watch::Receiver<bool>,
) -> io::Result<()> {
    let mut client = Client {
        address: accepted.socket.remote_address(),
        common_name: None,
        holder: None,
        certificate: None,
        encrypted: accepted.session.is_some(),
        is_gateway: false,
    };

    let session = accepted.session.as_ref();
    client.certificate = session.and_then(|it| limits.certificates.connected(it).map(Arc::new));
    let socket: ClientSocket = match (accepted.session, accepted.socket) {
        (None, Socket::Tcp(socket)) => Box::new(TcpStream::from_std(socket)?),
        (None, Socket::Unix(socket)) => Box::new(UnixStream::from_std(socket)?),
        (Some(session), socket) => {
            client.common_name.clone_from(&session.client().common_name);
            client.holder.clone_from(&session.client().holder);
            Box::new(session.attach(socket).await?)
        }
    };
    let socket = Box::new(StallGuard::new(
        socket,
        client.address,
        limits.budget.clone(),
    ));

    let meter = handler.connected(client.address);
    let (remote, revoked) = (
        client.address,
        limits.revocations.revoked(client.holder.clone()),
    );
    tokio::select! {
        // No request is read after the revocation.
        biased;
        () = revoked => rejection::connection(remote, &"the client's certificate was revoked"),
        () = meter.disconnected() => {}
        () = detect_and_serve(socket, traffic, client, meter.clone(), limits, handler, stopping) => {}
    }
    Ok(())
}

async fn detect_and_serve(
    socket: ClientSocket,
    traffic: Traffic,
    client: Client,
    meter: Rc<ClientMeter>,
    limits: Rc<ConnectionLimits>,
    handler: Rc<impl Handler>,
    mut stopping: watch::Receiver<bool>,
) {
    let detected = tokio::select! {
        detected = timeout(HANDSHAKE_TIMEOUT, detect(socket)) => detected,
        _ = stopping.wait_for(|stop| *stop) => return,
    };
    let remote = client.address;
    let (protocol, socket) = match detected {
        Ok(Ok(detected)) => detected,
        // The client closed the connection, as a health check of the port does.
        Ok(Err(_)) => return,
        Err(_) => return rejection::connection(remote, &NO_HANDSHAKE),
    };

    // As in etcd, the common name in a client's certificate does not identify a user at the
    // gateway.
    let caller = Client {
        address: remote,
        holder: client.holder.clone(),
        is_gateway: true,
        ..Client::default()
    };
    let services = || {
        loopback(
            caller.clone(),
            meter.clone(),
            limits.clone(),
            handler.clone(),
            stopping.clone(),
        )
    };

    match (protocol, traffic) {
        (Protocol::Http1, Traffic::All | Traffic::Http | Traffic::Metrics) => {
            if let Err(error) =
                http1::serve(socket, traffic, client, services(), handler, stopping).await
            {
                rejection::connection(remote, &error);
            }
        }
        (Protocol::Tls, _) => {
            rejection::connection(remote, &"the client uses TLS, and this address does not");
            // TLS libraries recognize HTTP's status 400, and tell their user what is wrong.
            let _refused =
                http1::serve(socket, traffic, client, services(), handler, stopping).await;
        }
        (Protocol::Http2, Traffic::All | Traffic::Http | Traffic::Metrics) if client.encrypted => {
            let plain = PlainHttp {
                traffic,
                client: client.clone(),
                services: services(),
            };
            serve_http2(
                socket,
                client,
                meter,
                Some(plain),
                limits,
                handler,
                stopping,
            )
            .await;
        }
        // As in etcd, HTTP/2 without TLS is only for gRPC.
        (Protocol::Http2, Traffic::All | Traffic::Grpc) => {
            serve_http2(socket, client, meter, None, limits, handler, stopping).await;
        }
        // As in etcd, the connection is closed without a response.
        (Protocol::Http1, Traffic::Grpc) => {
            rejection::connection(
                remote,
                &"the client uses HTTP/1.1, and this address serves only gRPC",
            );
        }
        (Protocol::Http2, Traffic::Http | Traffic::Metrics) => {
            rejection::connection(
                remote,
                &"the client uses gRPC or HTTP/2, and this address serves only HTTP/1.1",
            );
        }
    }
}

/// The connection through which the gateway calls the services for one client.
fn loopback(
    client: Client,
    meter: Rc<ClientMeter>,
    limits: Rc<ConnectionLimits>,
    handler: Rc<impl Handler>,
    stopping: watch::Receiver<bool>,
) -> Rc<Loopback> {
    Rc::new(Loopback::new(limits.clone(), move |socket| {
        let (limits, handler, stopping) = (limits.clone(), handler.clone(), stopping.clone());
        spawn_local(serve_http2(
            socket,
            client.clone(),
            meter.clone(),
            None,
            limits,
            handler,
            stopping,
        ));
    }))
}

/// Serves an HTTP/2 connection until it ends.
async fn serve_http2(
    socket: ClientSocket,
    client: Client,
    meter: Rc<ClientMeter>,
    plain_http: Option<PlainHttp>,
    limits: Rc<ConnectionLimits>,
    handler: Rc<impl Handler>,
    mut stopping: watch::Receiver<bool>,
) {
    let mut reception = limits.reception.clone();
    let admitted = tokio::select! {
        biased;
        admitted = admit(socket, &mut reception) => admitted,
        _ = stopping.wait_for(|stop| *stop) => None,
    };
    let Some(socket) = admitted else { return };
    let may_leave = !client.is_gateway
        && plain_http
            .as_ref()
            .is_none_or(|it| it.traffic != Traffic::Metrics);

    let small_bytes = limits.budget.small_request_bytes() as u32;
    let windows = Rc::new(StreamWindows::new(small_bytes, STREAM_WINDOW_BYTES));
    let (socket, write_buffer) =
        write_buffered(socket, (!client.is_gateway).then(|| windows.clone()));
    let handshake = timeout(HANDSHAKE_TIMEOUT, builder(&limits).handshake(socket));
    let http = match handshake.await {
        Ok(Ok(http)) => http,
        Ok(Err(error)) => return log_if_refused(client.address, &error),
        Err(_) => return rejection::connection(client.address, &NO_HANDSHAKE),
    };

    let mut connection = Served::new(
        http,
        write_buffer,
        windows,
        client,
        meter,
        limits.clone(),
        handler,
    );
    connection.plain_http = plain_http;

    let registration = limits.drain.register();
    connection.departure = may_leave.then(|| registration.departure.clone());

    let library = connection.library.clone();
    let sent_away = goaway_due(reception, &library, &limits.drain, &registration.departure);
    let mut sent_away = pin!(sent_away.fuse());
    let mut expiry_nears = Box::pin(reconnection_due(connection.client.certificate.clone()));
    loop {
        tokio::select! {
            () = poll_fn(|cx| connection.poll(cx)) => return,
            () = &mut sent_away, if may_leave => connection.http.graceful_shutdown(),
            certificate = &mut expiry_nears => {
                connection.ask_for_new_handshake(&certificate);
                expiry_nears.set(reconnection_due(Some(certificate)));
            }
            () = registration.departure.turn() => connection.depart(&registration.departure),
            _ = stopping.wait_for(|stop| *stop) => break,
        }
    }
    connection.http.graceful_shutdown();
    let is_spare = || registration.departure.is_spare.load(Relaxed);
    if is_spare() {
        let closed = timeout(SPARE_GRACE, poll_fn(|cx| connection.poll(cx))).await;
        if closed.is_ok() || is_spare() {
            return;
        }
    }
    // Calls that are still open after this time are cut off, because watches never end by
    // themselves.
    let _cut_off = timeout(limits.grace, poll_fn(|cx| connection.poll(cx))).await;
}

async fn reconnection_due(certificate: Option<Arc<InUse>>) -> Arc<InUse> {
    let Some(certificate) = certificate else {
        return std::future::pending().await;
    };
    certificate
        .reconnection_due(std::time::SystemTime::now)
        .await;
    certificate
}

/// Logs the error that has ended a connection, unless the client has ended it.
fn log_if_refused(remote: Option<SocketAddr>, error: &h2::Error) {
    let Some(code) = error.reason().filter(|_| error.is_library()) else {
        return;
    };
    let cause = match code {
        Reason::ENHANCE_YOUR_CALM => "the headers are too large, or too many frames are unread",
        _ => code.description(),
    };
    rejection::connection(remote, &format_args!("invalid HTTP/2: {cause}"));
}

/// Logs a request that h2 has refused. h2 names the exact cause only in its own debug log.
fn log_refused_stream(remote: Option<SocketAddr>, code: Reason) {
    let cause = match code {
        Reason::REFUSED_STREAM => {
            "the connection has too many open streams, or the member is out of service"
        }
        grpc::STALLED => return rejection::request(remote, &STALLED),
        Reason::PROTOCOL_ERROR => "the request is malformed, or its headers are too large",
        _ => code.description(),
    };
    let hint = "--log-level=debug shows more";
    rejection::request(remote, &format_args!("{cause} (HTTP/2 {code:?}); {hint}"));
}

/// Serves the requests of an HTTP/2 connection that are not gRPC calls.
struct PlainHttp {
    /// [`Traffic::Http`] and [`Traffic::Metrics`] serve no gRPC.
    traffic: Traffic,
    client: Client,
    services: Rc<Loopback>,
}

impl PlainHttp {
    fn takes(&self, request: &Request<RecvStream>) -> bool {
        self.traffic != Traffic::All || !http2::is_grpc(request.headers())
    }

    fn start(
        &self,
        handler: &impl Handler,
        windows: Rc<StreamWindows>,
        (request, respond): NewCall,
    ) {
        let (head, body) = request.into_parts();
        let only_head = head.method == Method::HEAD;
        let response = handler.respond(HttpRequest {
            head,
            body: RequestBody::Http2(Http2Body::new(body, windows)),
            traffic: self.traffic,
            client: self.client.clone(),
            services: self.services.clone(),
        });
        let pool = self.services.budget().responses.clone();
        spawn_local(http2::respond(response, respond, only_head, pool));
    }
}

struct Served<H> {
    http: Connection<BufferedSocket, Bytes>,
    write_buffer: WriteBuffer,
    limits: Rc<ConnectionLimits>,
    handler: Rc<H>,
    meter: Rc<ClientMeter>,
    client: Client,
    /// None if all requests are gRPC calls.
    plain_http: Option<PlainHttp>,
    windows: Rc<StreamWindows>,
    request_budget: Rc<RequestBudget>,
    backlog: Rc<Backlog>,
    batch: Vec<NewCall>,
    probe: Option<Probe>,
    ping_limit: PingLimit,
    /// None until the first request.
    library: Rc<Cell<Option<Library>>>,
    departure: Option<Arc<Departure>>,
}

impl<H: Handler> Served<H> {
    fn new(
        mut http: Connection<BufferedSocket, Bytes>,
        write_buffer: WriteBuffer,
        windows: Rc<StreamWindows>,
        client: Client,
        meter: Rc<ClientMeter>,
        limits: Rc<ConnectionLimits>,
        handler: Rc<H>,
    ) -> Self {
        let probe = http
            .ping_pong()
            .map(|pings| Probe::new(pings, limits.keepalive));
        Self {
            http,
            write_buffer,
            ping_limit: PingLimit::new(limits.keepalive.min_time),
            request_budget: RequestBudget::new(limits.budget.clone(), windows.clone()),
            windows,
            backlog: Backlog::new(limits.budget.clone()),
            limits,
            meter,
            handler,
            client,
            plain_http: None,
            library: Rc::default(),
            departure: None,
            batch: Vec::new(),
            probe,
        }
    }

    /// Sends the client to another member. Most libraries move only their new calls after a GOAWAY,
    /// so their streams must end with it.
    fn depart(&mut self, departure: &Departure) {
        self.http.graceful_shutdown();
        match &mut self.probe {
            Some(probe) if self.library.get() == Some(Library::Keystead) => {
                probe.hurry(GOAWAY_TIMEOUT)
            }
            _ => departure.end_streams(),
        }
    }

    /// Sends GOAWAY to a client that then reconnects at once, with its current certificate files.
    /// No stream ends. Other libraries keep a certificate in memory for as long as its connection.
    fn ask_for_new_handshake(&mut self, certificate: &InUse) {
        if self.library.get().is_some_and(Library::is_go) {
            // Its streams keep this connection open.
            certificate.superseded();
            self.http.graceful_shutdown();
        } else if self.library.get() == Some(Library::Keystead) && self.http.has_streams() {
            self.http.graceful_shutdown();
        }
    }

    /// Starts to close the connection if the client pings too often. Returns true if it does.
    fn limit_pings(&mut self) -> bool {
        let pings = self.write_buffer.take_pings();
        if pings == 0 {
            return false;
        }
        let now = std::time::Instant::now();
        for _ in 0..pings {
            let (has_calls, was_sent) = (self.http.has_streams(), self.write_buffer.take_sent());
            if self.ping_limit.is_exceeded(now, has_calls, was_sent) {
                let cause = "the client pings more often than --grpc-keepalive-min-time allows";
                rejection::connection(self.client.address, &cause);
                self.write_buffer.explain_goaway(TOO_MANY_PINGS);
                self.http.abrupt_shutdown(Reason::ENHANCE_YOUR_CALM);
                return true;
            }
        }
        false
    }

    /// Runs one round and writes its output. Ready when the connection has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.write_buffer.hold();
        let mut turn = self.poll_turn(cx);
        if turn.is_pending() && self.limit_pings() {
            turn = self.poll_turn(cx);
        }
        if let Some(code) = self.write_buffer.take_refusal() {
            log_refused_stream(self.client.address, code);
        }
        let released = self.write_buffer.poll_release(cx);
        self.backlog.set_blocked(released.is_pending());
        match released {
            Poll::Ready(Err(_)) => Poll::Ready(()),
            // If the write is pending, the socket wakes this task when it can take more.
            Poll::Ready(Ok(())) | Poll::Pending => turn,
        }
    }

    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(probe) = &mut self.probe
            && probe.poll_dead(cx).is_ready()
        {
            return Poll::Ready(());
        }
        loop {
            let ended = self.poll_batch(cx).is_ready();
            if self.batch.is_empty() {
                return if ended {
                    Poll::Ready(())
                } else {
                    Poll::Pending
                };
            }
            self.start_calls();
        }
    }

    /// Collects the calls that have arrived. Ready when the connection has ended.
    fn poll_batch(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.batch.len() < BATCH_CALLS {
            if !self.backlog.has_room(cx) {
                if let Err(error) = ready!(self.http.poll_closed(cx)) {
                    log_if_refused(self.client.address, &error);
                }
                return Poll::Ready(());
            }
            match ready!(self.http.poll_accept(cx)) {
                Some(Ok(accepted)) => self.batch.push(accepted),
                Some(Err(error)) => {
                    log_if_refused(self.client.address, &error);
                    return Poll::Ready(());
                }
                None => return Poll::Ready(()),
            }
        }
        Poll::Pending
    }

    fn start_calls(&mut self) {
        let now = std::time::Instant::now();
        for (request, respond) in self.batch.drain(..) {
            let library = Library::of(&self.write_buffer.greeting(), request.headers());
            if let Some(departure) = &self.departure {
                let marker = request.headers().get(SPARE);
                departure
                    .is_spare
                    .store(marker.is_some_and(|it| it == "true"), Relaxed);
            }
            self.library.set(self.library.get().or(Some(library)));
            if let Some(plain) = &self.plain_http
                && plain.takes(&request)
            {
                plain.start(&*self.handler, self.windows.clone(), (request, respond));
                continue;
            }

            let meter = self
                .meter
                .begin(request.uri().path(), request.headers(), now);
            let call = Call::accept(
                request,
                respond,
                self.limits.max_message_bytes,
                (!self.client.is_gateway).then(|| Gate::new(self.request_budget.clone())),
                self.backlog.clone(),
                meter,
            );

            match call {
                Ok(mut call) => {
                    call.metadata.departure.clone_from(&self.departure);
                    call.metadata.address = self.client.address;
                    call.metadata.holder.clone_from(&self.client.holder);
                    if !call.metadata.through_gateway {
                        call.metadata
                            .common_name
                            .clone_from(&self.client.common_name);
                    }
                    call.metadata.through_gateway |= self.client.is_gateway;
                    if !call.metadata.through_gateway {
                        call.metadata.library = library;
                    }
                    self.handler.handle(call);
                }
                Err(status) => rejection::request(self.client.address, &status.message),
            }
        }
    }
}

fn builder(limits: &ConnectionLimits) -> Builder {
    let mut builder = Builder::new();
    builder
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .max_header_list_size(HEADERS_BYTES as u32)
        .max_concurrent_streams(limits.max_concurrent_streams.min(MAX_STREAMS))
        .max_concurrent_reset_streams(RESET_STREAMS)
        .max_pending_accept_reset_streams(RESET_STREAMS)
        .max_local_error_reset_streams(None)
        .reset_stream_duration(Duration::ZERO)
        .data_frame_budget(SMALL_FRAMES_BUDGET_BYTES);
    builder
}
