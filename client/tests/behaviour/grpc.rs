//! The server side of gRPC, which the scripted servers here and the simulated ones in
//! `src/simulation` share.

#![allow(dead_code, reason = "each of the two test programs uses a part")]

use std::future::{pending, poll_fn};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::pin;

use bytes::{BufMut, Bytes, BytesMut};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use h2::server::{Builder, SendResponse};
use h2::{Reason, RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Response};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

pub const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// A TCP port. Dropping it closes its connections too.
pub struct Listener {
    pub address: SocketAddr,
    task: AbortHandle,
}

impl Listener {
    /// Runs `serve` for each connection.
    pub async fn start<F>(
        address: SocketAddr,
        serve: impl Fn(TcpStream) -> F + Send + 'static,
    ) -> Listener
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let listener = TcpListener::bind(address).await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((socket, _)) = listener.accept().await {
                let _ = socket.set_nodelay(true);
                connections.spawn(serve(socket));
            }
        });
        let task = task.abort_handle();
        Listener { address, task }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub fn stop(&self) {
        self.task.abort();
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Serves one connection. All calls run inside this future, so they stop when it is no longer
/// polled.
pub async fn serve<F: Future>(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    max_streams: u32,
    handle: impl Fn(Rpc) -> F,
) -> Option<()> {
    serve_until(socket, max_streams, pending(), handle).await
}

/// Like [`serve`], with a graceful GOAWAY when `go_away` is ready.
pub async fn serve_until<F: Future>(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    max_streams: u32,
    go_away: impl Future<Output = ()>,
    handle: impl Fn(Rpc) -> F,
) -> Option<()> {
    let mut go_away = pin!(go_away.fuse());
    let handshake = Builder::new()
        .max_concurrent_streams(max_streams)
        .handshake(socket);
    let (mut connection, mut calls) = (handshake.await.ok()?, FuturesUnordered::new());
    loop {
        tokio::select! {
            accepted = connection.accept() => {
                let (request, respond) = accepted?.ok()?;
                let (head, body) = request.into_parts();
                calls.push(handle(Rpc {
                    method: head.uri.path().rsplit('/').next()?.to_owned(),
                    headers: head.headers,
                    observe: Box::new(|_| ()),
                    suffix: Vec::new(),
                    body,
                    received: BytesMut::new(),
                    respond,
                    response: None,
                }));
            }
            Some(_) = calls.next() => {}
            () = &mut go_away => connection.graceful_shutdown(),
        }
    }
}

/// A running call. Its methods return `None` when the client has ended it.
pub struct Rpc {
    /// Without its service.
    pub method: String,
    pub headers: HeaderMap,
    /// Gets the data in both directions.
    pub observe: Box<dyn Fn(&Bytes) + Send>,
    /// Encoded fields that are appended to the first response, and so override its own.
    pub suffix: Vec<u8>,
    body: RecvStream,
    received: BytesMut,
    respond: SendResponse<Bytes>,
    response: Option<SendStream<Bytes>>,
}

impl Rpc {
    /// The next message. None is lost when the future is dropped.
    pub async fn next(&mut self) -> Option<Bytes> {
        self.response()?;
        loop {
            if let [_, a, b, c, d, rest @ ..] = &self.received[..] {
                let length = u32::from_be_bytes([*a, *b, *c, *d]) as usize;
                if rest.len() >= length {
                    return Some(self.received.split_to(5 + length).freeze().slice(5..));
                }
            }
            let chunk = self.body.data().await?.ok()?;
            let _ = self.body.flow_control().release_capacity(chunk.len());
            (self.observe)(&chunk);
            self.received.extend_from_slice(&chunk);
        }
    }

    /// Sends [`framed`] messages.
    pub fn send(&mut self, mut frames: Bytes) -> Option<()> {
        if !self.suffix.is_empty() {
            let length = (frames.len() - 5 + self.suffix.len()) as u32;
            frames = [&[0][..], &length.to_be_bytes(), &frames[5..], &self.suffix]
                .concat()
                .into();
            self.suffix.clear();
        }
        (self.observe)(&frames);
        self.response()?.send_data(frames, false).ok()
    }

    /// Sends the last message and the status OK.
    pub fn finish(&mut self, frame: Bytes) -> Option<()> {
        self.send(frame)?;
        self.end((0, ""))
    }

    pub fn end(&mut self, (code, message): (impl Into<i32>, &'static str)) -> Option<()> {
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from(code.into()));
        trailers.insert("grpc-message", HeaderValue::from_static(message));
        self.response()?.send_trailers(trailers).ok()
    }

    /// Responds like a proxy, without a gRPC status.
    pub fn http_error(&mut self, status: u16) -> Option<()> {
        let response = Response::builder().status(status).body(()).ok()?;
        self.respond.send_response(response, true).ok().map(drop)
    }

    pub fn reset(&mut self) -> Option<()> {
        self.response()?.send_reset(Reason::INTERNAL_ERROR);
        None
    }

    pub async fn cancelled(&mut self) -> Option<()> {
        let response = self.response()?;
        let _ = poll_fn(|context| response.poll_reset(context)).await;
        None
    }

    fn response(&mut self) -> Option<&mut SendStream<Bytes>> {
        if self.response.is_none() {
            self.response = self.respond.send_response(Response::new(()), false).ok();
        }
        self.response.as_mut()
    }
}

/// A message with gRPC's prefix.
pub fn framed(message: &impl Message) -> Bytes {
    let mut frame = vec![0];
    frame.put_u32(message.encoded_len() as u32);
    frame.extend_from_slice(&message.encode_to_vec());
    frame.into()
}

pub fn decode<M: Message + Default>(message: Bytes) -> M {
    M::decode(message).expect("the client sends what the method takes")
}
