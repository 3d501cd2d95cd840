//! A gRPC client that sends each request in one write. tonic takes three, so timing would decide
//! how often the member reads.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::client::{Builder, SendRequest};
use h2::{RecvStream, SendStream};
use prost::Message;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// So large that the client never sends a window update.
const WINDOW_BYTES: u32 = 1 << 30;
/// A message's compression flag and length.
const PREFIX_BYTES: usize = 5;
/// The time limit of a response, far above any stall of a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

pub struct Connection(SendRequest<Bytes>);

impl Connection {
    pub async fn open(address: SocketAddr) -> Self {
        let socket = TcpStream::connect(address).await.expect("a connection");
        socket.set_nodelay(true).expect("a TCP socket");
        let handshake = Builder::new()
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(socket);
        let (requests, connection) = handshake.await.expect("an HTTP/2 handshake");
        tokio::spawn(connection);
        Self(requests)
    }

    /// Calls a unary method of `etcdserverpb`, such as `KV/Put`.
    pub async fn call<R: Message + Default>(&self, method: &str, request: &impl Message) -> R {
        self.start(method, request, true).await.receive().await
    }

    /// Opens a stream with its first message.
    pub async fn stream(&self, method: &str, request: &impl Message) -> Stream {
        self.start(method, request, false).await
    }

    async fn start(&self, method: &str, request: &impl Message, is_last: bool) -> Stream {
        let head = http::Request::post(format!("http://member/etcdserverpb.{method}"))
            .header("content-type", "application/grpc")
            .body(());
        let mut ready = self.0.clone().ready().await.expect("an open connection");
        let started = ready.send_request(head.expect("a valid request"), false);
        let (response, mut requests) = started.expect("an open connection");
        let sent = requests.send_data(with_prefix(request), is_last);
        sent.expect("an open stream");
        let response = timeout(TIMEOUT, response).await.expect("headers in time");
        let (head, responses) = response.expect("a response").into_parts();
        assert!(!head.headers.contains_key("grpc-status"), "{head:?}");
        Stream {
            requests,
            responses,
            received: BytesMut::new(),
        }
    }
}

pub struct Stream {
    requests: SendStream<Bytes>,
    responses: RecvStream,
    received: BytesMut,
}

impl Stream {
    pub fn send(&mut self, request: &impl Message) {
        let sent = self.requests.send_data(with_prefix(request), false);
        sent.expect("an open stream");
    }

    pub async fn receive<R: Message + Default>(&mut self) -> R {
        loop {
            if let Some(mut length) = self.received.get(1..PREFIX_BYTES) {
                let end = PREFIX_BYTES + length.get_u32() as usize;
                if self.received.len() >= end {
                    let message = self.received.split_to(end);
                    return R::decode(&message[PREFIX_BYTES..]).expect("a valid message");
                }
            }
            let data = timeout(TIMEOUT, self.responses.data()).await;
            let data = data.expect("a message in time").expect("an open stream");
            self.received.put(data.expect("no reset"));
        }
    }
}

fn with_prefix(message: &impl Message) -> Bytes {
    let length = u32::try_from(message.encoded_len()).expect("a small message");
    let encoded = message.encode_to_vec();
    [&[0][..], &length.to_be_bytes(), &encoded].concat().into()
}
