//! The task of a watch stream: it opens the stream, creates watches on it, passes events to their
//! feeds and reconnects.

use std::collections::{HashMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use keystead_proto::etcdserverpb::WatchResponse;
use tokio::time::{Instant, sleep_until};

use super::open_stream::{OpenStream, checked, due};
use super::progress_order::responses_follow_events;
use super::{StreamHandle, closed};
use crate::config::telemetry::{WatchChange, WatchEvent};
use crate::engine::channel::{Effect, Failure, OUTDATED, Pacer, rpc};
use crate::engine::watch::cancel_reason::{is_transient, reason};
use crate::engine::watch::delay::Delay;
use crate::engine::watch::feed::Feed;
use crate::engine::watch::fragments::Reassembler;
use crate::engine::watch::notice::ResetCause;
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Kind};
use crate::types::header::Header;

/// The most unanswered creation requests. It limits the memory for requests that the server has not
/// read yet.
const MAX_UNANSWERED_CREATIONS: usize = 128;
/// How often a cache may read the whole state again.
const RELOAD_INTERVAL: Duration = Duration::from_millis(100);
/// How long failures are not reported after a move. The new member may need a new token, or may
/// refuse the stream while the next one serves it.
const MOVE_GRACE: Duration = Duration::from_secs(2);
/// The watch id in responses that concern the whole stream.
const NO_WATCH: i64 = -1;

/// The task and its watches.
pub(super) struct WatchStream {
    pub(super) handle: Arc<StreamHandle>,
    pub(super) slots: HashMap<u64, Slot>,
    /// Watches that wait to be created, by number.
    pub(super) queue: VecDeque<u64>,
    /// The earliest time to open a stream after failures.
    not_before: Option<Instant>,
    pacer: Pacer,
    /// Why there is no stream at the moment.
    failure: Option<Error>,
    /// The end of [`MOVE_GRACE`], until a watch has been created after a move.
    grace_end: Option<Instant>,
    pub(super) delay: Delay,
    /// The cluster id that all members must report; 0 until a member has responded.
    pub(super) cluster: u64,
    /// The highest Raft term seen in that cluster.
    pub(super) term: u64,
    /// The member that last reported that term.
    pub(super) term_member: u64,
    /// Endpoints that reported another cluster id, with that id; `None` for those of a demoted
    /// cluster.
    pub(super) other_clusters: HashMap<String, Option<u64>>,
    /// A linearizable read has just shown that the cluster lost nothing. The next member may
    /// therefore be behind.
    pub(super) lag_expected: bool,
    /// The task has ended normally. Another task may already run for the same handle.
    done: bool,
}

pub(super) struct Slot {
    pub(super) feed: Arc<Feed>,
    /// The watch is in the queue.
    pub(super) queued: bool,
    /// The watch's id on the stream, and the reassembly of its events.
    pub(super) active: Option<(i64, Reassembler)>,
    /// The watch has left the stream, and the server has not confirmed it. etcd may send a watch's
    /// whole history before it responds to the creation; once it confirms the cancellation, no
    /// older events follow.
    pub(super) leaving: bool,
    /// The start revision in the latest creation request.
    pub(super) start_revision: i64,
    /// The store's revision at that creation, if the watch starts at or before it; otherwise 0.
    history_end: i64,
    /// The number of progress requests before that creation, if they may overlap.
    earlier_progress_requests: u64,
    /// The server denied the watch, which is created once more with a new token.
    denied: bool,
}

/// Why the task leaves a stream.
pub(super) enum End {
    /// No watches are left.
    Idle,
    /// The client was closed.
    Closed,
    /// The stream failed.
    Broken(Error),
    /// The member is behind a revision or term seen earlier.
    Behind,
    /// The member reports this other cluster id.
    OtherCluster(u64),
    /// The watches need a new stream immediately: the watch of a dedicated stream must be created
    /// again, or a watch was denied with an old token.
    Recreate,
    /// Another connection has replaced that of the stream.
    Moved,
}

