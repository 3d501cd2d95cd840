//! The buffer and state of one watch. The stream task puts notices in and never waits; the watcher
//! takes them out. When the buffer is full the watch leaves its stream. It resumes from its cursor
//! once the watcher has emptied the buffer.
//!
//! ```text
//!               created                  buffer full
//!   Pending ──────────────► Active ──────────────────► Full ──► Pending, when the watcher has emptied the buffer
//!     ▲  ▲  stream ended      │  compacted, restored
//!     │  └────────────────────┼──────────────────────► Gap ───► Pending, when the watcher has read the state
//!     │                       │  refused
//!     └── initial state       └──────────────────────► Ended
//! ```

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use keystead_proto::etcdserverpb::WatchCreateRequest;
use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::Code;

use super::fragments::{Chunk, PartialRevision, Reassembler};
use super::notice::{Lag, Notice, ResetCause};
use crate::types::backoff::REFUSALS;
use crate::types::error::{Error, Kind, is_refusal};
use crate::types::mutex::Mutex;

/// A watch and its buffer.
pub(crate) struct Feed {
    /// Identifies the watch within its stream task.
    pub number: u64,
    /// Set while the feed is queued for the stream task to examine.
    pub queued: AtomicBool,
    /// The creation request, without start revision and watch id.
    request: WatchCreateRequest,
    settings: Settings,
    state: Mutex<FeedState>,
    /// Notified when the watcher may have something to do.
    changed: Notify,
}

/// Options of the watch that the client applies itself.
#[derive(Clone, Copy)]
pub(crate) struct Settings {
    pub buffer_bytes: usize,
    pub progress: bool,
    /// End the watch at a gap instead of reading the state.
    pub fail_on_gap: bool,
    /// Once the watch has delivered a state or started offline, a refusal interrupts it instead of
    /// ending it.
    pub survives_refusals: bool,
}

struct FeedState {
    phase: Phase,
    /// The watch is pending only because it changes its connection.
    is_moving: bool,
    notices: VecDeque<Notice>,
    bytes: usize,
    /// Everything up to this revision is in `notices` or was taken. `None` until a server has
    /// created a watch that starts "now".
    cursor: Option<i64>,
    /// The highest cursor confirmed by a server. A server at a lower revision lags behind or was
    /// restored.
    confirmed: i64,
    /// The events received of the revision after `cursor`.
    partial: PartialRevision,
    /// Everything up to this revision was taken by the watcher.
    delivered: i64,
    /// The watcher has requested a progress notice of at least this revision.
    requested_progress: Option<i64>,
    /// The watch was on a stream once, or begins with the state and needs none.
    started: bool,
    /// The application has the watch, although no server has accepted it.
    started_offline: bool,
    /// `Disconnected` was delivered or is queued, and no later notice has ended that interruption.
    interruption_reported: bool,
    /// The watcher has just read the current state, so the stream task may reconnect without its
    /// backoff.
    gap_closed: bool,
    /// The latest error that kept the watch off a stream.
    failure: Option<Error>,
    /// The last time at which the watch was known to be up to date.
    current_at: Instant,
    /// When the oldest notice in `notices` arrived.
    waiting_since: Option<Instant>,
    /// The refusals since the watch was last created, and when to try again.
    refusals: Option<(u32, Instant)>,
}

#[derive(Clone)]
enum Phase {
    /// Waits to be created on a stream.
    Pending,
    /// Is on a stream.
    Active,
    /// Left the stream because its buffer is full.
    Full,
    /// Waits for the watcher to read the current state.
    Gap(ResetCause),
    /// No notice follows those in `notices`. The error, if any, is returned once after them.
    Ended(Option<Error>),
}

/// What the watcher does next when its buffer was empty.
pub(crate) enum Idle {
    /// A notice has arrived in the meantime.
    Take,
    /// Read the state to close a gap.
    ReadState,
    /// The watch has ended. The error is returned only once.
    Ended(Option<Error>),
    Wait,
}

