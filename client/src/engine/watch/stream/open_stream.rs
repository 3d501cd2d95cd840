//! The state of one open watch stream: the watches on it by id, the requests that are not completed
//! yet, and when the last message arrived. Only the stream task uses it.

use std::collections::{HashMap, VecDeque};
use std::future::{Future, pending};
use std::pin::Pin;

use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use tokio::time::{Instant, sleep_until};

use crate::engine::channel::{Receiver, Sender};
use crate::types::error::Result;
use crate::types::header::Header;

/// An open watch stream.
pub(super) struct OpenStream {
    requests: Sender<WatchRequest>,
    pub(super) responses: Receiver<WatchResponse>,
    /// The watches' numbers by their ids on this stream.
    pub(super) ids: HashMap<i64, u64>,
    pub(super) newest_id: i64,
    /// Ids of creation requests that are not completed yet, oldest first.
    pub(super) unanswered: VecDeque<i64>,
    /// Watches that left because their buffer is full and whose cancellation is not acknowledged
    /// yet, by id.
    pub(super) leaving: HashMap<i64, u64>,
    pub(super) opened: Instant,
    /// When the last message arrived.
    pub(super) last_received: Instant,
    /// The start of the current wait for a response to a creation or a cancellation.
    pub(super) awaiting_since: Instant,
    /// When the client asked for progress, if no message has arrived since.
    pub(super) progress_asked: Option<Instant>,
    /// When the client last asked for progress, if exactly one message has arrived since, apart
    /// from responses to creations.
    pub(super) last_probe: Option<Instant>,
    /// The newest watch id when the unanswered progress request was sent. The response does not
    /// cover later watches, which may still have to receive their history.
    pub(super) progress_newest_id: Option<i64>,
    /// The number of progress requests sent. The server may have ignored any of them.
    pub(super) progress_requests: u64,
    pub(super) progress_responses: u64,
    /// The application has requested progress, so several requests may be under way at once.
    pub(super) progress_overlaps: bool,
    /// The attempts to get the progress that the application has requested, and when the next one
    /// is due.
    pub(super) progress_due: Option<(u32, Instant)>,
    /// The highest revision in any response's header.
    pub(super) revision: i64,
    /// The read that checks whether the stream hangs.
    pub(super) check: Option<Check>,
    /// Whether progress responses follow all earlier events. `None` until the server has told its
    /// version.
    pub(super) progress_in_order: Option<bool>,
    pub(super) version: Pin<Box<dyn Future<Output = bool> + Send>>,
    /// A cache waits until the response to a progress request shows that it is up to date.
    pub(super) cache_waits: bool,
}

/// A linearizable read, and when it was sent.
pub(super) struct Check {
    pub(super) sent: Instant,
    pub(super) read: Pin<Box<dyn Future<Output = Result<Header>> + Send>>,
}

impl OpenStream {
    pub(super) fn new(
        requests: Sender<WatchRequest>,
        responses: Receiver<WatchResponse>,
        progress_in_order: impl Future<Output = bool> + Send + 'static,
    ) -> OpenStream {
        let now = Instant::now();
        OpenStream {
            requests,
            responses,
            ids: HashMap::new(),
            newest_id: 0,
            unanswered: VecDeque::new(),
            leaving: HashMap::new(),
            opened: now,
            last_received: now,
            awaiting_since: now,
            progress_asked: None,
            last_probe: None,
            progress_newest_id: None,
            progress_requests: 0,
            progress_responses: 0,
            progress_overlaps: false,
            progress_due: None,
            revision: 0,
            check: None,
            progress_in_order: None,
            version: Box::pin(progress_in_order),
            cache_waits: false,
        }
    }

    /// Queues a request. Never waits.
    pub(super) fn send(&mut self, request: RequestUnion) {
        self.requests.send(&WatchRequest {
            request_union: Some(request),
        });
    }

    /// The stream has watches, and the server has created all of them.
    pub(super) fn is_established(&self) -> bool {
        !self.ids.is_empty() && self.unanswered.is_empty()
    }

    /// The server has not yet responded to a creation or a cancellation.
    pub(super) fn awaits_response(&self) -> bool {
        !self.unanswered.is_empty() || !self.leaving.is_empty()
    }

    /// Requests a watch, whose id must be the newest.
    pub(super) fn create(&mut self, number: u64, request: WatchCreateRequest) {
        self.start_response_timeout();
        self.ids.insert(request.watch_id, number);
        self.unanswered.push_back(request.watch_id);
        self.send(RequestUnion::CreateRequest(request));
    }

    /// Cancels a watch that is created again after the server has responded to the cancellation.
    pub(super) fn leave(&mut self, watch_id: i64, number: u64) {
        self.start_response_timeout();
        self.leaving.insert(watch_id, number);
        self.cancel(watch_id);
    }

    /// Starts the timeout for responses unless it is running already.
    fn start_response_timeout(&mut self) {
        if !self.awaits_response() {
            self.awaiting_since = Instant::now();
        }
    }

    /// Requests progress. The timeout starts with the first unanswered request.
    pub(super) fn ask_progress(&mut self) {
        self.last_probe = None;
        self.progress_asked.get_or_insert_with(Instant::now);
        self.send_progress_request();
    }

    /// Makes a progress request for the application due at once.
    pub(super) fn schedule_progress_request(&mut self) {
        self.progress_due = Some((0, Instant::now()));
    }

    pub(super) fn send_progress_request(&mut self) {
        self.progress_requests += 1;
        self.progress_newest_id.get_or_insert(self.newest_id);
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    }

    pub(super) fn cancel(&mut self, watch_id: i64) {
        self.ids.remove(&watch_id);
        self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
    }
}

/// The result of the running check. Never resolves without one.
pub(super) async fn checked(check: &mut Option<Check>) -> Result<Header> {
    match check {
        Some(check) => check.read.as_mut().await,
        None => pending().await,
    }
}

/// Resolves when the attempt is due. Never resolves without one.
pub(super) async fn due(attempt: Option<(u32, Instant)>) {
    match attempt {
        Some((_, when)) => sleep_until(when).await,
        None => pending().await,
    }
}
