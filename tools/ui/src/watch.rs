//! Passes the watches of one WebSocket to one gRPC stream. When either closes, so does the other.
//! The web UI then opens a new WebSocket, whose stream goes to an endpoint that works, and resumes
//! its watches.

use std::time::Duration;

use futures::{SinkExt as _, StreamExt as _};
use http::HeaderValue;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use keystead_client::relay::Relay;
use keystead_client::{CallOptions, Client, Code};
use keystead_json::{describe, read, status, write};
use keystead_proto::etcdserverpb::{WatchRequest, WatchResponse};
use prost::Message as _;
use prost_reflect::MethodDescriptor;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use crate::refusal::Refusal;

/// The largest request. It holds little more than two keys.
const MAX_REQUEST_BYTES: usize = 256 << 10;
/// The most requests in a row without any response. They wait in memory while a member does not
/// read.
const MAX_UNANSWERED: usize = 1000;
/// How long a browser may take to confirm the end of the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Serves a WebSocket until the browser or the cluster ends it.
pub(crate) async fn serve(upgraded: Upgraded, client: &Client, token: Option<HeaderValue>) {
    let config = WebSocketConfig::default()
        .max_frame_size(Some(MAX_REQUEST_BYTES))
        .max_message_size(Some(MAX_REQUEST_BYTES));
    let mut socket =
        Socket::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
    let refusal = relay(&mut socket, client, token).await.err();
    let _unconfirmed = timeout(CLOSE_TIMEOUT, close(socket, refusal)).await;
}

/// Holds one response at a time, so a browser that does not read stops the member's stream.
async fn relay(
    socket: &mut Socket,
    client: &Client,
    token: Option<HeaderValue>,
) -> Result<(), Refusal> {
    let method = describe("/etcdserverpb.Watch/Watch").expect("etcd's API has this method");
    client.ready().await?;
    // A member that is cut off would keep the stream open without events.
    let client = client.with_options(CallOptions {
        requires_leader: true,
        ..client.call_options()
    });
    let mut stream = Relay::new(&client, token).watch().await?;
    let mut unanswered = 0;
    while unanswered <= MAX_UNANSWERED {
        tokio::select! {
            message = socket.next() => match message.transpose().map_err(Refusal::invalid)? {
                None | Some(Message::Close(_)) => return Ok(()),
                // The responses to pings would pile up if the browser did not read them.
                Some(Message::Ping(_) | Message::Pong(_)) => socket.flush().await.map_err(Refusal::invalid)?,
                Some(message) => {
                    stream.send(&from_json(&method, &message.into_data())?);
                    unanswered += 1;
                }
            },
            error = stream.sent_away() => return Err(error.into()),
            response = stream.response() => {
                let Some(response) = response? else { return Ok(()) };
                unanswered = 0;
                if socket.send(to_json(&method, &response)).await.is_err() {
                    return Ok(());
                }
            }
        }
    }
    let message =
        format!("the member has responded to none of the last {MAX_UNANSWERED} watch requests");
    Err(Refusal::new(Code::ResourceExhausted, message))
}

fn from_json(method: &MethodDescriptor, json: &[u8]) -> Result<WatchRequest, Refusal> {
    let request = read::message(&method.input(), json).map_err(Refusal::invalid)?;
    WatchRequest::decode(request).map_err(Refusal::invalid)
}

fn to_json(method: &MethodDescriptor, response: &WatchResponse) -> Message {
    let mut json = b"{\"result\":".to_vec();
    write::message(method.output(), response.encode_to_vec().into(), &mut json)
        .expect("a message that was just encoded can be decoded");
    json.push(b'}');
    Message::text(String::from_utf8(json).expect("JSON is text"))
}

/// Reads on until the browser confirms, because closing a socket with unread bytes may lose the
/// last message. Sending fails if the browser has closed first.
async fn close(mut socket: Socket, refusal: Option<Refusal>) {
    if let Some(Refusal { code, message }) = refusal {
        let line = status::last_line(code, &message);
        let _closed = socket.send(Message::text(line.trim_end())).await;
    }
    let _closed = socket.close(None).await;
    while let Some(Ok(_)) = socket.next().await {}
}
