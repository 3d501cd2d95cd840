//! One HTTP/2 connection to one endpoint, and single attempts at calls on it. It never retries or
//! ejects an endpoint: it returns a [`Failure`], and its caller decides what to do.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, TE, USER_AGENT};
use http::uri::PathAndQuery;
use http::{HeaderMap, Method, Request, Uri, Version};
use tokio::time::Instant;

use super::activity::{Activity, Waiting};
use super::confirmation::Confirmation;
use super::progress::Progress;
use crate::channel::endpoint::address::Address;
use crate::channel::grpc::failure::Failure;
use crate::channel::grpc::frame::{self, Deframer};
use crate::channel::grpc::rpc;

/// The metadata key for the authentication token. etcd also accepts `authorization`, but its
/// grpc-proxy forwards only this one.
const TOKEN: HeaderName = HeaderName::from_static("token");
/// etcd's metadata key for calls that a member without a leader must refuse.
const HAS_LEADER: HeaderName = HeaderName::from_static("hasleader");
/// Lets a Keystead member close the connection when it needs room for another client.
const SPARE: HeaderName = HeaderName::from_static("keystead-spare");

/// An established connection, which may have ended since.
pub(crate) struct Connection {
    requests: SendRequest<Bytes>,
    activity: Arc<Activity>,
    address: Address,
    pub(crate) confirmation: Confirmation,
    established: Instant,
    /// The number of [`StreamSlot`]s.
    reserved: AtomicUsize,
    responded: AtomicBool,
    /// A response is no news to the balancer, so it takes no lock.
    pub(crate) is_settled: AtomicBool,
    /// A fault has been reported since the balancer last gave it to a caller.
    pub(crate) is_ejected: AtomicBool,
    pub(crate) is_spare: AtomicBool,
    /// Sent until a call has been completed. A member remembers it for the connection.
    user_agent: Option<HeaderValue>,
}

/// The headers of a call.
#[derive(Clone)]
pub(crate) struct Head {
    pub path: &'static str,
    pub requires_leader: bool,
    /// The authentication token.
    pub token: Option<HeaderValue>,
}

/// The header by which `keystead top` names an application. None if the name has control
/// characters.
pub(crate) fn user_agent(program: &str) -> Option<HeaderValue> {
    let (program, version) = (program.replace(' ', "_"), env!("CARGO_PKG_VERSION"));
    let text = format!("{program} keystead-client/{version}");
    HeaderValue::from_bytes(text.trim_start().as_bytes()).ok()
}

impl Connection {
    pub(crate) fn new(
        requests: SendRequest<Bytes>,
        activity: Arc<Activity>,
        address: &Address,
        user_agent: Option<HeaderValue>,
    ) -> Connection {
        Connection {
            requests,
            activity,
            address: address.clone(),
            confirmation: Confirmation::default(),
            established: Instant::now(),
            reserved: AtomicUsize::new(0),
            responded: AtomicBool::new(false),
            is_settled: AtomicBool::new(false),
            is_ejected: AtomicBool::new(false),
            is_spare: AtomicBool::new(false),
            user_agent,
        }
    }

    /// The endpoint as the user wrote it.
    pub(crate) fn name(&self) -> &str {
        self.address.name()
    }

    pub(crate) fn address(&self) -> &Address {
        &self.address
    }

    pub(crate) fn age(&self) -> Duration {
        self.established.elapsed()
    }

    /// Whether it takes new calls.
    pub(crate) fn is_open(&self) -> bool {
        !self.activity.has_ended() && !self.is_retired()
    }

    /// Whether its streams should move to another connection, as after a GOAWAY.
    pub(crate) fn is_retired(&self) -> bool {
        self.activity.is_retired()
    }

    pub(crate) fn retire(&self) {
        self.activity.retire();
    }

    pub(crate) async fn retired(&self) {
        self.activity.until(Activity::is_retired).await;
    }

    /// Returns when it takes no more calls. The future does not keep it open.
    pub(crate) fn closed(&self) -> impl Future<Output = ()> + use<> {
        let activity = self.activity.clone();
        async move { activity.until(|it| it.has_ended() || it.is_retired()).await }
    }

    /// While no other connection works, closing this one early would only cost a handshake.
    pub(crate) fn set_last_resort(&self, is_last_resort: bool) {
        self.activity
            .is_last_resort
            .store(is_last_resort, Ordering::Relaxed);
    }

    pub(crate) fn has_ended_in_use(&self) -> bool {
        self.activity.has_ended_in_use()
    }

    /// Whether anything responds to a health check, even with an error. An HTTP/2 ping would not do,
    /// because etcd closes connections that ping while they are idle.
    pub(crate) async fn responds(&self) -> bool {
        let head = Head {
            path: "/grpc.health.v1.Health/Check",
            requires_leader: false,
            token: None,
        };
        let request = Bytes::from_static(&[0; frame::PREFIX_BYTES]);
        let response = self.unary(&head, request, &mut false, None).await;
        matches!(response, Ok(_) | Err(Failure::Status(..)))
    }

    /// Closes the connection, which fails its calls and streams.
    pub(crate) fn abort(&self) {
        self.activity.abort_driver();
    }

    pub(crate) fn record_response(&self) {
        if !self.has_responded() {
            self.responded.store(true, Ordering::Relaxed);
        }
    }

