//! Runs defragmentations, those that operators request and those that the
//! [schedule](super::defrag_schedule) asks for.
//!
//! One copy runs at a time, on a thread of its own, so flushes continue. An automatic copy must
//! never cause harm: it makes way for a requested one, for a received snapshot and for the alarm
//! NOSPACE, and it stops before the disk is full.
//!
//! Physical compaction waits for a copy. So it runs before the next one, and a copy makes way for
//! it before the quota is reached.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use keystead_mvcc::{CompactStep, Copied, FlushError, Read as _};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::defrag_schedule::{AutoDefrag, Schedule};
use super::handle::Command;
use super::{Task, io_result};
use crate::blocking::{self, simulated, sleep};

/// The simulated duration of a copy.
const SIMULATED_COPY: Duration = Duration::from_millis(300);

type Responder = oneshot::Sender<io::Result<()>>;

/// The flusher's state for defragmentations.
pub(super) struct Defrag {
    schedule: Schedule,
    running: Option<Running>,
    /// Requests that came during the running copy, which may lack their compaction. They share the
    /// next one.
    requests: Vec<Responder>,
    /// Whether a compaction has waited for a copy, and has not finished since.
    compaction_is_next: bool,
}

/// A copy in progress. Dropping it cancels the copy.
struct Running {
    since: Instant,
    /// Empty if the copy is automatic.
    requests: Vec<Responder>,
    cancelled: Arc<AtomicBool>,
    /// What was left of the quota when a compaction began to wait for this copy.
    quota_left_bytes: Option<u64>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }
}

impl Defrag {
    pub(super) fn new(settings: AutoDefrag) -> Self {
        Self {
            schedule: Schedule::new(settings),
            running: None,
            requests: Vec::new(),
            compaction_is_next: false,
        }
    }

    /// Notes that a physical compaction has finished.
    pub(super) fn compacted(&mut self) {
        self.schedule.compacted();
    }

    /// Cancels an automatic copy, and puts off the next one.
    pub(super) fn make_way(&mut self) {
        self.schedule.restart();
        if let Some(running) = self.running.as_ref().filter(|it| it.requests.is_empty()) {
            running.cancelled.store(true, Ordering::Relaxed);
        }
    }
}

impl Task {
    /// Begins an operator's defragmentation, at once or after the running copy.
    pub(super) fn request_defragment(&mut self, response: Responder) {
        self.defrag.make_way();
        self.defrag
            .requests
            .retain(|response| !response.is_closed());
        self.defrag.requests.push(response);
        self.begin_requested();
    }

    /// Begins an automatic defragmentation if it is due and the member can afford it.
    pub(super) fn defragment_if_due(&mut self) {
        if self.space.is_scarce() || self.host.is_out_of_space() {
            // Compaction frees space, and must not wait for a copy.
            return self.defrag.make_way();
        }

        let sizes = self.store.sizes();
        let schedule = &mut self.defrag.schedule;
        if self.defrag.running.is_some()
            || !schedule.is_due(Instant::now(), &sizes, || self.host.rank())
            || self.flusher.physically_compacted() < self.store.compacted()
            || self.host.sends_snapshot()
        {
            return;
        }

        let needed_bytes = self.needed_bytes(sizes.in_use_bytes);
        let room_bytes = self.space.room()();
        if room_bytes < needed_bytes {
            self.metrics.auto_defrag.no_room.add(1);
            let retry = self.defrag.schedule.back_off();
            tracing::warn!(
                "needed-bytes" = needed_bytes,
                "available-bytes" = room_bytes,
                "retry-after" = ?retry,
                "the disk has no room for an automatic defragmentation"
            );
            return;
        }

        tracing::info!(
            "current-db-size-bytes" = sizes.total_bytes,
            "current-db-size-in-use-bytes" = sizes.in_use_bytes,
            "starting automatic defragmentation"
        );
        self.begin_copy(Vec::new(), self.spare_bytes());
    }

    /// Takes note of a compaction step. Cancels the copy for which it waits once the writers have
    /// used half of what was left of the quota, and begins the next copy once the compaction has
    /// had its turn.
    pub(super) fn share_time_with_compaction(&mut self, step: &Result<CompactStep, FlushError>) {
        match (step, &mut self.defrag.running) {
            (Ok(CompactStep { blocked: true, .. }), Some(running)) => {
                self.defrag.compaction_is_next = true;
                let quota_bytes = self.options.quota_bytes.unwrap_or(u64::MAX);
                let left_bytes = quota_bytes.saturating_sub(self.store.sizes().logical_bytes);
                if left_bytes <= *running.quota_left_bytes.get_or_insert(left_bytes) / 2 {
                    running.cancelled.store(true, Ordering::Relaxed);
                }
            }
            // On a full disk a blocked compaction may wait for a flush that cannot succeed.
            (Ok(step @ CompactStep { done: false, .. }), _)
                if !(step.blocked && self.space.is_scarce()) => {}
            _ => {
                self.defrag.compaction_is_next = false;
                self.begin_requested();
            }
        }
    }

