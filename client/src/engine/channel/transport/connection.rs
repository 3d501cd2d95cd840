//! One HTTP/2 connection to one endpoint, and single attempts at calls on it. It never retries or
//! ejects an endpoint: it returns a [`Failure`], and its caller decides what to do.

use std::sync::Arc;

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, TE, USER_AGENT};
use http::uri::PathAndQuery;
use http::{Method, Request, Uri, Version};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::activity::{Activity, ConnectionState, Counted};
use super::progress::Progress;
use crate::engine::channel::grpc::frame::{self, Deframer};
use crate::engine::channel::policy::{Closure, Id};
use crate::engine::channel::{Address, Failure, rpc};
use crate::types::mutex::MutexGuard;

/// The metadata key for the authentication token. etcd also accepts `authorization`, but its
/// grpc-proxy forwards only this one.
const TOKEN: HeaderName = HeaderName::from_static("token");
/// etcd's metadata key for calls that a member without a leader must refuse.
const HAS_LEADER: HeaderName = HeaderName::from_static("hasleader");
/// Lets a Keystead member close the connection when it needs room for another client.
const SPARE: HeaderName = HeaderName::from_static("keystead-spare");

/// An established connection, which may have ended since.
pub(crate) struct Connection {
    pub id: Id,
    pub address: Address,
    pub established: Instant,
    pub activity: Arc<Activity>,
    /// Writes wait while it has a receiver.
    pub write_holds: watch::Sender<()>,
    pub(super) requests: SendRequest<Bytes>,
    pub(super) task: AbortHandle,
    /// Sent until a call has been completed. A member remembers it for the connection.
    pub(super) user_agent: Option<HeaderValue>,
}

/// The headers of a call.
pub(crate) struct Head {
    pub path: &'static str,
    pub requires_leader: bool,
    /// The authentication token.
    pub token: Option<HeaderValue>,
}

impl Head {
    pub(crate) fn new(path: &'static str, requires_leader: bool) -> Head {
        Head {
            path,
            requires_leader,
            token: None,
        }
    }
}

