//! An in-memory gRPC connection of the member to itself. The JSON gateway calls the services
//! through it, as in etcd, so its calls pass the same checks as those of any client. Each HTTP
//! connection has its own, so a client that does not read its answers delays no other.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::client::{Builder, ResponseFuture, SendRequest};
use http::{HeaderMap, Request};
use keystead_state::Refusal;
use tokio::sync::{OnceCell, watch};

use super::connection::{SMALL_FRAMES_BUDGET_BYTES, serve_http2};
use super::grpc::{Closed, Incoming, Outgoing, ROLE};
use super::socket::{Client, ClientSocket};
use super::{ConnectionLimits, Handler};
use crate::error::{Code, GrpcStatus};
use crate::task::spawn_local;

/// The size of the pipe's buffer in each direction.
const PIPE_BYTES: usize = 64 << 10;
/// The flow-control window. It has room for a few messages of a snapshot.
const WINDOW_BYTES: u32 = 1 << 20;

/// The connection. The first call opens it, and dropping it closes it.
pub struct Loopback {
    /// Starts a task that serves the other end of the pipe.
    serve: Box<dyn Fn(ClientSocket)>,
    requests: OnceCell<SendRequest<Bytes>>,
}

/// Sends the requests of one call. Dropping it before [`Requests::finish`] resets the call.
pub struct Requests(Outgoing);

/// Receives the answers of one call.
pub enum Answers {
    /// The headers have not arrived.
    Awaited(ResponseFuture),
    /// The headers have arrived.
    Open(Incoming),
}

impl Loopback {
    pub(super) fn new(
        limits: Rc<ConnectionLimits>,
        handler: Rc<impl Handler>,
        stopping: watch::Receiver<bool>,
    ) -> Self {
        let serve = move |socket| {
            let (limits, handler, stopping) = (limits.clone(), handler.clone(), stopping.clone());
            // As in etcd, the common name in a client's certificate does not identify a user here.
            let client = Client::default();
            spawn_local(serve_http2(socket, client, None, limits, handler, stopping));
        };
        Self {
            serve: Box::new(serve),
            requests: OnceCell::new(),
        }
    }

    /// Starts a call.
    ///
    /// # Errors
    /// The member is stopping.
    pub async fn call(&self, head: Request<()>) -> Result<(Requests, Answers), GrpcStatus> {
        let begun = async {
            let requests = self.requests.get_or_try_init(|| self.open()).await?;
            requests.clone().ready().await?.send_request(head, false)
        };
        let (answer, requests) = begun.await.map_err(|_| Refusal::Stopped)?;
        Ok((Requests(Outgoing::over(requests)), Answers::Awaited(answer)))
    }

    async fn open(&self) -> Result<SendRequest<Bytes>, h2::Error> {
        let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
        (self.serve)(Box::new(theirs));
        let (requests, connection) = Builder::new()
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .data_frame_budget(SMALL_FRAMES_BUDGET_BYTES)
            .handshake(ours)
            .await?;
        // This task ends when `requests` is dropped and no call is open.
        spawn_local(async {
            // Requests on the connection report its error.
            connection.await.ok();
        });
        Ok(requests)
    }
}

impl Requests {
    /// Sends one message, then waits until there is room for another.
    ///
    /// # Errors
    /// [`Closed`] if the service has ended the call.
    pub async fn send(&mut self, message: Bytes) -> Result<(), Closed> {
        self.0.try_send(message);
        self.0.ready().await
    }

    /// Ends the requests of the call.
    pub fn finish(self) {
        self.0.half_close();
    }
}

impl Answers {
    /// Returns the next message, or None when the call has ended successfully.
    ///
    /// # Errors
    /// The status of a failed call.
    pub fn poll_message(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, GrpcStatus>> {
        if let Self::Awaited(answer) = self {
            let (head, body) = ready!(Pin::new(answer).poll(cx))
                .map_err(|_| Refusal::Stopped)?
                .into_parts();
            // The answer to a refused call has only headers, which then contain the status.
            check_status(&head.headers)?;
            // Answers of the member's own services need no size limit.
            *self = Self::Open(Incoming::new(body, usize::MAX, false));
        }
        let Self::Open(incoming) = self else {
            return Poll::Ready(Ok(None));
        };
        match ready!(incoming.poll_message(cx))? {
            Some(message) => Poll::Ready(Ok(Some(message))),
            None => {
                let trailers = ready!(incoming.poll_trailers(cx));
                Poll::Ready(check_status(&trailers).map(|()| None))
            }
        }
    }
}

/// Returns the status in headers or trailers as an error, unless it is OK.
fn check_status(headers: &HeaderMap) -> Result<(), GrpcStatus> {
    match tonic::Status::from_header_map(headers) {
        Some(status) if status.code() != Code::Ok => {
            let mut message = status.message().to_owned();
            // The gateway's clients get no trailers.
            if let Some(role) = headers.get(ROLE).and_then(|role| role.to_str().ok()) {
                message += &format!(" (the cluster is not a primary; its role is {role})");
            }
            Err(GrpcStatus::new(status.code(), message))
        }
        _ => Ok(()),
    }
}
