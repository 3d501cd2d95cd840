//! A gRPC server that follows a script for each request: it can reset streams, shut down, close
//! connections or hang at a defined point. It does not know any methods. It reads the key of a
//! request (field 1 of Put, Range and DeleteRange) and responds with a header, which is a valid
//! response to all of them.

use std::collections::{HashSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use keystead_client::ConnectOptions;
use keystead_client::mutex::Mutex;
use keystead_proto::etcdserverpb::{PutResponse, ResponseHeader};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::grpc::{ANY_PORT, Listener, framed};

const PREFACE_BYTES: usize = 24;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// HTTP/2 error codes.
pub const INTERNAL_ERROR: u32 = 2;
pub const REFUSED_STREAM: u32 = 7;
pub const CANCEL: u32 = 8;
pub const ENHANCE_YOUR_CALM: u32 = 11;

/// What the server does with a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Act {
    /// Run it and respond.
    Response,
    /// Run it, and respond to it after the client has responded to a ping.
    ResponsePonged,
    /// Execute the request, and send its response only after the client has cancelled the call.
    ResponseCancelled,
    /// Run it and respond with these messages and status OK.
    Messages(Vec<Bytes>),
    /// Refuse it with this code and message, without running it.
    Refuse(i32, &'static str),
    /// Run it, but respond with this code and message.
    Fail(i32, &'static str),
    /// Reset the stream when the request begins, without running it.
    ResetHead(u32),
    /// Run it and reset the stream.
    Reset(u32),
    /// Send GOAWAY that excludes this stream, without running it.
    GoAwayBefore,
    /// Run it, send GOAWAY for newer streams, and respond.
    GoAwayAfter,
    /// Close the connection when the request begins.
    DropAtHead,
    /// Run it and close the connection without a response.
    DropAfter,
    /// Run it, respond to the message, and close the connection before the status.
    DropBeforeStatus,
    /// Run it and never respond, but keep the connection alive.
    Ignore,
    /// Run it, and send nothing more on this connection, not even responses to pings.
    BlackHole,
    /// Respond like a proxy whose backend is down.
    Http503,
}

impl Act {
    /// Whether the request runs.
    pub fn runs(&self) -> bool {
        !matches!(
            self,
            Act::Refuse(..)
                | Act::ResetHead(_)
                | Act::GoAwayBefore
                | Act::DropAtHead
                | Act::Http503
        )
    }
}

/// A running server.
pub struct Fake {
    listener: Listener,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    script: Mutex<VecDeque<Act>>,
    /// The keys of the requests that ran, in order.
    ran: Mutex<Vec<Bytes>>,
    /// The action for each received request, in order.
    acts: Mutex<Vec<Act>>,
    connections: Mutex<usize>,
    /// New connections get no response.
    is_full: Mutex<bool>,
    pings: Mutex<usize>,
}

impl Fake {
    /// Starts a server. Requests after the end of the script get a response normally.
    pub async fn start(script: impl IntoIterator<Item = Act>) -> Fake {
        Fake::start_at(ANY_PORT, script).await
    }

    /// Starts a server on a given address.
    pub async fn start_at(address: SocketAddr, script: impl IntoIterator<Item = Act>) -> Fake {
        let shared = Arc::new(Shared {
            script: Mutex::new(script.into_iter().collect()),
            ..Shared::default()
        });
        let serving = shared.clone();
        let serve = move |socket| {
            *serving.connections.lock() += 1;
            Connection::serve(socket, serving.clone())
        };
        let listener = Listener::start(address, serve).await;
        Fake { listener, shared }
    }

    pub fn address(&self) -> SocketAddr {
        self.listener.address
    }

    pub fn url(&self) -> String {
        self.listener.url()
    }

    /// The options for connecting to this server.
    pub fn options(&self) -> ConnectOptions {
        ConnectOptions::new([self.url()])
    }

    /// The keys of the requests that ran.
    pub fn ran(&self) -> Vec<Bytes> {
        self.shared.ran.lock().clone()
    }

    /// The number of received requests.
    pub fn requests(&self) -> usize {
        self.shared.acts.lock().len()
    }

    /// The number of accepted connections.
    pub fn connections(&self) -> usize {
        *self.shared.connections.lock()
    }

    /// The number of received pings.
    pub fn pings(&self) -> usize {
        *self.shared.pings.lock()
    }

    /// Accepts later connections, but sends nothing on them.
    pub fn ignore_new_connections(&self) {
        *self.shared.is_full.lock() = true;
    }

    /// Adds to the script.
    pub fn continue_with(&self, script: impl IntoIterator<Item = Act>) {
        self.shared.script.lock().extend(script);
    }

    /// Stops the server and closes its connections.
    pub fn stop(&self) {
        self.listener.stop();
    }
}

/// A response that is valid for Put, Range and DeleteRange.
fn any_response() -> Bytes {
    framed(&PutResponse {
        header: Some(ResponseHeader {
            revision: 7,
            ..Default::default()
        }),
        prev_kv: None,
    })
}

struct Connection {
    socket: TcpStream,
    shared: Arc<Shared>,
    /// Requests that are not complete yet: stream, action, and received data.
    open: Vec<(u32, Act, Vec<u8>)>,
    /// The newest stream that was processed.
    newest: u32,
    /// GOAWAY was sent.
    gone_away: bool,
    /// The stream to respond when the client responds to a ping.
    pinged_for: Option<u32>,
    /// The streams to respond when the client cancels them.
    responded_late: HashSet<u32>,
}

/// What to do after a frame.
enum Next {
    On,
    Close,
    Hang,
}

impl Connection {
    async fn serve(socket: TcpStream, shared: Arc<Shared>) -> io::Result<()> {
        if *shared.is_full.lock() {
            return std::future::pending().await;
        }
        let mut connection = Connection {
            socket,
            shared,
            open: Vec::new(),
            newest: 0,
            gone_away: false,
            pinged_for: None,
            responded_late: HashSet::new(),
        };
        let mut preface = [0; PREFACE_BYTES];
        connection.socket.read_exact(&mut preface).await?;
        loop {
            match connection.frame().await? {
                Next::On => {}
                Next::Close => return Ok(()),
                // The socket stays open.
                Next::Hang => std::future::pending().await,
            }
        }
    }

    async fn frame(&mut self) -> io::Result<Next> {
        let mut head = [0; 9];
        self.socket.read_exact(&mut head).await?;
        let mut head = &head[..];
        let length = head.get_uint(3) as usize;
        let (kind, flags, stream) = (head.get_u8(), head.get_u8(), head.get_u32());
        let mut payload = vec![0; length];
        self.socket.read_exact(&mut payload).await?;
        match kind {
            SETTINGS if flags & ACK == 0 => {
                // One write: the client begins its first call when our settings arrive, and a later
                // acknowledgement would break the silence that a script may ask for.
                let frames = [0, ACK].map(|flags| encode(SETTINGS, flags, 0, &[]));
                self.socket.write_all(&frames.concat()).await?;
            }
            PING if flags & ACK == 0 => {
                *self.shared.pings.lock() += 1;
                self.send(PING, ACK, 0, &payload).await?;
            }
            PING => {
                if let Some(stream) = self.pinged_for.take() {
                    self.respond(stream, &[any_response()]).await?;
                }
            }
            HEADERS => return self.began(stream).await,
            DATA => {
                let Some(at) = self.open.iter().position(|(id, ..)| *id == stream) else {
                    return Ok(Next::On);
                };
                self.open[at].2.extend_from_slice(&payload);
                if flags & END_STREAM != 0 {
                    let (_, act, request) = self.open.remove(at);
                    return self.ended(stream, act, &request).await;
                }
            }
            RST_STREAM if self.responded_late.remove(&stream) => {
                self.respond(stream, &[any_response()]).await?;
            }
            RST_STREAM => self.open.retain(|(id, ..)| *id != stream),
            _ => {}
        }
        Ok(Next::On)
    }

    async fn began(&mut self, stream: u32) -> io::Result<Next> {
        if self.gone_away {
            return Ok(Next::On);
        }
        let scripted = self.shared.script.lock().pop_front();
        let act = scripted.unwrap_or(Act::Response);
        self.shared.acts.lock().push(act.clone());
        match act {
            Act::DropAtHead => return Ok(Next::Close),
            Act::ResetHead(code) => {
                self.send(RST_STREAM, 0, stream, &code.to_be_bytes())
                    .await?
            }
            Act::GoAwayBefore => {
                self.go_away().await?;
                return Ok(Next::On);
            }
            act => self.open.push((stream, act, Vec::new())),
        }
        self.newest = stream;
        Ok(Next::On)
    }

    async fn ended(&mut self, stream: u32, act: Act, request: &[u8]) -> io::Result<Next> {
        if act.runs() {
            let mut ran = self.shared.ran.lock();
            ran.push(key(request));
        }
        match act {
            Act::Response => self.respond(stream, &[any_response()]).await?,
            Act::ResponsePonged => {
                self.pinged_for = Some(stream);
                self.send(PING, 0, 0, b"are you?").await?;
            }
            Act::ResponseCancelled => drop(self.responded_late.insert(stream)),
            Act::Messages(messages) => self.respond(stream, &messages).await?,
            Act::Refuse(code, text) | Act::Fail(code, text) => {
                self.status(stream, b"\x88", code, text).await?;
            }
            Act::Reset(code) => {
                self.send(RST_STREAM, 0, stream, &code.to_be_bytes())
                    .await?
            }
            Act::GoAwayAfter => {
                self.go_away().await?;
                self.respond(stream, &[any_response()]).await?;
            }
            Act::DropAfter => return Ok(Next::Close),
            Act::DropBeforeStatus => {
                self.send(HEADERS, END_HEADERS, stream, b"\x88").await?;
                self.send(DATA, 0, stream, &any_response()).await?;
                return Ok(Next::Close);
            }
            Act::Ignore => {}
            Act::BlackHole => return Ok(Next::Hang),
            Act::Http503 => {
                // `:status: 503` as a literal with the name at index 8 of HPACK's static table.
                let head = b"\x08\x03503";
                self.send(HEADERS, END_HEADERS | END_STREAM, stream, head)
                    .await?;
            }
            Act::DropAtHead | Act::ResetHead(_) | Act::GoAwayBefore => {
                unreachable!("these end at the head")
            }
        }
        Ok(Next::On)
    }

    async fn respond(&mut self, stream: u32, messages: &[Bytes]) -> io::Result<()> {
        self.send(HEADERS, END_HEADERS, stream, b"\x88").await?;
        for message in messages {
            self.send(DATA, 0, stream, message).await?;
        }
        self.status(stream, b"", 0, "").await
    }

    async fn status(&mut self, stream: u32, head: &[u8], code: i32, text: &str) -> io::Result<()> {
        let mut block = head.to_vec();
        for (name, value) in [
            ("grpc-status", code.to_string().as_str()),
            ("grpc-message", text),
        ] {
            // An HPACK literal that is not indexed, with a new name.
            block.put_u8(0);
            for part in [name, value] {
                assert!(part.len() < 127, "a length of one byte");
                block.put_u8(part.len() as u8);
                block.extend_from_slice(part.as_bytes());
            }
        }
        self.send(HEADERS, END_HEADERS | END_STREAM, stream, &block)
            .await
    }

    async fn go_away(&mut self) -> io::Result<()> {
        self.gone_away = true;
        let payload = [self.newest.to_be_bytes(), 0_u32.to_be_bytes()].concat();
        self.send(GOAWAY, 0, 0, &payload).await
    }

    async fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> io::Result<()> {
        let frame = encode(kind, flags, stream, payload);
        self.socket.write_all(&frame).await
    }
}

fn encode(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(9 + payload.len());
    frame.put_uint(payload.len() as u64, 3);
    frame.put_u8(kind);
    frame.put_u8(flags);
    frame.put_u32(stream);
    frame.extend_from_slice(payload);
    frame
}

/// The key of a request, which is field 1.
fn key(request: &[u8]) -> Bytes {
    #[derive(Clone, PartialEq, Message)]
    struct Keyed {
        #[prost(bytes = "bytes", tag = "1")]
        key: Bytes,
    }
    let message = request.get(5..).unwrap_or_default();
    Keyed::decode(message)
        .map(|keyed| keyed.key)
        .unwrap_or_default()
}