impl Connection {
    /// The endpoint as the user wrote it.
    pub(crate) fn name(&self) -> &str {
        self.address.name()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, ConnectionState> {
        self.activity.state.lock()
    }

    /// Whether it takes new calls.
    pub(crate) fn is_open(&self) -> bool {
        self.state().closure.is_none()
    }

    /// Whether its streams should move to another connection, as after a GOAWAY.
    pub(crate) fn is_retired(&self) -> bool {
        self.state().closure == Some(Closure::Retired)
    }

    /// Closes the connection, which fails its calls and streams.
    pub(crate) fn abort(&self) {
        self.activity.end();
        self.task.abort();
    }

    /// How many concurrent streams the server allows, including those of unary calls.
    pub(crate) fn max_streams(&self) -> usize {
        self.requests.current_max_send_streams()
    }

    /// Like [`Connection::unary`] with an empty message.
    pub(crate) async fn ask(&self, head: &Head) -> Result<Bytes, Failure> {
        let message = frame::prefixed(&[])?;
        self.unary(head, message, &mut false, None).await
    }

    /// Sends one framed message and returns the response. `sent` is set once the server may have
    /// seen the request.
    ///
    /// # Errors
    /// The [`Failure`] that ended the attempt.
    pub(crate) async fn unary(
        &self,
        head: &Head,
        message: Bytes,
        sent: &mut bool,
        progress: Option<Progress>,
    ) -> Result<Bytes, Failure> {
        let _counted = self.activity.count(|it| &mut it.unary_calls);
        let (mut requests, mut responses) = self.open(head, progress).await?;
        *sent = true;
        // If the stream has already ended, the response below says why.
        let _ = requests.send_data(message, true);
        // The status follows the message.
        let problem = match (responses.next().await?, responses.next().await?) {
            (Some(response), None) => return Ok(response),
            (None, _) => "the response has no message",
            (Some(_), Some(_)) => "the response to a unary call has two messages",
        };
        Err(Failure::invalid(problem))
    }

    /// Opens a stream. Dropping both halves resets it.
    ///
    /// # Errors
    /// [`Failure::Unsent`]: the connection is closing and nothing was sent.
    pub(crate) async fn open(
        &self,
        head: &Head,
        progress: Option<Progress>,
    ) -> Result<(SendStream<Bytes>, Responses), Failure> {
        let unsent = |error: h2::Error| Failure::Unsent(error.to_string());
        let mut requests = self.requests.clone().ready().await.map_err(unsent)?;
        // Count the stream before sending, so that the task starts to check the connection.
        let (_counted, _) = self.activity.count(|it| &mut it.streams);
        let request = self.request(head);
        let (response, send) = requests.send_request(request, false).map_err(unsent)?;
        if head.path == rpc::LEASE_KEEP_ALIVE.path {
            self.state().carries_renewals = true;
        }
        let responses = Responses {
            state: ResponseState::Waiting(response),
            deframer: Deframer::default(),
            progress: progress.inspect(|it| it.use_connection(&self.activity)),
            _counted,
        };
        Ok((send, responses))
    }

    fn request(&self, head: &Head) -> Request<()> {
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.version_mut() = Version::HTTP_2;
        let mut parts = http::uri::Parts::default();
        parts.scheme = Some(self.address.scheme.clone());
        parts.authority = Some(self.address.authority.clone());
        parts.path_and_query = Some(PathAndQuery::from_static(head.path));
        *request.uri_mut() = Uri::from_parts(parts).expect("all three parts are there");

        let (headers, state) = (request.headers_mut(), *self.state());
        headers.insert(TE, HeaderValue::from_static("trailers"));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        if head.requires_leader {
            headers.insert(HAS_LEADER, HeaderValue::from_static("true"));
        }
        if state.is_spare {
            headers.insert(SPARE, HeaderValue::from_static("true"));
        }
        if let Some(token) = &head.token {
            headers.insert(TOKEN, token.clone());
        }
        if let Some(user_agent) = self.user_agent.as_ref().filter(|_| !state.has_responded) {
            headers.insert(USER_AGENT, user_agent.clone());
        }
        request
    }
}

/// The responses of a stream.
pub(crate) struct Responses {
    state: ResponseState,
    deframer: Deframer,
    progress: Option<Progress>,
    _counted: Counted,
}

enum ResponseState {
    Waiting(ResponseFuture),
    Flowing(RecvStream),
    /// The call ended with status OK.
    Ended,
}

impl Responses {
    /// The next message; `None` when the call ended with status OK. No message is lost when the
    /// future is dropped.
    ///
    /// # Errors
    /// The [`Failure`] that ended the stream. No messages follow.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        loop {
            if let Some(message) = self.deframer.next()? {
                return Ok(Some(message));
            }
            match &mut self.state {
                ResponseState::Waiting(response) => {
                    let (head, body) = response.await?.into_parts();
                    if let Some(status) = frame::status(&head.headers) {
                        self.state = ResponseState::Ended;
                        status?;
                    } else if head.status != http::StatusCode::OK {
                        return Err(frame::http_status(head.status));
                    } else {
                        self.state = ResponseState::Flowing(body);
                    }
                }
                ResponseState::Flowing(body) => match body.data().await.transpose()? {
                    Some(chunk) => {
                        // Flow control: data that the caller does not read keeps the window
                        // closed, which stops this stream and no others.
                        let _ = body.flow_control().release_capacity(chunk.len());
                        self.deframer.push(chunk);
                        self.progress.iter().for_each(Progress::record_part);
                    }
                    None => {
                        let status = body.trailers().await?.as_ref().and_then(frame::status);
                        let problem = "the response ended without a status";
                        status.unwrap_or_else(|| Err(Failure::Broken(problem.to_owned())))?;
                        self.state = ResponseState::Ended;
                    }
                },
                ResponseState::Ended if self.deframer.is_empty() => return Ok(None),
                ResponseState::Ended => {
                    return Err(Failure::invalid("the response ended within a message"));
                }
            }
        }
    }
}
