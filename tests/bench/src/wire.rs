//! A minimal gRPC client over the `h2` crate. All workloads use it to keep the generator's CPU use
//! low: no tower, no codec layers, and no allocation per call except the message. It must never
//! retry or hide an error, because the report counts failed calls.

use std::future::poll_fn;
use std::io;
use std::net::{AddrParseError, SocketAddr};
use std::pin::Pin;
use std::rc::Rc;
use std::str::FromStr;
use std::task::{Context, Poll};

use anyhow::{Context as _, Result, bail};
use bytes::{BufMut, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{Ping, PingPong, RecvStream, SendStream};
use http::header::{CONTENT_TYPE, HeaderValue, TE};
use http::{HeaderMap, Method, Request, Uri};
use keystead_tls::{Allowed, Connector, ConnectorSettings, Protocols, Trust};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;

/// Length of gRPC's message prefix: one flag byte and a big-endian u32.
const PREFIX_BYTES: usize = 5;
/// Flow-control windows so large that the server never waits for a WINDOW_UPDATE.
const STREAM_WINDOW_BYTES: u32 = 16 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 256 << 20;

/// A member's client address. `https://` before it means TLS.
#[derive(Clone, Copy, Debug)]
pub struct Server {
    address: SocketAddr,
    encrypted: bool,
}

impl FromStr for Server {
    type Err = AddrParseError;

    fn from_str(text: &str) -> Result<Server, AddrParseError> {
        let encrypted = text.strip_prefix("https://");
        Ok(Server {
            address: encrypted.unwrap_or(text).parse()?,
            encrypted: encrypted.is_some(),
        })
    }
}

/// The gRPC code and message of a failed call.
#[derive(Debug, thiserror::Error)]
#[error("grpc status {code}: {message}")]
pub struct Status {
    pub code: u32,
    pub message: String,
}

/// An RPC method with its URI and headers, which are built once.
#[derive(Clone)]
pub struct Rpc {
    uri: Uri,
    headers: HeaderMap,
}

impl Rpc {
    /// `path` is `/package.Service/Method`.
    pub fn new(server: Server, path: &str) -> Result<Rpc> {
        let uri = format!("http://{}{path}", server.address)
            .parse()
            .context("server address")?;
        let mut headers = HeaderMap::with_capacity(2);
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(TE, HeaderValue::from_static("trailers"));
        Ok(Rpc { uri, headers })
    }

    fn request(&self) -> Request<()> {
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers.clone();
        request
    }
}

/// Encodes a message with gRPC's length prefix.
pub fn frame(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut buffer = BytesMut::with_capacity(PREFIX_BYTES + length);
    buffer.put_u8(0);
    buffer.put_u32(length as u32);
    message
        .encode(&mut buffer)
        .expect("the buffer was sized for the message");
    buffer.freeze()
}

/// An HTTP/2 connection. Clones share it.
#[derive(Clone)]
pub struct Connection {
    requests: SendRequest<Bytes>,
    /// Notified when data arrives, if the connection pings.
    received: Option<Rc<Notify>>,
}

impl Connection {
    /// Connects and spawns a local task that drives the connection. Any certificate is accepted.
    pub async fn open(server: Server) -> Result<Connection> {
        Self::connect(server, None).await
    }

    /// Like [`open`](Self::open), for a connection that pings as Go's gRPC client does to measure the
    /// bandwidth: whenever data arrives, unless its last ping is unanswered.
    pub async fn open_with_pings(server: Server) -> Result<Connection> {
        Self::connect(server, Some(Rc::default())).await
    }

    async fn connect(server: Server, received: Option<Rc<Notify>>) -> Result<Connection> {
        let Server { address, encrypted } = server;
        let socket = TcpStream::connect(address)
            .await
            .with_context(|| format!("connect to {address}"))?;
        socket.set_nodelay(true)?;
        if !encrypted {
            return Self::over(socket, received).await;
        }
        let tls = Connector::new(ConnectorSettings {
            revocation_list: None,
            trust: Trust::AnyServer,
            allowed: Allowed::default(),
            identity: None,
            server_name: None,
            protocols: Protocols::default(),
            alpn: vec!["h2".to_owned()],
        })?;
        Self::over(tls.connect("localhost", socket).await?, received).await
    }

    async fn over(
        socket: impl AsyncRead + AsyncWrite + Unpin + 'static,
        received: Option<Rc<Notify>>,
    ) -> Result<Connection> {
        let (requests, mut connection) = h2::client::Builder::new()
            .initial_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .handshake(Unvectored(socket))
            .await?;
        let pings = received.clone().zip(connection.ping_pong());
        tokio::task::spawn_local(async move {
            // The pending calls report the error.
            match pings {
                Some((received, pings)) => tokio::select! {
                    _ = connection => {}
                    () = ping_after_data(&received, pings) => {}
                },
                None => drop(connection.await),
            }
        });
        Ok(Connection { requests, received })
    }

    /// Makes a unary call. `message` has gRPC's prefix, the returned response has none.
    pub async fn call(&mut self, rpc: &Rpc, message: Bytes) -> Result<Bytes> {
        let mut stream = self.stream(rpc).await?;
        stream.send.send_data(message, true)?;
        let response = stream
            .next()
            .await?
            .context("the server ended a unary call without an answer")?;
        // Reads the status too: dropping the stream earlier would reset it.
        while stream.next().await?.is_some() {}
        Ok(response)
    }

    /// Opens a bidirectional stream.
    pub async fn stream(&mut self, rpc: &Rpc) -> Result<Stream> {
        poll_fn(|context| self.requests.poll_ready(context)).await?;
        let (response, send) = self.requests.send_request(rpc.request(), false)?;
        Ok(Stream {
            send,
            state: ResponseState::Waiting(response),
            messages: Deframer::default(),
            received: self.received.clone(),
        })
    }
}

/// Returns when the connection has failed.
async fn ping_after_data(received: &Notify, mut pings: PingPong) {
    loop {
        received.notified().await;
        if pings.ping(Ping::opaque()).await.is_err() {
            return;
        }
    }
}

/// A socket without vectored writes. With it, h2 combines frames of up to a kilobyte in one write;
/// otherwise it would make a system call for each frame from 256 bytes on.
struct Unvectored<S>(S);

impl<S: AsyncRead + Unpin> AsyncRead for Unvectored<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Unvectored<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

enum ResponseState {
    Waiting(ResponseFuture),
    Flowing(RecvStream),
    Ended,
}

/// An open call.
pub struct Stream {
    send: SendStream<Bytes>,
    state: ResponseState,
    messages: Deframer,
    received: Option<Rc<Notify>>,
}

impl Stream {
    /// Sends one framed message and leaves the stream open.
    pub fn send(&mut self, message: Bytes) -> Result<()> {
        Ok(self.send.send_data(message, false)?)
    }

    /// Closes the sending side. The server may still send messages.
    pub fn finish(&mut self) -> Result<()> {
        Ok(self.send.send_data(Bytes::new(), true)?)
    }

    /// Returns the next message, or `None` if the server has ended the call with OK.
    ///
    /// # Errors
    /// [`Status`] if the server has ended the call with another code.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            if let Some(message) = self.messages.next() {
                return Ok(Some(message));
            }
            let Some(body) = self.body().await? else {
                return Ok(None);
            };
            match poll_fn(|context| body.poll_data(context)).await {
                Some(chunk) => {
                    let chunk = chunk?;
                    body.flow_control().release_capacity(chunk.len())?;
                    self.messages.chunk = chunk;
                    if let Some(received) = &self.received {
                        received.notify_waiters();
                    }
                }
                None => {
                    let trailers = poll_fn(|context| body.poll_trailers(context)).await?;
                    self.state = ResponseState::Ended;
                    check_status(trailers.as_ref())?;
                    return Ok(None);
                }
            }
        }
    }

    async fn body(&mut self) -> Result<Option<&mut RecvStream>> {
        if let ResponseState::Waiting(response) = &mut self.state {
            let (head, body) = response.await?.into_parts();
            if head.headers.contains_key("grpc-status") {
                self.state = ResponseState::Ended;
                check_status(Some(&head.headers))?;
            } else {
                self.state = ResponseState::Flowing(body);
            }
        }
        match &mut self.state {
            ResponseState::Flowing(body) => Ok(Some(body)),
            _ => Ok(None),
        }
    }
}