    /// Whether a call has succeeded.
    pub(crate) fn has_responded(&self) -> bool {
        self.responded.load(Ordering::Relaxed)
    }

    /// How many concurrent streams the server allows, including those of unary calls.
    pub(crate) fn max_streams(&self) -> usize {
        self.requests.current_max_send_streams()
    }

    /// Reserves a stream, unless `limit` are reserved already.
    pub(crate) fn reserve(self: &Arc<Self>, limit: usize) -> Option<StreamSlot> {
        let add = |reserved| (reserved < limit).then_some(reserved + 1);
        let added = self
            .reserved
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, add);
        added.ok().map(|_| StreamSlot {
            connection: self.clone(),
        })
    }

    /// A number that changes whenever data arrives from the server.
    pub(crate) fn reads(&self) -> u64 {
        self.activity.reads()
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
        let _calling = self.activity.call();
        let mut stream = self.open(head, progress).await?;
        *sent = true;
        // If the stream has already ended, the response below says why.
        let _ = stream.send.send_data(message, true);
        let response = stream.responses.next().await?;
        let response = response
            .ok_or_else(|| Failure::InvalidResponse("the response has no message".to_owned()))?;
        // The status follows the message.
        match stream.responses.next().await? {
            None => Ok(response),
            Some(_) => Err(Failure::InvalidResponse(
                "the response to a unary call has two messages".to_owned(),
            )),
        }
    }

    /// Opens a stream.
    ///
    /// # Errors
    /// [`Failure::Unsent`]: the connection is closing and nothing was sent.
    pub(crate) async fn open(
        &self,
        head: &Head,
        progress: Option<Progress>,
    ) -> Result<RawStream, Failure> {
        let mut requests = self.requests.clone();
        let unsent = |error: h2::Error| Failure::Unsent(error.to_string());
        poll_fn(|context| requests.poll_ready(context))
            .await
            .map_err(unsent)?;
        // Count the stream before sending, so that the driver starts to check the connection.
        let waiting = self.activity.wait();
        let (response, send) = requests
            .send_request(self.request(head), false)
            .map_err(unsent)?;
        if head.path == rpc::LEASE_KEEP_ALIVE.path {
            self.activity.record_renewals();
        }
        if let Some(progress) = &progress {
            progress.use_connection(&self.activity);
        }
        Ok(RawStream {
            send,
            responses: Responses {
                state: ResponseState::Waiting(response),
                deframer: Deframer::default(),
                progress,
                _waiting: waiting,
            },
        })
    }

    fn request(&self, head: &Head) -> Request<()> {
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.version_mut() = Version::HTTP_2;
        let mut parts = http::uri::Parts::default();
        parts.scheme = Some(self.address.scheme());
        parts.authority = Some(self.address.authority.clone());
        parts.path_and_query = Some(PathAndQuery::from_static(head.path));
        *request.uri_mut() = Uri::from_parts(parts).expect("all three parts are there");
        let mut headers = HeaderMap::with_capacity(4);
        headers.insert(TE, HeaderValue::from_static("trailers"));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        if head.requires_leader {
            headers.insert(HAS_LEADER, HeaderValue::from_static("true"));
        }
        if self.is_spare.load(Ordering::Relaxed) {
            headers.insert(SPARE, HeaderValue::from_static("true"));
        }
        if let Some(token) = &head.token {
            headers.insert(TOKEN, token.clone());
        }
        if let Some(user_agent) = &self.user_agent
            && !self.has_responded()
        {
            headers.insert(USER_AGENT, user_agent.clone());
        }
        *request.headers_mut() = headers;
        request
    }
}

/// Room for one streaming call on a connection, until it is dropped.
pub(crate) struct StreamSlot {
    pub connection: Arc<Connection>,
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        self.connection.reserved.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A bidirectional stream of framed messages. Dropping both halves resets it.
pub(crate) struct RawStream {
    pub send: SendStream<Bytes>,
    pub responses: Responses,
}

/// The responses of a stream.
pub(crate) struct Responses {
    state: ResponseState,
    deframer: Deframer,
    progress: Option<Progress>,
    _waiting: Waiting,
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
                ResponseState::Flowing(body) => {
                    match poll_fn(|context| body.poll_data(context)).await {
                        Some(chunk) => {
                            let chunk = chunk?;
                            // Flow control: data that the caller does not read keeps the window
                            // closed, which stops this stream and no others.
                            let _ = body.flow_control().release_capacity(chunk.len());
                            self.deframer.push(chunk);
                            if let Some(progress) = &self.progress {
                                progress.record_part();
                            }
                        }
                        None => {
                            let trailers = poll_fn(|context| body.poll_trailers(context)).await?;
                            trailers
                                .as_ref()
                                .and_then(frame::status)
                                .unwrap_or_else(|| {
                                    Err(Failure::Broken(
                                        "the response ended without a status".to_owned(),
                                    ))
                                })?;
                            self.state = ResponseState::Ended;
                        }
                    }
                }
                ResponseState::Ended if self.deframer.is_empty() => return Ok(None),
                ResponseState::Ended => {
                    return Err(Failure::InvalidResponse(
                        "the response ended within a message".to_owned(),
                    ));
                }
            }
        }
    }
}