    /// Puts a finished copy in place, and reports the result.
    pub(super) fn finish_defragment(&mut self, copied: Result<Copied, FlushError>) {
        let Some(mut running) = self.defrag.running.take() else {
            return;
        };
        let mut requests = std::mem::take(&mut running.requests);
        let finished = copied.and_then(|it| self.flusher.finish_defragment(it));
        let done = io_result(finished, self.store.dir()).map(drop);
        self.metrics.defragmenting.set(0);

        let cancelled = running.cancelled.load(Ordering::Relaxed);
        if requests.is_empty() {
            self.count_automatic(&done, cancelled);
        } else if cancelled && done.is_err() {
            tracing::info!("the defragmentation will restart after a more urgent compaction");
            self.defrag.requests.append(&mut requests);
            self.defrag
                .requests
                .retain(|response| !response.is_closed());
        } else if let Err(error) = &done {
            tracing::warn!(%error, "failed to defragment");
        }
        if done.is_ok() {
            self.defrag.schedule.succeeded();
            self.report_defragmentation(running.since.elapsed());
        }

        for response in requests {
            let copy_error = |error: &io::Error| io::Error::new(error.kind(), error.to_string());
            // The caller may have stopped waiting.
            response
                .send(done.as_ref().copied().map_err(copy_error))
                .ok();
        }
        self.begin_requested();
    }

    /// The free space that an automatic copy needs to begin. Both files grow while it is made.
    fn needed_bytes(&self, in_use_bytes: u64) -> u64 {
        in_use_bytes + in_use_bytes / 4 + 2 * self.spare_bytes()
    }

    /// The free space that an automatic copy leaves on the disk, so that it never raises the alarm
    /// NOSPACE.
    fn spare_bytes(&self) -> u64 {
        2 * self.options.reserve_bytes
    }

    fn begin_requested(&mut self) {
        let defrag = &self.defrag;
        if defrag.running.is_none() && !defrag.compaction_is_next && !defrag.requests.is_empty() {
            let requests = std::mem::take(&mut self.defrag.requests);
            self.begin_copy(requests, 0);
        }
    }

    /// Starts the copying thread. It gives up when less than `spare_bytes` are free on the disk.
    fn begin_copy(&mut self, requests: Vec<Responder>, spare_bytes: u64) {
        let cancelled = Arc::new(AtomicBool::new(false));
        self.defrag.running = Some(Running {
            since: Instant::now(),
            requests,
            cancelled: cancelled.clone(),
            quota_left_bytes: None,
        });
        self.metrics.defragmenting.set(1);

        let copy = self.flusher.begin_defragment();
        let (finish, room) = (self.commands.clone(), self.space.room());
        let copying = move || async move {
            if simulated() {
                sleep(SIMULATED_COPY).await;
            } else {
                keystead_platform::lower_priority();
            }
            let is_cancelled = || cancelled.load(Ordering::Relaxed);
            let copied = match copy.copy_while(|| !is_cancelled() && room() >= spare_bytes) {
                Err(FlushError::Cancelled) if !is_cancelled() => Err(FlushError::Full),
                copied => copied,
            };
            // If the flusher has ended, the copy removes its files.
            finish.send(Command::Copied(copied));
        };

        if let Err(error) = blocking::start("defragment", copying) {
            tracing::error!(%error, "could not start a thread for a defragmentation");
            let cancelled = Command::Copied(Err(FlushError::Cancelled));
            self.commands.send(cancelled);
        }
    }

    fn count_automatic(&mut self, done: &io::Result<()>, cancelled: bool) {
        let counts = &self.metrics.auto_defrag;
        let Err(error) = done else {
            return counts.done.add(1);
        };
        if cancelled {
            tracing::info!("the automatic defragmentation was interrupted by more urgent work");
            return counts.cancelled.add(1);
        }
        match error.kind() {
            io::ErrorKind::StorageFull => counts.no_room.add(1),
            _ => counts.failed.add(1),
        }
        let retry = self.defrag.schedule.back_off();
        tracing::warn!(%error, "retry-after" = ?retry, "the automatic defragmentation failed");
    }

