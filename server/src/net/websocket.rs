//! Serves a connection after its upgrade to WebSocket, with `tungstenite`. The client's messages
//! become the lines of a request's body, and each line of the response becomes one message. The
//! [`Handler`](super::Handler) has checked the handshake.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{Stream, once, unfold};
use futures::{SinkExt as _, StreamExt as _};
use http_body::Body as _;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::ProtocolError;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::http_request::{RequestBody, ResponseBody, WebSocketCall};

/// The buffer that an idle connection keeps for reading.
const READ_BYTES: usize = 8 << 10;
/// How long a client may take to confirm the end of the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Serves a connection until its call ends or the client closes it.
///
/// # Errors
/// The client broke the protocol or sent too large a message.
pub(super) async fn serve(upgraded: Upgraded, call: WebSocketCall) -> Result<(), Error> {
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BYTES)
        .max_frame_size(Some(call.max_message_bytes))
        .max_message_size(Some(call.max_message_bytes));
    let mut socket =
        Socket::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
    let (requests, lines) = mpsc::channel(1);
    let responses = once((call.start)(RequestBody::WebSocket(lines))).flat_map(frames);
    let relayed = relay(&mut socket, requests, responses).await;
    let code = match &relayed {
        Ok(()) => CloseCode::Normal,
        Err(Error::Capacity(_)) => CloseCode::Size,
        Err(Error::Utf8(_)) => CloseCode::Invalid,
        Err(Error::Protocol(ProtocolError::ResetWithoutClosingHandshake)) => return Ok(()),
        Err(Error::Protocol(_)) => CloseCode::Protocol,
        // The client has gone.
        Err(_) => return Ok(()),
    };
    let _unconfirmed = timeout(CLOSE_TIMEOUT, close(&mut socket, code)).await;
    relayed
}

/// Passes messages in both directions until one side ends. It holds one message of each direction
/// at most, so a side that does not read stops the other.
async fn relay(
    socket: &mut Socket,
    requests: mpsc::Sender<Bytes>,
    responses: impl Stream<Item = Frame>,
) -> Result<(), Error> {
    let mut responses = pin!(responses);
    let mut waiting = None;
    loop {
        tokio::select! {
            message = socket.next(), if waiting.is_none() => match message.transpose()? {
                None | Some(Message::Close(_)) => return Ok(()),
                // The responses to pings would pile up if the client did not read them.
                Some(Message::Ping(_)) => socket.flush().await?,
                Some(Message::Pong(_)) => {}
                Some(message) => waiting = Some([&message.into_data()[..], b"\n"].concat()),
            },
            room = requests.reserve(), if waiting.is_some() => {
                // A unary call reads only its first document. Further messages are dropped.
                if let (Ok(room), Some(line)) = (room, waiting.take()) {
                    room.send(line.into());
                }
            }
            frame = responses.next() => {
                let Some(frame) = frame else { return Ok(()) };
                socket.send(Message::Frame(frame)).await?;
            }
        }
    }
}

/// A line that comes in several chunks becomes a fragmented message.
fn frames(body: ResponseBody) -> impl Stream<Item = Frame> {
    unfold((body, Data::Text), |(mut body, kind)| async move {
        let is_whole = matches!(body, ResponseBody::Whole(_));
        let Ok(chunk) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await?;
        let chunk = chunk.into_data().ok()?;
        let is_final = is_whole || chunk.ends_with(b"\n");
        let text = chunk.slice_ref(chunk.trim_ascii_end());
        let frame = Frame::message(text, OpCode::Data(kind), is_final);
        let next_kind = if is_final { Data::Text } else { Data::Continue };
        Some((frame, (body, next_kind)))
    })
}

/// Reads on until the client confirms, because closing a socket with unread bytes resets it, and
/// the client may then lose the last response.
async fn close(socket: &mut Socket, code: CloseCode) {
    let reason = "".into();
    // This fails if the client has closed first. Reading then sends the confirmation.
    let _closed = socket.close(Some(CloseFrame { code, reason })).await;
    while let Some(Ok(_)) = socket.next().await {}
}
