//! A watch stream in a script. It records what is sent and received: either whole messages, or only
//! the sequence of events where their grouping into messages depends on timing.

use std::time::Duration;

use futures::channel::mpsc::{UnboundedSender, unbounded};
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use keystead_proto::mvccpb::Event;
use tokio::task::JoinHandle;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use crate::session::{Session, within};
use crate::unary::{header, with_token};

/// A watch stream, which can carry several watchers.
pub struct WatchStream {
    requests: UnboundedSender<WatchRequest>,
    responses: Responses,
}

/// etcd sends the response headers only with its first message, so opening the stream finishes only
/// after a request.
enum Responses {
    Opening(JoinHandle<Result<Streaming<WatchResponse>, Status>>),
    Open(Box<Streaming<WatchResponse>>),
    Refused(Status),
}

impl Responses {
    async fn message(&mut self) -> Result<Option<WatchResponse>, Status> {
        if let Responses::Opening(task) = self {
            *self = match task.await.expect("opening a stream does not panic") {
                Ok(stream) => Responses::Open(Box::new(stream)),
                Err(status) => Responses::Refused(status),
            };
        }
        match self {
            Responses::Open(stream) => stream.message().await,
            Responses::Refused(status) => Err(status.clone()),
            Responses::Opening(_) => unreachable!("it was opened above"),
        }
    }
}

impl WatchStream {
    /// Opens a stream without watchers.
    pub fn open(channel: Channel) -> WatchStream {
        WatchStream::open_as(channel, None)
    }

    /// Like [`WatchStream::open`], with an auth token.
    pub fn open_as(channel: Channel, token: Option<&str>) -> WatchStream {
        let (requests, outgoing) = unbounded();
        let outgoing = with_token(outgoing, token);
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        let opening = tokio::spawn(async move {
            client
                .watch(outgoing)
                .await
                .map(tonic::Response::into_inner)
        });
        WatchStream {
            requests,
            responses: Responses::Opening(opening),
        }
    }

    /// Creates a watcher.
    pub fn create(&mut self, session: &mut Session, request: WatchCreateRequest) {
        session.note(format!("watch {request:?}"));
        self.send(RequestUnion::CreateRequest(request));
    }

    /// Cancels a watcher.
    pub fn cancel(&mut self, session: &mut Session, watch_id: i64) {
        session.note(format!("cancel watch {watch_id}"));
        self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
    }

    /// Requests the revision up to which all events were delivered.
    pub fn progress(&mut self, session: &mut Session) {
        session.note("ask for progress");
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    }

    fn send(&mut self, request: RequestUnion) {
        // If the server has closed the stream, the next read reports it.
        let _ = self.requests.unbounded_send(WatchRequest {
            request_union: Some(request),
        });
    }

    /// Receives the next message and records it completely.
    pub async fn next(&mut self, session: &mut Session) -> Option<WatchResponse> {
        match within("a watch message", self.responses.message()).await {
            Ok(Some(mut message)) => {
                header(&mut message.header);
                session.note(format!("    watch => {message:?}"));
                Some(message)
            }
            Ok(None) => {
                session.note("    watch => the stream ended");
                None
            }
            Err(status) => {
                session.refusal("    watch", &status);
                None
            }
        }
    }

    /// Receives messages until there are `count` events, and records only the events. Checks that
    /// no revision is split over two messages.
    pub async fn events(&mut self, session: &mut Session, count: usize) -> Vec<Event> {
        let mut events: Vec<Event> = Vec::new();
        while events.len() < count {
            let message = match within("watch events", self.responses.message()).await {
                Ok(Some(message)) => message,
                other => {
                    session.note(format!(
                        "    watch => ended early: {:?}",
                        other.map_err(|status| status.code())
                    ));
                    break;
                }
            };
            if let (Some(last), Some(first)) = (events.last(), message.events.first()) {
                assert!(
                    revision(last) < revision(first),
                    "one revision came in two messages"
                );
            }
            if message.events.is_empty() {
                session.note(format!(
                    "    watch => created {} canceled {}",
                    message.created, message.canceled
                ));
            }
            events.extend(message.events);
        }
        for event in &events {
            session.note(format!("    event {event:?}"));
        }
        events
    }

    /// Receives messages until the event of `revision` has arrived. Returns at once if the store
    /// was never written to.
    pub async fn events_until(&mut self, session: &mut Session, revision: i64) -> Vec<Event> {
        let mut all = Vec::new();
        while all
            .last()
            .is_some_and(|event| self::revision(event) < revision)
            || (all.is_empty() && revision > 1)
        {
            let before = all.len();
            all.extend(self.events(session, 1).await);
            if all.len() == before {
                break;
            }
        }
        all
    }

    /// Records whether any message arrives within `time`.
    pub async fn silence(&mut self, session: &mut Session, time: Duration) {
        match tokio::time::timeout(time, self.responses.message()).await {
            Err(_) => session.note("    watch => silence"),
            Ok(response) => session.note(format!("    watch => not silent: {response:?}")),
        }
    }

    /// Receives the next message without recording it, for tests that check it themselves.
    pub async fn message(&mut self) -> Result<Option<WatchResponse>, Status> {
        within("a watch message", self.responses.message()).await
    }
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}
