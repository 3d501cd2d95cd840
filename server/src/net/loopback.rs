//! An in-memory gRPC connection of the member to itself. The JSON gateway calls the services
//! through it, as in etcd, so its calls pass the same checks as those of any client. Each HTTP
//! connection has its own, so a client that does not read its responses delays no other.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::client::{Builder, ResponseFuture, SendRequest};
use http::{HeaderMap, Request};
use keystead_state::Refusal;
use tokio::sync::OnceCell;

use super::grpc::{Closed, Incoming, Outgoing, ROLE};
use super::socket::ClientSocket;
use super::{ConnectionLimits, SMALL_FRAMES_BUDGET_BYTES};
use crate::budget::{Budget, Pool, Reservation, SMALL_RESPONSE_BYTES, Share};
use crate::error::{Code, GrpcStatus};
use crate::threads::task::spawn_local;

/// The size of the pipe's buffer in each direction.
const PIPE_BYTES: usize = 64 << 10;
/// The flow-control window. What it lets through is not counted in the budget.
const WINDOW_BYTES: u32 = 128 << 10;
/// How often a message is in memory while the gateway converts it: once as it came, and up to twice
/// as text.
const COPIES: usize = 3;

/// The connection. The first call opens it, and dropping it closes it.
pub struct Loopback {
    /// Starts a task that serves the other end of the pipe.
    serve: Box<dyn Fn(ClientSocket)>,
    requests: OnceCell<SendRequest<Bytes>>,
    pub(super) limits: Rc<ConnectionLimits>,
}

/// Sends the requests of one call. Dropping it before [`Requests::finish`] resets the call.
pub struct Requests(Outgoing);

/// Receives the responses of one call.
pub struct Responses {
    state: ResponseState,
    pool: Pool,
    /// Whether a large message waits for memory. The only response of a call must not: the service
    /// holds memory for it.
    waits: bool,
    reservation: Option<Reservation>,
    /// The memory for the message that is being read.
    memory: Option<Share>,
}

enum ResponseState {
    /// The headers have not arrived.
    Awaited(ResponseFuture),
    Open(Box<Incoming>),
}

/// A response message.
pub struct Received {
    /// The message without its prefix.
    pub message: Bytes,
    /// The memory for it and its text, unless it is small.
    pub memory: Option<Share>,
}

impl Loopback {
    pub(super) fn new(
        limits: Rc<ConnectionLimits>,
        serve: impl Fn(ClientSocket) + 'static,
    ) -> Self {
        Self {
            serve: Box::new(serve),
            requests: OnceCell::new(),
            limits,
        }
    }

    /// The member's memory budget.
    pub fn budget(&self) -> &Budget {
        &self.limits.budget
    }

    /// Starts a call. `is_stream` says whether it may have many responses.
    ///
    /// # Errors
    /// The member is stopping.
    pub async fn call(
        &self,
        head: Request<()>,
        is_stream: bool,
    ) -> Result<(Requests, Responses), GrpcStatus> {
        let begun = async {
            let requests = self.requests.get_or_try_init(|| self.open()).await?;
            requests.clone().ready().await?.send_request(head, false)
        };
        let (response, requests) = begun.await.map_err(|_| Refusal::Stopped)?;
        let responses = Responses {
            state: ResponseState::Awaited(response),
            pool: self.budget().responses.clone(),
            waits: is_stream,
            reservation: None,
            memory: None,
        };
        Ok((Requests(Outgoing::over(requests)), responses))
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

    /// Closes the call's request stream.
    pub fn finish(self) {
        self.0.half_close();
    }
}

impl Responses {
    /// Returns the next message, or None when the call has ended successfully.
    ///
    /// # Errors
    /// The status of a failed call.
    pub fn poll_message(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Received>, GrpcStatus>> {
        if let ResponseState::Awaited(response) = &mut self.state {
            let (head, body) = ready!(Pin::new(response).poll(cx))
                .map_err(|_| Refusal::Stopped)?
                .into_parts();
            // The response to a refused call has only headers, which then contain the status.
            check_status(&head.headers)?;
            // Responses of the member's own services need no size limit.
            self.state =
                ResponseState::Open(Box::new(Incoming::new(body, usize::MAX, false, None)));
        }
        let ResponseState::Open(incoming) = &mut self.state else {
            return Poll::Ready(Ok(None));
        };
        let bytes = ready!(incoming.poll_size(cx));
        if bytes > SMALL_RESPONSE_BYTES && self.memory.is_none() {
            self.memory = Some(if self.waits {
                let reservation = self
                    .reservation
                    .get_or_insert_with(|| self.pool.take(COPIES * bytes));
                ready!(Pin::new(reservation).poll(cx))
            } else {
                self.pool.charge(COPIES * bytes)
            });
            self.reservation = None;
        }
        match ready!(incoming.poll_message(cx))? {
            Some(message) => {
                let memory = self.memory.take();
                Poll::Ready(Ok(Some(Received { message, memory })))
            }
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
            let (mut code, mut message) = (status.code(), status.message().to_owned());
            // The gateway's clients get no trailers.
            if let Some(role) = headers.get(ROLE).and_then(|role| role.to_str().ok()) {
                message += &format!(" (the cluster is not a primary; its role is {role})");
                // Patroni tries its next endpoint only after this code.
                code = Code::Unavailable;
            }
            Err(GrpcStatus::new(code, message))
        }
        _ => Ok(()),
    }
}
