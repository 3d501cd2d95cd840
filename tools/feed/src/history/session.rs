//! The watch and the polls of a history on one member. Any error closes the session, and the next
//! one resumes at the cursor.

use std::future::pending;
use std::time::Duration;

use keystead_client::relay::{Relay, RelayedWatch};
use keystead_client::{Error, Kind};
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use keystead_proto::internal::Cursor;
use tokio::time::Instant;

use super::backlog::Backlog;
use super::digest::Digest;
use super::poll::{self, Poll, Polled};
use super::revisions::Revisions;
use crate::error::{FeedError, GapReason};
use crate::idle_timeout::IDLE_TIMEOUT;
use crate::task::Task;

/// The time from the start of one poll to the start of the next. Each costs etcd a log entry.
const POLL_INTERVAL: Duration = Duration::from_millis(900);

/// An open watch, and the poll that accompanies it.
pub(super) struct Session {
    pub(super) watch: RelayedWatch,
    pub(super) revisions: Revisions,
    pub(super) polling: Polling,
    /// The revision at the end of the last poll; `None` if the next poll must not rely on an
    /// earlier one.
    pub(super) confirmed: Option<i64>,
    /// The source's newest known revision.
    pub(super) head: i64,
    /// When the last poll began.
    polled_at: Instant,
}

pub(super) enum Polling {
    Due(Instant),
    Running(Task<Result<Polled, FeedError>>),
    /// The result has been waiting for the watch since this time.
    Done(Polled, Instant),
}

impl Session {
    pub(super) async fn open(
        relay: &Relay,
        cursor: Cursor,
        backlog: &mut Backlog,
    ) -> Result<Self, FeedError> {
        let mut watch = relay.watch().await?;
        let head = poll::confirm(relay, cursor).await?;
        let revision = cursor.position as i64;
        backlog.admit(head - revision)?;
        // Fragments are not requested, because etcd needs quadratic time to cut a response with
        // many events.
        watch.send(&poll::create(WatchCreateRequest {
            key: "\0".into(),
            range_end: "\0".into(),
            start_revision: revision.max(1),
            ..WatchCreateRequest::default()
        }));
        let now = Instant::now();
        let session = Self {
            watch,
            revisions: Revisions::after(revision, Digest::from(cursor.digest).rows),
            polling: Polling::Due(now),
            confirmed: Some(head),
            head,
            polled_at: now,
        };
        session.check_member()?;
        Ok(session)
    }

    pub(super) fn start(&mut self, poll: Poll) {
        self.polled_at = Instant::now();
        self.polling = Polling::Running(Task::spawn(poll.run()));
    }

    /// Waits for the next response of the watch or for the end of the poll. Nothing is lost when
    /// the future is dropped.
    pub(super) async fn receive(&mut self) -> Result<(), FeedError> {
        let polled = async {
            match &mut self.polling {
                Polling::Running(task) => task.result().await,
                _ => pending().await,
            }
        };
        tokio::select! {
            biased;
            polled = polled => {
                let polled = polled?;
                self.check_member()?;
                self.confirmed = Some(polled.revision);
                self.head = self.head.max(polled.revision);
                self.polling = Polling::Done(polled, Instant::now());
                Ok(())
            }
            response = self.watch.response() => self.accept(response),
        }
    }

    fn accept(&mut self, response: Result<Option<WatchResponse>, Error>) -> Result<(), FeedError> {
        let response = match response {
            Ok(Some(response)) => response,
            Ok(None) => return Err(self.eject_endpoint("the member closed the watch")),
            Err(error) if error.kind == Kind::TooLarge => return Err(GapReason::TooLarge.into()),
            Err(error) => return Err(error.into()),
        };
        if response.compact_revision > 0 {
            return Err(GapReason::Compacted.into());
        }
        if response.canceled {
            return Err(self.watch.cancellation(&response).into());
        }
        self.revisions.add(&response.events)?;
        let last = response.events.last().and_then(|event| event.kv.as_ref());
        let revision = response.header.unwrap_or_default().revision;
        let revision = revision.max(last.map_or(0, |kv| kv.mod_revision));
        self.head = self.head.max(revision);
        Ok(())
    }

    /// When the watch counts as stalled, unless more data arrives. `None` if no poll waits for it.
    pub(super) fn stalled_at(&self) -> Option<Instant> {
        match self.polling {
            Polling::Done(_, since) => Some(self.watch.silent_since(since) + IDLE_TIMEOUT),
            Polling::Due(_) | Polling::Running(_) => None,
        }
    }

    /// How many revisions the watch has not sent yet.
    pub(super) fn unsent(&self) -> i64 {
        self.head - self.revisions.received()
    }

    /// Whether the watch has caught up with a finished poll.
    pub(super) fn has_poll(&self) -> bool {
        matches!(&self.polling, Polling::Done(polled, _) if self.revisions.has_received(polled.revision))
    }

    /// Takes the result of the poll if the revisions up to `delivered` include all that it has
    /// seen.
    pub(super) fn take_poll(&mut self, delivered: i64) -> Option<Polled> {
        let next = Polling::Due(self.polled_at + POLL_INTERVAL);
        let has_poll = self.has_poll();
        match std::mem::replace(&mut self.polling, next) {
            Polling::Done(polled, _) if has_poll && polled.revision <= delivered => Some(polled),
            unfinished => {
                self.polling = unfinished;
                None
            }
        }
    }

    /// The responses of a poll and the events fit together only if they come from one member.
    fn check_member(&self) -> Result<(), Error> {
        let endpoint = self.watch.endpoint();
        match endpoint.is_current() {
            true => Ok(()),
            false => {
                Err(endpoint
                    .unavailable("the client has disconnected from the member that it watched"))
            }
        }
    }

    /// Makes the next session use another endpoint.
    pub(super) fn eject_endpoint(&self, problem: &str) -> FeedError {
        self.watch.endpoint().eject();
        self.watch.endpoint().unavailable(problem).into()
    }
}