impl WatchStream {
    pub(super) fn new(handle: Arc<StreamHandle>) -> WatchStream {
        WatchStream {
            pacer: Pacer::new(ATTEMPTS),
            handle,
            slots: HashMap::new(),
            queue: VecDeque::new(),
            not_before: None,
            failure: None,
            grace_end: None,
            delay: Delay::None,
            cluster: 0,
            term: 0,
            term_member: 0,
            other_clusters: HashMap::new(),
            lag_expected: false,
            done: false,
        }
    }

    pub(super) async fn run(mut self) {
        // A new stream inherits the time of the last probe, so probes stay in step with renewals.
        let mut last_probe = None;
        while self.has_watches() {
            let Some(mut stream) = self.open().await else {
                continue;
            };
            stream.last_probe = last_probe;
            let end = self.serve(&mut stream).await;
            last_probe = stream.last_probe.or(stream.progress_asked);
            self.leave(stream, end).await;
        }
    }

    /// Examines the changed feeds. Returns false when no watch is left; the task must then end.
    fn has_watches(&mut self) -> bool {
        self.examine_changes(None);
        let mut registry = self.handle.registry.lock();
        if registry.closed {
            drop(registry);
            self.end_all(&closed());
            registry = self.handle.registry.lock();
        }
        let any = !self.slots.is_empty() || !registry.changed_feeds.is_empty();
        registry.running = any;
        self.done = !any;
        any
    }

    fn examine_changes(&mut self, mut stream: Option<&mut OpenStream>) {
        let changed_feeds = std::mem::take(&mut self.handle.registry.lock().changed_feeds);
        for feed in changed_feeds {
            feed.queued.store(false, Ordering::Release);
            if feed.has_ended() {
                let slot = self.slots.remove(&feed.number);
                if let (Some(stream), Some((id, _))) =
                    (stream.as_deref_mut(), slot.and_then(|slot| slot.active))
                {
                    stream.cancel(id);
                }
                continue;
            }

            if feed.take_gap_closed() {
                // The cluster has just responded to a read, so the last failure is outdated.
                self.not_before = None;
            } else if stream.is_none()
                && let Some(failure) = &self.failure
            {
                feed.off_stream(Some(failure));
            }
            if let Some(stream) = stream.as_deref_mut()
                && feed.awaited_progress().is_some()
            {
                stream.schedule_progress_request();
            }

            let slot = self.slots.entry(feed.number).or_insert_with(|| Slot {
                feed,
                queued: false,
                active: None,
                leaving: false,
                start_revision: 0,
                history_end: 0,
                earlier_progress_requests: 0,
                denied: false,
            });
            slot.enqueue(&mut self.queue);
        }
    }

    /// Opens a stream. Returns `None` when that failed, when a watcher changed something during the
    /// backoff, or when no stream is needed any more.
    async fn open(&mut self) -> Option<OpenStream> {
        let handle = self.handle.clone();
        if let Some(when) = self.not_before {
            tokio::select! {
                () = sleep_until(when) => {}
                () = handle.changed.notified() => return None,
            }
        }

        // Changes must not restart the attempt: it would never reach its deadline, and so never
        // report an outage.
        let mut open = pin!(handle.channel.open(&rpc::WATCH, &handle.call));
        let opened = loop {
            tokio::select! {
                opened = &mut open => break opened,
                () = handle.changed.notified() => self.examine_changes(None),
                () = sleep_until(self.grace_end.unwrap_or_else(Instant::now)),
                    if self.grace_end.is_some() => break Err(handle.channel.timeout_error()),
            }
            if self.slots.is_empty() || handle.registry.lock().closed {
                return None;
            }
        };

        match opened {
            Ok((requests, responses)) => {
                let in_order = responses_follow_events(self.handle.clone());
                Some(OpenStream::new(requests, responses, in_order))
            }
            Err(error) => {
                self.failed(error);
                None
            }
        }
    }