impl Feed {
    /// A watch that begins at `request.start_revision`, or with the state.
    pub(super) fn new(
        number: u64,
        request: WatchCreateRequest,
        settings: Settings,
        state_first: bool,
    ) -> Feed {
        let start = request.start_revision;
        let phase = if state_first {
            Phase::Gap(ResetCause::Begun)
        } else {
            Phase::Pending
        };
        let state = FeedState {
            phase,
            is_moving: false,
            notices: VecDeque::new(),
            bytes: 0,
            cursor: (start != 0).then_some(start.saturating_sub(1)),
            confirmed: 0,
            partial: PartialRevision::default(),
            delivered: start.saturating_sub(1).max(0),
            requested_progress: None,
            started: state_first,
            started_offline: false,
            interruption_reported: false,
            gap_closed: false,
            failure: None,
            current_at: Instant::now(),
            waiting_since: None,
            refusals: None,
        };
        Feed {
            number,
            queued: AtomicBool::new(false),
            request,
            settings,
            state: Mutex::new(state),
            changed: Notify::new(),
        }
    }

    // Called by the stream task.

    /// The watch is on a stream, or waits to be created on one.
    pub(super) fn needs_stream(&self) -> bool {
        matches!(self.state.lock().phase, Phase::Pending | Phase::Active)
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state.lock().phase, Phase::Ended(_))
    }

    /// Whether the watcher has closed a gap since the last call.
    pub(super) fn take_gap_closed(&self) -> bool {
        std::mem::take(&mut self.state.lock().gap_closed)
    }

    /// The first watched key.
    pub(super) fn key(&self) -> &Bytes {
        &self.request.key
    }

    /// The highest revision of this watch that a server has confirmed.
    pub(super) fn confirmed(&self) -> i64 {
        self.state.lock().confirmed
    }

    /// The first revision that is still missing; `None` when the server chooses it.
    pub(super) fn next_revision(&self) -> Option<i64> {
        self.state.lock().next_revision()
    }

    /// The revision for which the watch awaits a progress response. `None` while it is not on a
    /// stream.
    pub(super) fn awaited_progress(&self) -> Option<i64> {
        self.state.lock().awaited_progress()
    }

    /// The request that continues the watch under `watch_id`, and the reassembly for its responses.
    pub(super) fn request(&self, watch_id: i64) -> (WatchCreateRequest, Reassembler) {
        let state = self.state.lock();
        debug_assert!(
            !state.notices.is_empty()
                || state.next_revision().is_none_or(|it| it > state.delivered),
            "a watch resumes before an event that it has delivered"
        );
        let request = WatchCreateRequest {
            start_revision: state.next_revision().unwrap_or(0),
            watch_id,
            ..self.request.clone()
        };
        (
            request,
            Reassembler::new(self.settings.buffer_bytes / 2, state.partial),
        )
    }

    /// A server at `revision` has created the watch.
    pub(super) fn created(&self, revision: i64) {
        let mut state = self.state.lock();
        if !matches!(state.phase, Phase::Pending) {
            return;
        }

        state.phase = Phase::Active;
        state.is_moving = false;
        state.started = true;
        state.refusals = None;
        state.failure = None;

        // The header's revision is a resume point only for a watch that starts "now". A watch with
        // a start revision has not received the history up to it yet.
        let cursor = *state.cursor.get_or_insert(revision);
        if cursor <= revision {
            // This server has reached the revision that the caller asked to start from.
            state.confirmed = state.confirmed.max(cursor);
        }
        if cursor == revision {
            state.confirm_current(Instant::now());
        }

        if std::mem::take(&mut state.interruption_reported) {
            let summary = matches!(state.notices.back(), Some(Notice::Disconnected { .. }));
            if summary {
                // The watcher has not read the interruption yet, so drop it instead of reporting
                // both.
                state.pop_back();
            } else {
                state.push(Notice::Resumed { revision: cursor });
            }
        }

        state.report_requested_progress();
        drop(state);
        self.changed.notify_waiters();
    }

    /// Buffers the received events. Returns false when the watch must leave its stream; the
    /// remaining chunks are dropped then.
    pub(super) fn accept(&self, chunks: Vec<Chunk>) -> bool {
        let mut state = self.state.lock();
        let mut on = true;
        for chunk in chunks {
            on = state.accept(chunk, self.settings.buffer_bytes);
            if !on {
                break;
            }
            state.report_requested_progress();
        }
        drop(state);
        self.changed.notify_waiters();
        on
    }

    /// Everything up to `revision` has arrived. The server confirmed that at the time `current_at`.
    pub(super) fn progress(&self, revision: i64, current_at: Instant) {
        let mut state = self.state.lock();
        if !matches!(state.phase, Phase::Active) || state.partial.events > 0 {
            return;
        }
        if state.cursor.is_some_and(|cursor| cursor > revision) {
            return;
        }
        state.cursor = Some(revision);
        state.confirmed = state.confirmed.max(revision);
        state.confirm_current(current_at);
        if self.settings.progress && state.bytes < self.settings.buffer_bytes {
            state.push_progress(revision);
        }
        state.report_requested_progress();
        drop(state);
        self.changed.notify_waiters();
    }

    /// The store was at `revision` at the time `current_at`. A watch that has reached it was up to
    /// date then.
    pub(super) fn confirm_current(&self, revision: i64, current_at: Instant) {
        let mut state = self.state.lock();
        if state.cursor.is_some_and(|cursor| cursor >= revision) {
            state.confirm_current(current_at);
        }
    }

    /// The watch's stream ended, or could not be opened. `error` is `None` for interruptions that
    /// the watcher need not see.
    pub(super) fn off_stream(&self, error: Option<&Error>) {
        let mut state = self.state.lock();
        if let Some(error) = error {
            state.is_moving = false;
            state.failure = Some(error.clone());
        }
        if !matches!(state.phase, Phase::Pending | Phase::Active) {
            return;
        }
        state.phase = Phase::Pending;
        if let Some(error) = error {
            state.report_interruption(error);
        }
        drop(state);
        self.changed.notify_waiters();
    }

    /// The watch is about to leave a working stream for another one.
    pub(super) fn begin_move(&self) {
        let mut state = self.state.lock();
        state.is_moving |= matches!(state.phase, Phase::Active);
    }

    /// The next revision is no longer available.
    pub(super) fn gap(&self, cause: ResetCause) {
        let mut state = self.state.lock();
        let never_confirmed = cause == ResetCause::Restored && state.confirmed == 0;
        if matches!(state.phase, Phase::Ended(_)) || never_confirmed {
            return;
        }
        state.started = true;
        state.partial = PartialRevision::default();
        if cause == ResetCause::Restored {
            // The restored cluster may never reach the requested revision.
            state.requested_progress = state.requested_progress.and(Some(0));
        }
        state.phase = match cause {
            _ if !self.settings.fail_on_gap => Phase::Gap(cause),
            ResetCause::Restored => Phase::Ended(Some(restored())),
            ResetCause::Begun | ResetCause::Compacted { .. } => Phase::Ended(Some(compacted())),
        };
        drop(state);
        self.changed.notify_waiters();
    }

    /// Cancels the watch with an error. Buffered notices can still be taken.
    pub(crate) fn end(&self, error: Error) {
        let mut state = self.state.lock();
        if matches!(state.phase, Phase::Ended(_)) {
            return;
        }
        let is_in_use = state.confirmed > 0 || state.started_offline;
        let survives = self.settings.survives_refusals && is_in_use && is_refusal(&error);
        if survives && !failpoint!(EndCacheOnRefusal) {
            let refusals = state
                .refusals
                .map_or(1, |(count, _)| count.saturating_add(1));
            state.refusals = Some((refusals, Instant::now() + REFUSALS.after(refusals)));
            // The watch leaves the stream, which therefore cannot detect a restore for it.
            state.phase = Phase::Gap(ResetCause::Restored);
            state.partial = PartialRevision::default();
            state.interruption_reported = true;
            state.push(Notice::Disconnected { error });
        } else {
            state.phase = Phase::Ended(Some(error));
        }
        drop(state);
        self.changed.notify_waiters();
    }

    // Called by the watcher.

    /// Queues a progress notice as soon as everything up to `revision` has arrived.
    pub(crate) fn request_progress(&self, revision: i64) {
        let mut state = self.state.lock();
        state.requested_progress = state.requested_progress.max(Some(revision));
        state.report_requested_progress();
        // Waking the watcher without a notice would restart its read of the state.
        if state.requested_progress.is_none() {
            drop(state);
            self.changed.notify_waiters();
        }
    }

    /// The earliest time to read the state again after a refusal.
    pub(crate) fn retry_at(&self) -> Option<Instant> {
        self.state.lock().refusals.map(|(_, retry_at)| retry_at)
    }

    /// Waits until the watch has been created, or begins with the state.
    ///
    /// # Errors
    /// The error with which the server refused the watch.
    pub(crate) async fn started(&self) -> Result<(), Error> {
        loop {
            let changed = self.changed.notified();
            {
                let state = self.state.lock();
                match &state.phase {
                    Phase::Ended(Some(error)) if !state.started => return Err(error.clone()),
                    _ if state.started => return Ok(()),
                    _ => {}
                }
            }
            changed.await;
        }
    }

    /// Lets the watch begin as one that `cause` has interrupted.
    ///
    /// # Errors
    /// The error with which the watch has ended instead.
    pub(crate) fn start_offline(&self, cause: &Error) -> Result<(), Error> {
        let mut state = self.state.lock();
        if let Phase::Ended(error) = &state.phase {
            return Err(error.as_ref().unwrap_or(cause).clone());
        }

        state.started_offline = true;
        if !std::mem::replace(&mut state.started, true) {
            state.report_interruption(cause);
        }
        Ok(())
    }

    /// The latest error that kept the watch off a stream.
    pub(crate) fn failure(&self) -> Option<Error> {
        self.state.lock().failure.clone()
    }

    /// Resolves when the state may have changed since this call.
    pub(crate) fn changed(&self) -> tokio::sync::futures::Notified<'_> {
        self.changed.notified()
    }

    /// Takes the oldest notice. The flag is true when the stream task must be notified because the
    /// full buffer is empty again.
    pub(crate) fn take(&self) -> Option<(Notice, bool)> {
        let mut state = self.state.lock();
        let notice = state.pop_front()?;
        let emptied = state.notices.is_empty() && matches!(state.phase, Phase::Full);
        if emptied {
            state.phase = Phase::Pending;
        }
        Some((notice, emptied))
    }

    /// What the watcher must do when `take` returned nothing.
    pub(crate) fn idle(&self) -> Idle {
        let mut state = self.state.lock();
        if !state.notices.is_empty() {
            return Idle::Take;
        }
        match &mut state.phase {
            Phase::Gap(_) => Idle::ReadState,
            Phase::Ended(error) => Idle::Ended(error.take()),
            Phase::Pending | Phase::Active | Phase::Full => Idle::Wait,
        }
    }

    /// The cause of the gap that the watcher must close.
    pub(crate) fn open_gap(&self) -> Option<ResetCause> {
        match self.state.lock().phase {
            Phase::Gap(cause) => Some(cause),
            _ => None,
        }
    }

    /// The watcher has read a page of the state, which ends an interruption. After the last page,
    /// the watch continues from the revision `closed_at`.
    pub(crate) fn page_read(&self, closed_at: Option<i64>) {
        let mut state = self.state.lock();
        state.interruption_reported = false;
        state.failure = None;
        if let (Phase::Gap(_), Some(revision)) = (&state.phase, closed_at) {
            state.phase = Phase::Pending;
            state.gap_closed = true;
            state.cursor = Some(revision);
            state.confirmed = revision;
            state.delivered = revision;
            state.confirm_current(Instant::now());
        }
    }

    /// Reading the state failed. Returns true when that interruption has not been reported yet.
    pub(crate) fn gap_interrupted(&self) -> bool {
        !std::mem::replace(&mut self.state.lock().interruption_reported, true)
    }

    /// Cancels the watch and drops its notices.
    pub(crate) fn cancel(&self) {
        let mut state = self.state.lock();
        state.phase = Phase::Ended(None);
        state.notices.clear();
        state.bytes = 0;
        drop(state);
        self.changed.notify_waiters();
    }

    pub(crate) fn lag(&self) -> Lag {
        let state = self.state.lock();
        let (revision, current) = match state.waiting_since {
            Some(since) => (state.delivered, since),
            None => (state.cursor.unwrap_or(0), state.current_at),
        };
        Lag {
            revision,
            staleness: current.elapsed(),
            buffered_bytes: state.bytes,
            connected: matches!(
                (&state.phase, state.is_moving),
                (Phase::Active, _) | (Phase::Pending, true)
            ),
        }
    }

    /// Marks the feed as changed. Returns true when it was not marked before: it must then be
    /// queued for the stream task.
    pub(super) fn mark_queued(&self) -> bool {
        !self.queued.swap(true, Ordering::AcqRel)
    }
}

