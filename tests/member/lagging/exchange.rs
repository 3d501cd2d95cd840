//! One call of any method, with its messages in JSON. It has a connection of its own, and is never
//! repeated.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use http::request::Builder;
use http::{HeaderMap, Method, Request};
use percent_encoding::percent_decode;
use tokio::net::TcpStream;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::encoded;

/// Longer than a member takes to refuse a request that it cannot serve.
const RESPONSE_LIMIT: Duration = Duration::from_secs(30);
/// The flag and the length before each gRPC message.
const PREFIX_BYTES: usize = 5;
/// The errors after which a client repeats its call. Lock and Election keep their texts, but not
/// their codes.
const TRANSIENT: [&str; 6] = [
    "timed out",
    "etcdserver: no leader",
    "leader changed",
    "lost its leader",
    "out of service",
    "revision of auth store is old",
];

#[derive(Clone, Copy, Debug)]
pub(super) enum Transport {
    Grpc,
    /// With a path below `/v3/`.
    Gateway(&'static str),
}

#[derive(Debug)]
pub(super) enum Outcome {
    /// A message in JSON, or a chunk of the gateway's body, which may describe an error.
    Response(String),
    /// The message of the gRPC status that has ended the call.
    Status(String),
    /// The connection has failed, or the time limit has passed.
    Silence(String),
}

impl Outcome {
    /// Whether the response or the error contains `text`.
    pub(super) fn shows(&self, text: &str) -> bool {
        let (Self::Response(own) | Self::Status(own) | Self::Silence(own)) = self;
        own.contains(&encoded(text))
    }

    /// Whether the member has said nothing about the data or the caller.
    pub(super) fn is_unavailable(&self) -> bool {
        matches!(self, Self::Silence(_)) || TRANSIENT.iter().any(|text| self.shows(text))
    }
}

/// The call runs in the background until this is dropped.
pub(super) struct Exchange {
    outcomes: UnboundedReceiver<Outcome>,
    _task: JoinSet<()>,
}

impl Exchange {
    pub(super) fn begin(
        member: SocketAddr,
        transport: Transport,
        method: &'static str,
        token: Option<&str>,
        request: String,
    ) -> Exchange {
        let mut head = Request::builder().method(Method::POST);
        if let Some(token) = token {
            head = head.header("authorization", token);
        }

        let (sender, outcomes) = mpsc::unbounded_channel();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let ended = match transport {
                Transport::Grpc => call_grpc(member, head, method, &request, &sender).await,
                Transport::Gateway(path) => {
                    call_gateway(member, head, path, &request, &sender).await
                }
            };
            if let Err(error) = ended {
                sender.send(Outcome::Silence(error.to_string())).ok();
            }
        });
        Exchange {
            outcomes,
            _task: task,
        }
    }

    pub(super) async fn next(&mut self) -> Outcome {
        self.next_within(RESPONSE_LIMIT).await
    }

    pub(super) async fn next_within(&mut self, limit: Duration) -> Outcome {
        match timeout(limit, self.outcomes.recv()).await {
            Ok(Some(outcome)) => outcome,
            Ok(None) => Outcome::Silence("the call has ended".to_owned()),
            Err(_) => Outcome::Silence(format!("no response within {limit:?}")),
        }
    }
}

async fn call_gateway(
    member: SocketAddr,
    head: Builder,
    path: &str,
    request: &str,
    outcomes: &UnboundedSender<Outcome>,
) -> anyhow::Result<()> {
    let mut response = keystead_tests::http(member, head.uri(format!("/v3/{path}")), request).await;
    while let Some(chunk) = response.chunk().await {
        outcomes.send(Outcome::Response(chunk))?;
    }
    Ok(())
}

async fn call_grpc(
    member: SocketAddr,
    head: Builder,
    method: &str,
    request: &str,
    outcomes: &UnboundedSender<Outcome>,
) -> anyhow::Result<()> {
    let socket = TcpStream::connect(member).await?;
    socket.set_nodelay(true)?;
    let (requests, connection) = h2::client::handshake(socket).await?;
    tokio::spawn(connection);

    let head = head
        .uri(format!("http://{member}{method}"))
        .header("content-type", "application/grpc");
    let mut requests = requests.ready().await?;
    let (response, mut stream) = requests.send_request(head.body(())?, false)?;
    // The member may have refused the call already.
    stream.send_data(framed(method, request), true).ok();

    let (head, mut body) = response.await?.into_parts();
    let mut arrived = BytesMut::new();
    while let Some(chunk) = body.data().await.transpose()? {
        body.flow_control().release_capacity(chunk.len())?;
        arrived.extend_from_slice(&chunk);
        while let Some(message) = take_message(&mut arrived) {
            outcomes.send(Outcome::Response(as_json(method, message)))?;
        }
    }
    let trailers = body.trailers().await?.unwrap_or(head.headers);
    Ok(outcomes.send(status(&trailers))?)
}

/// Methods without a public descriptor get an empty request.
fn framed(method: &str, request: &str) -> Bytes {
    let message = keystead_json::describe(method).map_or_else(Bytes::new, |method| {
        keystead_json::read::message(&method.input(), request.as_bytes()).expect(request)
    });
    let length = u32::try_from(message.len()).expect("a small message");
    [&[0][..], &length.to_be_bytes(), &message].concat().into()
}

fn take_message(arrived: &mut BytesMut) -> Option<Bytes> {
    let length = PREFIX_BYTES + arrived.get(1..PREFIX_BYTES)?.get_u32() as usize;
    (arrived.len() >= length).then(|| arrived.split_to(length).freeze().slice(PREFIX_BYTES..))
}

fn as_json(method: &str, message: Bytes) -> String {
    let mut text = Vec::new();
    if let Some(method) = keystead_json::describe(method) {
        keystead_json::write::message(method.output(), message, &mut text).expect("a response");
    }
    String::from_utf8(text).expect("JSON")
}

fn status(headers: &HeaderMap) -> Outcome {
    let message = headers.get("grpc-message").map(|it| it.as_bytes());
    let message = percent_decode(message.unwrap_or_default()).decode_utf8_lossy();
    Outcome::Status(message.into_owned())
}