    /// Runs the stream until it fails or is no longer needed.
    async fn serve(&mut self, stream: &mut OpenStream) -> End {
        let handle = self.handle.clone();
        let mut timer = pin!(sleep_until(Instant::now()));
        let replacement = stream.responses.replacement();
        let mut replaced = pin!(replacement.required());
        loop {
            if let Some(end) = self.create(stream) {
                return end;
            }

            tokio::select! {
                // Received messages are processed before timeouts are checked.
                biased;
                response = stream.responses.next() => {
                    let end = match response {
                        Ok(Some(response)) => self.on_response(stream, response),
                        Ok(None) => Some(End::Broken(ended(stream))),
                        Err(error) => Some(End::Broken(error)),
                    };
                    if let Some(end) = end {
                        return end;
                    }
                }
                () = handle.channel.balancer.probes.notified() => self.probe_with_renewal(stream),
                () = handle.changed.notified() => {
                    self.examine_changes(Some(stream));
                    if handle.registry.lock().closed {
                        return End::Closed;
                    }
                    if self.slots.is_empty() {
                        return End::Idle;
                    }
                }
                () = &mut replaced => return End::Moved,
                // A member that refuses the stream is not asked for its version too.
                in_order = &mut stream.version,
                    if stream.progress_in_order.is_none() && self.failure.is_none() =>
                {
                    stream.progress_in_order = Some(in_order);
                }
                () = handle.progress_requested.notified(),
                    if stream.is_established() && stream.progress_in_order.is_some() =>
                {
                    stream.cache_waits = true;
                    stream.ask_progress();
                }
                () = due(stream.progress_due), if stream.progress_in_order == Some(true) => {
                    self.repeat_progress_request(stream);
                }
                checked = checked(&mut stream.check) => {
                    if let Some(end) = self.checked(stream, checked) {
                        return end;
                    }
                }
                () = &mut timer => {
                    match self.check_timeouts(stream) {
                        Ok(next) => timer.as_mut().reset(next),
                        Err(end) => return end,
                    }
                }
            }
        }
    }

    /// Decides what to do after a stream.
    async fn leave(&mut self, stream: OpenStream, end: End) {
        match end {
            End::Idle => {}
            End::Closed => self.end_all(&closed()),
            End::Broken(error) => {
                if OUTDATED.iter().any(|it| error.message.starts_with(it)) {
                    self.other_clusters.insert(error.endpoint.clone(), None);
                }
                self.failed(error);
            }
            End::Behind => {
                drop(stream);
                self.detach_all(None);
                self.verify().await;
            }
            End::OtherCluster(cluster) => self.met_other_cluster(&stream, cluster),
            End::Recreate => self.detach_all(None),
            End::Moved => {
                self.slots.values().for_each(|slot| slot.feed.begin_move());
                self.detach_all(None);
                self.lag_expected = false;
                self.grace_end.get_or_insert(Instant::now() + MOVE_GRACE);
            }
        }
    }

    /// The stream failed, or could not be opened, with `error`.
    pub(super) fn failed(&mut self, error: Error) {
        if !is_transient(&error) {
            self.end_all(&error);
            return;
        }
        // The cluster may be restored before the next stream opens.
        self.lag_expected = false;
        self.not_before = self.pacer.failed();
        self.grace_end.take_if(|end| *end <= Instant::now());
        if self.grace_end.is_some() {
            return self.detach_all(None);
        }

        self.detach_all(Some(&error));
        if self.failure.is_none() {
            self.report(WatchEvent::Disconnected, &error.message);
        }
        self.delay.continues(&error);
        self.failure = Some(error);
    }

    fn report(&self, event: WatchEvent, reason: &str) {
        if let Some(sink) = &self.handle.channel.balancer.dialler.sink {
            sink.get().watch(&WatchChange {
                event,
                watches: self.slots.len(),
                reason,
            });
        }
    }

    pub(super) fn detach_all(&mut self, error: Option<&Error>) {
        self.queue.clear();
        for slot in self.slots.values_mut() {
            slot.active = None;
            slot.leaving = false;
            slot.queued = false;
            slot.feed.off_stream(error);
            slot.enqueue(&mut self.queue);
        }
    }

    fn end_all(&mut self, error: &Error) {
        self.queue.clear();
        for (_, slot) in self.slots.drain() {
            slot.feed.end(error.clone());
        }
    }