    fn report_defragmentation(&self, took: Duration) {
        self.metrics.defragmentations.observe_duration(took);
        let sizes = self.store.sizes();
        tracing::info!(
            ?took,
            "current-db-size-bytes" = sizes.total_bytes,
            "current-db-size-in-use-bytes" = sizes.in_use_bytes,
            "finished defragmenting directory"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blocking::drive;
    use crate::flusher::FLUSH_SPACING;
    use crate::flusher::fixture::{HUGE_BYTES, Member, OPTIONS, finish_compaction};

    /// A member whose automatic defragmentation is due.
    fn mostly_free() -> (Member, Task) {
        let mut options = OPTIONS;
        options.auto_defrag.enabled = true;
        let (mut member, mut task) = Member::with_task(options);
        member.put(500_000);
        member.put(1);
        member.compact();
        finish_compaction(&mut task);
        (member, task)
    }

    fn request(task: &mut Task) -> oneshot::Receiver<io::Result<()>> {
        let (responder, response) = oneshot::channel();
        task.request_defragment(responder);
        response
    }

    /// Waits for the running copy, and completes it, with `failure` in place of its result.
    fn finish(task: &mut Task, failure: Option<FlushError>) {
        assert_eq!(task.metrics.defragmenting.get(), 1);
        let command = drive(task.inbox.receive(Duration::from_secs(600)));
        let Some(Command::Copied(copied)) = command else {
            panic!("the copy did not end");
        };
        task.finish_defragment(failure.map_or(copied, Err));
    }

    fn is_cancelled(task: &Task) -> bool {
        let running = task.defrag.running.as_ref().unwrap();
        running.cancelled.load(Ordering::Relaxed)
    }

    /// The automatic copies that were done, had no room, were cancelled, and failed.
    fn counts(task: &Task) -> [u64; 4] {
        let it = &task.metrics.auto_defrag;
        [&it.done, &it.no_room, &it.cancelled, &it.failed].map(|counter| counter.get())
    }

    #[test]
    fn an_automatic_copy_is_counted_by_its_result() {
        let (member, mut task) = mostly_free();
        for (failure, expected) in [
            (Some(FlushError::Full), [0, 1, 0, 0]),
            (Some(FlushError::Overtaken), [0, 1, 0, 1]),
            (None, [1, 1, 0, 1]),
        ] {
            task.defragment_if_due();
            finish(&mut task, failure);
            assert_eq!(counts(&task), expected);
        }
        assert_eq!(task.metrics.defragmentations.read().count(), 1);
        assert!(member.store.sizes().total_bytes < 500_000);
    }

    #[test]
    fn an_automatic_copy_waits_for_more_urgent_work_and_for_room() {
        for obstacle in ["alarm", "snapshot", "compaction", "room"] {
            let (mut member, mut task) = mostly_free();
            match obstacle {
                "alarm" => member.status.lock().alarm_is_raised = true,
                "snapshot" => member.status.lock().sends_snapshot = true,
                "compaction" => {
                    member.put(1);
                    member.compact();
                }
                _ => task.options.reserve_bytes = HUGE_BYTES,
            }

            task.defragment_if_due();
            assert!(task.defrag.running.is_none(), "{obstacle}");
            assert_eq!(counts(&task), [0, u64::from(obstacle == "room"), 0, 0]);
        }
    }

    #[test]
    fn an_automatic_copy_needs_room_for_growth_and_four_times_the_reserve() {
        let (_member, task) = Member::with_task(OPTIONS);
        assert_eq!(task.needed_bytes(1000), 1250 + 4 * OPTIONS.reserve_bytes);
    }

    #[test]
    fn a_copy_gives_up_when_the_disk_runs_out_of_room() {
        let (_member, mut task) = mostly_free();
        task.begin_copy(Vec::new(), u64::MAX);
        finish(&mut task, None);
        assert_eq!(counts(&task), [0, 1, 0, 0]);
    }

    #[test]
    fn requests_cancel_only_an_automatic_copy_and_share_the_next_one() {
        let (_member, mut task) = mostly_free();
        task.defragment_if_due();
        let early = [request(&mut task), request(&mut task)];
        finish(&mut task, Some(FlushError::Cancelled));
        assert_eq!(counts(&task), [0, 0, 1, 0]);

        let mut late = request(&mut task);
        assert!(!is_cancelled(&task));
        finish(&mut task, None);
        for mut response in early {
            response.try_recv().unwrap().unwrap();
        }

        finish(&mut task, Some(FlushError::Full));
        let error = late.try_recv().unwrap().unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert_eq!(task.metrics.defragmenting.get(), 0);
    }

    #[test]
    fn a_copy_restarts_after_a_compaction_once_half_of_the_remaining_quota_is_used() {
        let (mut member, mut task) = Member::with_task(OPTIONS);
        task.options.quota_bytes = Some(2_000_000);
        let mut response = request(&mut task);
        (0..7).for_each(|_| member.put(1));
        member.compact();

        for (value_bytes, cancels) in [(1, false), (800_000, false), (300_000, true)] {
            member.put(value_bytes);
            task.flush().unwrap();
            let before = Instant::now();
            drive(task.compact_step());
            assert!(task.next_step >= Some(before + FLUSH_SPACING));
            assert_eq!(is_cancelled(&task), cancels);
        }

        finish(&mut task, Some(FlushError::Cancelled));
        drive(task.compact_step());
        assert!(
            task.defrag.running.is_none(),
            "the compaction is unfinished"
        );

        finish_compaction(&mut task);
        finish(&mut task, None);
        response.try_recv().unwrap().unwrap();
    }

    #[test]
    fn a_blocked_compaction_delays_a_requested_copy_unless_space_is_scarce() {
        let (_member, mut task) = Member::with_task(OPTIONS);
        let blocked = Ok(CompactStep {
            deleted: 0,
            done: false,
            blocked: true,
        });
        task.defrag.compaction_is_next = true;
        let _response = request(&mut task);
        task.share_time_with_compaction(&blocked);
        assert!(task.defrag.running.is_none());

        task.space.on_disk_full(&mut task.flusher);
        task.share_time_with_compaction(&blocked);
        finish(&mut task, None);
    }
}
