//! HTTP requests that are not gRPC calls, and their responses. `http1.rs` and `http2.rs` carry them
//! for the two versions of the protocol.

use std::convert::Infallible;
use std::error::Error;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::Stream;
use futures::future::LocalBoxFuture;
use h2::RecvStream;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::sync::mpsc;

use super::Traffic;
use super::frames::StreamWindows;
use super::loopback::Loopback;
use super::socket::Client;

/// A request that is not a gRPC call.
pub struct HttpRequest {
    /// Method, path and headers.
    pub head: http::request::Parts,
    /// The body. Its reader must limit its size.
    pub body: RequestBody,
    /// What the port serves.
    pub traffic: Traffic,
    /// The client of the connection.
    pub client: Client,
    /// Calls the member's gRPC services for this connection.
    pub services: Rc<Loopback>,
}

/// The body of a request.
pub enum RequestBody {
    /// Of HTTP/1.1.
    Http1(Incoming),
    /// Of HTTP/2.
    Http2(Http2Body),
    /// The messages of a WebSocket, each as one line. It ends only with the connection.
    WebSocket(mpsc::Receiver<Bytes>),
}

/// The body of a request over HTTP/2.
pub struct Http2Body {
    stream: RecvStream,
    /// None once the stream has its full window.
    windows: Option<Rc<StreamWindows>>,
    read_bytes: usize,
}

/// The body of a response.
pub enum ResponseBody {
    /// The whole body. Empty once it is sent.
    Whole(Bytes),
    /// Chunks that are sent as soon as they are ready.
    Stream(Pin<Box<dyn Stream<Item = Bytes>>>),
    /// No body: the connection becomes a WebSocket. The status must be 101.
    WebSocket(WebSocketCall),
}

/// What a WebSocket carries.
pub struct WebSocketCall {
    /// The largest message that the client may send.
    pub max_message_bytes: usize,
    /// Takes the client's messages and returns the response. If that is a stream, it must be lines of
    /// text, and no chunk may continue after a newline.
    pub start: Box<dyn FnOnce(RequestBody) -> LocalBoxFuture<'static, ResponseBody>>,
}

impl Http2Body {
    pub(super) fn new(stream: RecvStream, windows: Rc<StreamWindows>) -> Self {
        Self {
            stream,
            windows: Some(windows),
            read_bytes: 0,
        }
    }

    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, h2::Error>> {
        if let Some(windows) = self
            .windows
            .take_if(|it| it.is_nearly_used(self.read_bytes))
        {
            windows.open(&self.stream);
        }
        let chunk = ready!(self.stream.poll_data(cx)).transpose()?;
        if let Some(chunk) = &chunk {
            self.read_bytes = self.read_bytes.saturating_add(chunk.len());
            self.stream.flow_control().release_capacity(chunk.len())?;
        }
        Poll::Ready(Ok(chunk))
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Box<dyn Error>;

    /// Trailers are ignored.
    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        match &mut *self {
            Self::Http1(body) => {
                let frame = ready!(Pin::new(body).poll_frame(cx));
                Poll::Ready(frame.map(|frame| Ok(frame?)))
            }
            Self::Http2(body) => {
                Poll::Ready(ready!(body.poll_chunk(cx))?.map(|it| Ok(Frame::data(it))))
            }
            Self::WebSocket(lines) => lines
                .poll_recv(cx)
                .map(|line| line.map(|line| Ok(Frame::data(line)))),
        }
    }
}

impl From<String> for ResponseBody {
    fn from(text: String) -> Self {
        Self::Whole(text.into())
    }
}

impl From<&'static str> for ResponseBody {
    fn from(text: &'static str) -> Self {
        Self::Whole(Bytes::from_static(text.as_bytes()))
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match &mut *self {
            Self::Whole(bytes) if bytes.is_empty() => Poll::Ready(None),
            Self::WebSocket(_) => Poll::Ready(None),
            Self::Whole(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Self::Stream(chunks) => chunks
                .as_mut()
                .poll_next(cx)
                .map(|chunk| chunk.map(|chunk| Ok(Frame::data(chunk)))),
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Whole(bytes) if bytes.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Stream(_) | Self::WebSocket(_) => SizeHint::default(),
        }
    }
}