    /// Sends queued creation requests, up to the limit of unanswered ones.
    fn create(&mut self, stream: &mut OpenStream) -> Option<End> {
        while stream.unanswered.len() < MAX_UNANSWERED_CREATIONS {
            let number = self.queue.pop_front()?;
            let Some(slot) = self.slots.get_mut(&number) else {
                continue;
            };
            slot.queued = false;
            if slot.active.is_some() || !slot.feed.needs_stream() {
                continue;
            }
            if self.handle.dedicated && stream.newest_id > 0 {
                return Some(End::Recreate);
            }
            stream.newest_id += 1;
            let id = stream.newest_id;
            let (request, reassembler) = slot.feed.request(id);
            slot.active = Some((id, reassembler));
            slot.start_revision = request.start_revision;
            slot.earlier_progress_requests = if stream.progress_overlaps {
                stream.progress_requests
            } else {
                0
            };
            stream.create(number, request);
        }
        None
    }

    fn on_response(&mut self, stream: &mut OpenStream, response: WatchResponse) -> Option<End> {
        stream.last_received = Instant::now();
        let asked = stream.progress_asked.take();
        let header = Header::from(response.header);

        // Checked first, so that a response from another cluster or an older term moves no cursor.
        if header.cluster_id != 0 && self.cluster != 0 && header.cluster_id != self.cluster {
            return Some(End::OtherCluster(header.cluster_id));
        }
        if (1..self.term).contains(&header.raft_term) && !self.lag_expected {
            return Some(End::Behind);
        }

        if header.cluster_id != 0 {
            self.cluster = header.cluster_id;
        }
        if header.raft_term >= self.term {
            (self.term, self.term_member) = (header.raft_term, header.member_id);
        }
        stream.revision = stream.revision.max(header.revision);

        if response.created {
            return self.created(stream, response, header);
        }
        stream.last_probe = asked;
        self.delay = Delay::None;
        if response.watch_id == NO_WATCH {
            let when = asked.unwrap_or(stream.last_received);
            self.progress(stream, header.revision, when);
            return None;
        }

        if response.canceled
            && let Some(number) = stream.leaving.remove(&response.watch_id)
        {
            stream.awaiting_since = stream.last_received;
            let slot = self.slots.get_mut(&number)?;
            slot.leaving = false;
            // The watcher may have emptied the buffer in the meantime.
            slot.enqueue(&mut self.queue);
            return None;
        }

        // Ignore further events of a watch that has left the stream.
        let number = *stream.ids.get(&response.watch_id)?;
        if response.canceled {
            return self.cancelled(stream, number, response.watch_id, &response);
        }

        let slot = self.slots.get_mut(&number)?;
        let (id, reassembler) = slot.active.as_mut()?;
        if response.events.is_empty() && !response.fragment && reassembler.is_empty() {
            slot.feed.progress(header.revision, stream.last_received);
            return None;
        }

        let chunks = reassembler.push(response.events, response.fragment);
        if !slot.feed.accept(chunks) {
            let id = *id;
            slot.active = None;
            slot.leaving = true;
            stream.leave(id, number);
        }
        None
    }

    /// Handles the response to a progress request that was sent at the time `when`.
    fn progress(&mut self, stream: &mut OpenStream, revision: i64, when: Instant) {
        stream.progress_responses += 1;
        let newest = stream.progress_newest_id.take();
        let cache_waits = std::mem::take(&mut stream.cache_waits);
        if stream.progress_in_order != Some(true) {
            if cache_waits && stream.opened.elapsed() >= RELOAD_INTERVAL {
                self.reload(stream);
            }
            return;
        }

        // A dedicated stream may have several progress requests under way, and all concern its only
        // watch.
        let newest = if self.handle.dedicated {
            stream.newest_id
        } else {
            newest.unwrap_or(0)
        };

        let mut ask_again = false;
        for (_, number) in stream.ids.iter().filter(|&(&id, _)| id <= newest) {
            let Some(slot) = self.slots.get(number) else {
                continue;
            };
            // The response to a creation can overtake older progress responses, which say nothing
            // about the watch's history. Their revision is at most `history_end`, and there is at
            // most one for each earlier request.
            if revision > slot.history_end
                || stream.progress_responses > slot.earlier_progress_requests
            {
                slot.feed.progress(revision, when);
            } else {
                ask_again |= slot.feed.awaited_progress().is_some();
            }
        }

        if ask_again {
            stream.schedule_progress_request();
        }
    }