impl FeedState {
    fn next_revision(&self) -> Option<i64> {
        if self.partial.events > 0 {
            return Some(self.partial.revision);
        }
        self.cursor.map(|cursor| cursor.saturating_add(1).max(1))
    }

    fn accept(&mut self, chunk: Chunk, limit_bytes: usize) -> bool {
        if !matches!(self.phase, Phase::Active) {
            return false;
        }

        let Chunk {
            revision,
            events,
            last,
        } = chunk;
        let count = events.len();
        let notice = Notice::Events {
            revision,
            events,
            last,
        };

        // A revision larger than the whole buffer is accepted when the buffer is empty.
        if !self.notices.is_empty() && self.bytes + notice.size_bytes() > limit_bytes {
            self.phase = Phase::Full;
            return false;
        }

        let now = Instant::now();
        if self.waiting_since.is_none() {
            self.waiting_since = Some(now);
            self.delivered = self.cursor.unwrap_or(0);
        }

        if last {
            self.cursor = Some(revision);
            self.confirmed = self.confirmed.max(revision);
            self.partial = PartialRevision::default();
        } else {
            let before = if self.partial.revision == revision {
                self.partial.events
            } else {
                0
            };
            self.partial = PartialRevision {
                revision,
                events: before + count,
            };
        }

        self.confirm_current(now);
        self.push(notice);
        true
    }