/// Cuts messages out of a stream's chunks. Only a message that spans chunks is copied, and only
/// once.
#[derive(Default)]
struct Deframer {
    /// The begin of a message from earlier chunks.
    begun: Vec<u8>,
    /// What is left of the last chunk.
    chunk: Bytes,
}

impl Deframer {
    /// Returns the next message. After `None`, the chunk is used up.
    fn next(&mut self) -> Option<Bytes> {
        if self.begun.is_empty() && self.chunk.len() >= framed_bytes(&self.chunk) {
            let framed = self.chunk.split_to(framed_bytes(&self.chunk));
            return Some(framed.slice(PREFIX_BYTES..));
        }
        loop {
            let missing = framed_bytes(&self.begun) - self.begun.len();
            if missing == 0 {
                return Some(Bytes::from(std::mem::take(&mut self.begun)).slice(PREFIX_BYTES..));
            }
            if self.chunk.is_empty() {
                return None;
            }
            self.begun.reserve(missing);
            let part = self.chunk.split_to(missing.min(self.chunk.len()));
            self.begun.extend_from_slice(&part);
        }
    }
}

/// The length of the first message with its prefix, or that of the prefix while it is incomplete.
fn framed_bytes(bytes: &[u8]) -> usize {
    let prefix = bytes.first_chunk::<PREFIX_BYTES>();
    PREFIX_BYTES + prefix.map_or(0, |[_, length @ ..]| u32::from_be_bytes(*length) as usize)
}

fn check_status(headers: Option<&HeaderMap>) -> Result<()> {
    let text = |name| {
        headers
            .and_then(|all| all.get(name))
            .and_then(|value| value.to_str().ok())
    };
    match text("grpc-status").and_then(|code| code.parse().ok()) {
        Some(0) => Ok(()),
        Some(code) => Err(Status {
            code,
            message: text("grpc-message").unwrap_or_default().to_owned(),
        }
        .into()),
        None => bail!("the answer ended without a grpc-status"),
    }
}