    /// Lets the watch of a cache read the state again, because the server cannot confirm that the
    /// cache is up to date.
    fn reload(&mut self, stream: &mut OpenStream) {
        for slot in self.slots.values_mut() {
            if let Some((id, _)) = slot.active.take() {
                stream.cancel(id);
                slot.feed.gap(ResetCause::Begun);
            }
        }
    }

    /// Handles the response to the oldest unanswered creation request.
    fn created(
        &mut self,
        stream: &mut OpenStream,
        response: WatchResponse,
        header: Header,
    ) -> Option<End> {
        let id = stream.unanswered.pop_front()?;
        stream.awaiting_since = stream.last_received;
        if self.failure.take().is_some() {
            self.report(WatchEvent::Resumed, "");
        }
        self.other_clusters.remove(stream.responses.endpoint());

        let number = *stream.ids.get(&id)?;
        if response.canceled {
            return self.cancelled(stream, number, id, &response);
        }

        let slot = self.slots.get_mut(&number)?;
        if response.watch_id != id {
            // A proxy between client and server may assign its own watch ids.
            stream.ids.remove(&id);
            stream.ids.insert(response.watch_id, number);
            if let Some((id, _)) = &mut slot.active {
                *id = response.watch_id;
            }
        }

        if header.revision < slot.feed.confirmed() && !self.lag_expected {
            return Some(End::Behind);
        }

        (slot.denied, self.grace_end) = (false, None);
        let has_history = (1..=header.revision).contains(&slot.start_revision);
        slot.history_end = if has_history { header.revision } else { 0 };
        slot.feed.created(header.revision);
        if slot.feed.awaited_progress().is_some() {
            stream.schedule_progress_request();
        }
        None
    }

    /// The server has cancelled the watch or refused to create it.
    fn cancelled(
        &mut self,
        stream: &mut OpenStream,
        number: u64,
        id: i64,
        response: &WatchResponse,
    ) -> Option<End> {
        stream.ids.remove(&id);
        let slot = self.slots.get_mut(&number)?;
        slot.active = None;

        if response.compact_revision > 0 {
            // etcd keeps a compacted watch, and ignores the stream's progress requests until it is
            // cancelled.
            stream.cancel(id);
            slot.feed.gap(ResetCause::Compacted {
                revision: response.compact_revision,
            });
        } else {
            let (code, message) = reason(&response.cancel_reason, response.created);
            let error = stream.responses.refusal(Failure::Status(code, message));
            if is_transient(&error) {
                return Some(End::Broken(error));
            }

            // etcd 3.4.0 to 3.4.21 and 3.5.0 to 3.5.5 also return "permission denied" to a token
            // that a restarted member does not know, so try once more with a new token.
            if error.kind == Kind::PermissionDenied
                && !slot.denied
                && stream.responses.forget_token()
            {
                slot.denied = true;
                return Some(End::Recreate);
            }
            slot.feed.end(error);
        }

        if slot.feed.has_ended() {
            self.slots.remove(&number);
        }
        self.slots.is_empty().then_some(End::Idle)
    }
}

impl Drop for WatchStream {
    /// Ends the watches if the runtime drops the task.
    fn drop(&mut self) {
        if self.done {
            return;
        }
        self.end_all(&closed());
        let mut registry = self.handle.registry.lock();
        registry.running = false;
        for feed in registry.changed_feeds.drain(..) {
            feed.end(closed());
        }
    }
}

impl Slot {
    /// Queues the watch for creation if it needs a stream and is not on one.
    fn enqueue(&mut self, queue: &mut VecDeque<u64>) {
        if self.active.is_none() && !self.leaving && !self.queued && self.feed.needs_stream() {
            self.queued = true;
            queue.push_back(self.feed.number);
        }
    }
}

fn ended(stream: &OpenStream) -> Error {
    let failure = Failure::Broken("the server ended the watch stream".to_owned());
    Error::new(failure, Effect::Read, stream.responses.endpoint())
}