    fn awaited_progress(&self) -> Option<i64> {
        self.requested_progress
            .filter(|_| matches!(self.phase, Phase::Active))
    }

    fn report_requested_progress(&mut self) {
        if let Some(revision) = self.awaited_progress()
            && self.cursor >= Some(revision)
            && self.partial.events == 0
        {
            self.requested_progress = None;
            // Not the cursor, which is ahead of the store if the watch starts in the future.
            self.push_progress(revision.max(self.confirmed));
        }
    }

    /// Replaces a progress notice at the end of the buffer, so that unread ones do not accumulate.
    fn push_progress(&mut self, revision: i64) {
        match self.notices.back_mut() {
            Some(Notice::Progress { revision: unread }) => *unread = revision.max(*unread),
            _ => self.push(Notice::Progress { revision }),
        }
    }

    /// Reports an interruption to the watcher, once.
    fn report_interruption(&mut self, error: &Error) {
        if !self.started || std::mem::replace(&mut self.interruption_reported, true) {
            return;
        }
        if matches!(self.notices.back(), Some(Notice::Resumed { .. })) {
            // The watcher has not read the end of the previous interruption, so that one continues.
            self.pop_back();
        } else {
            self.push(Notice::Disconnected {
                error: error.clone(),
            });
        }
    }

    fn confirm_current(&mut self, at: Instant) {
        self.current_at = self.current_at.max(at);
    }

    fn push(&mut self, notice: Notice) {
        self.bytes += notice.size_bytes();
        self.notices.push_back(notice);
    }

    fn pop_back(&mut self) {
        if let Some(notice) = self.notices.pop_back() {
            self.removed(&notice);
        }
    }

    fn pop_front(&mut self) -> Option<Notice> {
        let notice = self.notices.pop_front()?;
        self.removed(&notice);
        if let Notice::Events {
            revision,
            last: true,
            ..
        } = notice
        {
            self.delivered = revision;
        }
        Some(notice)
    }

    fn removed(&mut self, notice: &Notice) {
        self.bytes -= notice.size_bytes();
        if self.notices.is_empty() {
            self.waiting_since = None;
        }
    }
}

/// The error for `OnGap::Fail` after a compaction.
fn compacted() -> Error {
    let text = "etcdserver: mvcc: required revision has been compacted";
    Error::local(Kind::Compacted, Code::OutOfRange, text)
}

fn restored() -> Error {
    let text =
        "the cluster was restored from a snapshot and is at an older revision than the watch";
    Error::local(Kind::FutureRevision, Code::OutOfRange, text)
}
