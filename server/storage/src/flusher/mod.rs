//! The flusher thread: writes applied changes to the store in the background.
//!
//! A member applies entries that are not synced yet, but the store must never be ahead of the log
//! on disk. So a flush stops at the lesser of the applied and the synced position. Between flushes,
//! the thread runs steps of physical compaction, writes checkpoints of the index, starts and
//! completes defragmentations, counts the rows of a release up to 0.6.0, and reports how far the
//! log may be purged. Applying entries never waits for this thread.

mod count;
mod defrag;
mod defrag_schedule;
#[cfg(test)]
mod fixture;
mod handle;
mod host;
mod metrics;
mod retention;
mod space;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use keystead_mvcc::{self as mvcc, CompactStep, FlushError, Imported};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

pub use defrag_schedule::AutoDefrag;
pub use handle::Handle;
pub use host::Host;
pub use metrics::{AutoDefragCounts, Metrics};

use crate::blocking::{self, Receiver, Sender, Worker, channel, sleep};
use crate::data_dir::Ballast;
use crate::halt::halt;
use crate::position::Position;
use crate::wal::Wal;
use defrag::Defrag;
use handle::{Command, Shared};
use retention::Retention;
use space::Space;

/// The shortest time between two flushes, so that a burst of writes is flushed in large batches.
const FLUSH_SPACING: Duration = Duration::from_millis(200);
/// The time between two flushes while a compaction waits for the sync of its log entry.
const SYNC_POLL: Duration = Duration::from_millis(20);
/// The pause after a failed flush.
const RETRY: Duration = Duration::from_secs(1);

/// The position before which the log may be purged.
pub type Purgeable = watch::Receiver<Position>;

/// The flusher thread and its outputs. Dropping it stops the thread without a final flush.
pub struct FlusherThread {
    /// Sends commands to the thread.
    pub handle: Handle,
    /// How far the log may be purged.
    pub purgeable: Purgeable,
    worker: Option<Worker>,
}

impl FlusherThread {
    /// Stops the thread. If `cleanly`, it first flushes everything and writes a checkpoint.
    pub async fn end(mut self, cleanly: bool) {
        if let Some(worker) = self.stop(cleanly) {
            warn_on_panic(worker.join_blocking().await);
        }
    }

    fn stop(&mut self, cleanly: bool) -> Option<Worker> {
        let worker = self.worker.take()?;
        self.handle.send(Command::Stop { cleanly });
        Some(worker)
    }
}

impl Drop for FlusherThread {
    fn drop(&mut self) {
        if let Some(worker) = self.stop(false) {
            warn_on_panic(worker.join());
        }
    }
}

fn warn_on_panic(well: bool) {
    if !well {
        tracing::error!("the flusher thread panicked");
    }
}

/// The flusher's settings.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The longest time between a change and its flush.
    pub interval: Duration,
    /// Once this many bytes wait for a flush, it starts early.
    pub flush_bytes: u64,
    /// The space that the store may need to flush everything that may wait.
    pub reserve_bytes: u64,
    /// The size of the store at which writes are refused, if there is one.
    pub quota_bytes: Option<u64>,
    /// The interval of index checkpoints.
    pub checkpoint_interval: Duration,
    /// The pause between the steps of a physical compaction.
    pub compaction_pause: Duration,
    /// When the store is defragmented without a request.
    pub auto_defrag: AutoDefrag,
    /// About this many bytes of the log are kept although the store has them.
    pub wal_retained_bytes: u64,
    /// The largest size of a log segment.
    pub wal_segment_bytes: u64,
}

/// The other parts of the member that the flusher works with.
pub struct Context {
    /// The store that is flushed.
    pub store: mvcc::Store,
    /// The log, which a flush never passes.
    pub wal: Arc<Wal>,
    /// The reserve for a full disk.
    pub ballast: Ballast,
    /// The member.
    pub host: Arc<dyn Host>,
    /// Where the flusher counts its work.
    pub metrics: Arc<Metrics>,
}

/// Starts the thread. `flushed` and `applied_state` describe the last flush before the start.
///
/// # Errors
/// The system could not start a thread.
pub fn start(
    flusher: mvcc::Flusher,
    flushed: Position,
    applied_state: Option<Bytes>,
    options: Options,
    context: Context,
) -> io::Result<FlusherThread> {
    let task = Task::new(flusher, flushed, applied_state, options, context);
    Ok(FlusherThread {
        handle: task.handle(),
        purgeable: task.purgeable.subscribe(),
        worker: Some(blocking::start("flusher", move || task.run())?),
    })
}

struct Task {
    flusher: mvcc::Flusher,
    commands: Sender<Command>,
    inbox: Receiver<Command>,
    shared: Arc<Shared>,
    options: Options,
    store: mvcc::Store,
    wal: Arc<Wal>,
    host: Arc<dyn Host>,
    metrics: Arc<Metrics>,
    retention: Retention,
    space: Space,
    flushed: Position,
    last_attempt: Instant,
    /// After a flush, the steps of compactions and checkpoints get as much time as it took, up to
    /// `FLUSH_SPACING`. Otherwise they would fall behind writers that keep the flusher busy.
    steps_until: Instant,
    checkpointed: Instant,
    /// When the next step of physical compaction is due; `None` if there is nothing to compact.
    next_step: Option<Instant>,
    /// When the next rows are due to be counted; `None` if none are left.
    next_count: Option<Instant>,
    /// When the first step of the current compaction began.
    compacting_since: Option<Instant>,
    /// The position that a flush must reach before the last compaction can begin. A follower may
    /// apply an entry before it has synced it.
    unsynced_compaction: Option<Position>,
    defrag: Defrag,
    physically_compacted: watch::Sender<i64>,
    purgeable: watch::Sender<Position>,
}

impl Task {
    fn new(
        flusher: mvcc::Flusher,
        flushed: Position,
        applied_state: Option<Bytes>,
        options: Options,
        context: Context,
    ) -> Self {
        let Context {
            store,
            wal,
            ballast,
            host,
            metrics,
        } = context;
        let (commands, inbox) = channel();
        let shared = Arc::new(Shared {
            last_flush: Mutex::new(applied_state),
            log_limit_bytes: AtomicU64::new(u64::MAX),
            due: AtomicBool::new(false),
            flush_bytes: options.flush_bytes,
        });
        // The log may already be too long at the start.
        let purge_before = wal.first_within(options.wal_retained_bytes).unwrap_or(0);
        let now = Instant::now();

        Self {
            commands,
            inbox,
            shared,
            retention: Retention::new(
                options.wal_retained_bytes,
                options.wal_segment_bytes,
                purge_before.min(flushed),
            ),
            space: Space::new(
                ballast,
                options.reserve_bytes,
                host.clone(),
                metrics.clone(),
                &flusher,
            ),
            options,
            store,
            wal,
            host,
            metrics,
            flushed,
            last_attempt: now,
            steps_until: now,
            checkpointed: now,
            // The last stop may have interrupted a compaction.
            next_step: Some(now),
            next_count: (!flusher.is_counted()).then_some(now),
            compacting_since: None,
            unsynced_compaction: None,
            defrag: Defrag::new(options.auto_defrag),
            physically_compacted: watch::Sender::new(flusher.physically_compacted()),
            purgeable: watch::Sender::new(0),
            flusher,
        }
    }

    fn handle(&self) -> Handle {
        Handle {
            commands: self.commands.clone(),
            shared: self.shared.clone(),
            physically_compacted: self.physically_compacted.subscribe(),
        }
    }

    async fn run(mut self) {
        let metrics = self.metrics.clone();
        loop {
            let command = self.inbox.receive(self.wait()).await;
            let _turn = metrics.turns.begin();
            match command {
                Some(Command::Due) | None => self.run_periodic_work().await,
                Some(Command::Flush(response)) => {
                    // The caller may have stopped waiting. The same holds for the responses below.
                    response.send(self.flush()).ok();
                }
                // The store can compact only after it has flushed the compaction's own entry.
                Some(Command::Compact) => {
                    self.unsynced_compaction = Some(self.host.applied());
                    self.flush_and_report().await;
                }
                Some(Command::Defragment(response)) => self.request_defragment(response),
                Some(Command::Copied(copied)) => self.finish_defragment(copied),
                Some(Command::BeginImport(response)) => {
                    // The store is about to be replaced, and the import needs the disk.
                    self.defrag.make_way();
                    response
                        .send(io_result(self.flusher.begin_import(), self.store.dir()))
                        .ok();
                }
                Some(Command::Install(imported, response)) => {
                    response.send(self.install(*imported)).ok();
                }
                Some(Command::Stop { cleanly: true }) => return self.finish(),
                Some(Command::Stop { cleanly: false }) => return,
            }
        }
    }

    /// The time until the next periodic work. Commands are handled first even while a compaction is
    /// in progress.
    fn wait(&self) -> Duration {
        if self.flusher.is_checkpointing() {
            return Duration::ZERO;
        }
        let steps = self.next_step.into_iter().chain(self.next_count);
        let next = steps.fold(self.next_flush(), Instant::min);
        next.saturating_duration_since(Instant::now())
    }

    fn next_flush(&self) -> Instant {
        let interval = match self.shared.due.load(Ordering::Acquire) {
            _ if self.unsynced_compaction.is_some() => SYNC_POLL.min(self.options.interval),
            true => FLUSH_SPACING.min(self.options.interval),
            false => self.options.interval,
        };
        let next = self.last_attempt + interval;
        match self.next_step.is_some() || self.flusher.is_checkpointing() {
            true => next.max(self.steps_until),
            false => next,
        }
    }

    async fn run_periodic_work(&mut self) {
        let began = Instant::now();
        if self.next_flush() <= began {
            self.shared.due.store(false, Ordering::Release);
            self.flush_and_report().await;
            self.steps_until = Instant::now() + began.elapsed().min(FLUSH_SPACING);
        }
        if self.next_step.is_some_and(|step| step <= Instant::now()) {
            self.compact_step().await;
        }
        self.count_if_due();
        if self.flusher.is_checkpointing()
            || self.checkpointed.elapsed() >= self.options.checkpoint_interval
            || self.start_would_be_slow()
        {
            warn_on_failed_checkpoint(self.flusher.checkpoint_step());
            self.checkpointed = Instant::now();
        }
        self.defragment_if_due();
    }

    async fn flush_and_report(&mut self) {
        if let Err(error) = self.flush() {
            tracing::debug!(%error, "a flush failed and will be retried");
            sleep(RETRY).await;
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.last_attempt = Instant::now();
        let flushed = self.flush_what_is_synced();
        // This also runs if there was nothing to flush: the applier may have stored an older value
        // after the last flush.
        self.host
            .set_unflushed_bytes(self.store.sizes().unflushed_bytes);
        flushed
    }

    fn flush_what_is_synced(&mut self) -> io::Result<()> {
        let applied = self.host.applied();
        // A member can apply an entry before its own log has synced it. After a crash, the store
        // must not be ahead of the log.
        let bound = applied.min(self.host.synced());
        self.unsynced_compaction.take_if(|entry| *entry <= bound);

        if self.wal.lacks_space() {
            self.space.on_disk_full(&mut self.flusher);
        }
        // The log may have grown since the last flush, and what waits now may need more space.
        self.space.reserve();
        self.limit_long_reads();

        if bound <= self.flushed {
            // A flush does this too. An idle member must also give the space back.
            self.flusher.remove_retired();
            match self.wal.lacks_space() || self.next_step.is_some() {
                true => self.space.refresh(&self.flusher),
                // No write waits any more, and none may come to show that.
                false => self.space.on_success(&self.flusher),
            }
            return Ok(());
        }

        let mut flushed = self.flusher.flush(bound);
        while matches!(flushed, Err(FlushError::Full)) && self.space.on_disk_full(&mut self.flusher)
        {
            flushed = self.flusher.flush(bound);
        }
        let flushed = io_result(flushed, self.store.dir())?;

        for took in &flushed.commits {
            self.metrics.commits.observe_duration(*took);
        }
        if !self.wal.lacks_space() {
            self.space.on_success(&self.flusher);
        }

        assert!(
            flushed.commits.is_empty() || flushed.position <= bound,
            "a flush has passed the synced log"
        );
        self.flushed = flushed.position;
        // The flush may have contained a compaction.
        self.next_step.get_or_insert_with(Instant::now);
        *self.shared.last_flush.lock() = flushed.applied;
        self.publish_retention();
        Ok(())
    }

    fn publish_retention(&mut self) {
        let log_bytes = self.wal.counters().bytes;
        let (store_bytes, room_bytes) = (self.store.sizes().in_use_bytes, self.space.room()());
        let limit_bytes = match self.space.is_scarce() {
            true => self.retention.scarce_limit_bytes(store_bytes, room_bytes),
            false => self.retention.limit_bytes(store_bytes, room_bytes),
        };
        self.shared
            .log_limit_bytes
            .store(limit_bytes, Ordering::Relaxed);
        // The receiver of a snapshot may need any entry that the log still has.
        let needed = self.host.sends_snapshot().then_some(0);
        let purgeable = if self.space.is_scarce() {
            self.retention.all(self.flushed, log_bytes)
        } else if let Some(needed) = needed.or_else(|| self.host.oldest_needed()) {
            self.retention
                .during_transfer(self.flushed, log_bytes, needed, store_bytes, room_bytes)
        } else {
            self.retention.purgeable(self.flushed, log_bytes)
        };
        self.purgeable
            .send_if_modified(|known| std::mem::replace(known, purgeable) != purgeable);
    }

    async fn compact_step(&mut self) {
        let began = Instant::now();
        let since = *self.compacting_since.get_or_insert(began);
        let step = self.flusher.compact_step();
        if matches!(step, Ok(CompactStep { deleted: 1.., .. })) {
            let steps = &self.metrics.compaction_steps;
            steps.observe_duration(began.elapsed());
            self.limit_long_reads();
        }
        self.share_time_with_compaction(&step);

        match step {
            Ok(CompactStep { done: true, .. }) => self.next_step = None,
            // A defragmentation copies the rows, or they must be flushed first.
            Ok(CompactStep { blocked: true, .. }) => {
                self.flush_and_report().await;
                self.next_step = Some(Instant::now() + FLUSH_SPACING);
            }
            Ok(_) => self.next_step = Some(Instant::now() + self.options.compaction_pause),
            Err(FlushError::Full) => {
                let again = self.space.on_disk_full(&mut self.flusher);
                let pause = if again { Duration::ZERO } else { RETRY };
                self.next_step = Some(Instant::now() + pause);
            }
            Err(error) => {
                exit_on_failed_write(&error, self.store.dir());
                tracing::error!(%error, "a compaction step failed and will be retried");
                self.next_step = Some(Instant::now() + RETRY);
            }
        }

        let reached = self.flusher.physically_compacted();
        let finished = self
            .physically_compacted
            .send_if_modified(|known| std::mem::replace(known, reached) != reached);
        if finished {
            self.report_compaction(reached, since.elapsed());
            self.defrag.compacted();
            // No flush may follow, because the alarm refuses puts.
            if !self.wal.lacks_space() {
                self.space.on_success(&self.flusher);
            }
        }
        if finished || self.next_step.is_none() {
            self.compacting_since = None;
        }
    }

    fn limit_long_reads(&self) {
        let ended = self.flusher.limit_long_reads(self.space.room()());
        if ended > 0 {
            tracing::warn!(
                count = ended,
                "aborted snapshots or hashes that kept too much disk space from being reused"
            );
        }
    }

    fn report_compaction(&self, revision: i64, took: Duration) {
        let metrics = &self.metrics;
        metrics.compactions.observe_duration(took);
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        metrics
            .compacted_at_secs
            .set(now.unwrap_or_default().as_secs());
        let sizes = self.store.sizes();
        tracing::info!(
            "compact-revision" = revision,
            ?took,
            "current-db-size-bytes" = sizes.total_bytes,
            "current-db-size-in-use-bytes" = sizes.in_use_bytes,
            "finished scheduled compaction"
        );
    }

    fn install(&mut self, imported: Imported) -> io::Result<()> {
        let installed = io_result(self.flusher.install(imported), self.store.dir())?;
        self.flushed = installed.position;
        // The sender may have been in the middle of a compaction.
        self.next_step = Some(Instant::now());
        *self.shared.last_flush.lock() = installed.applied;
        Ok(())
    }

    fn start_would_be_slow(&self) -> bool {
        self.flusher.checkpoint_is_due().unwrap_or_else(|error| {
            tracing::debug!(%error, "could not count the rows of the store");
            false
        })
    }

    fn finish(mut self) {
        match self.flush() {
            Ok(()) => warn_on_failed_checkpoint(self.flusher.checkpoint()),
            Err(error) => {
                tracing::warn!(%error, "the final flush failed; the next start will replay the log")
            }
        }
    }
}

/// Without a checkpoint the next start takes longer but yields the same state.
fn warn_on_failed_checkpoint<T>(written: Result<T, FlushError>) {
    if let Err(error) = written {
        tracing::warn!(%error, "could not write a checkpoint of the index; the next start will take longer");
    }
}

/// Terminates the process after a failed write: only a restart can find out what is on the disk.
fn exit_on_failed_write(error: &FlushError, dir: &Path) {
    if let FlushError::Storage(error) = error {
        halt(&format!(
            "the store in {} cannot be written: {error}",
            dir.display()
        ));
    }
}

/// Converts an error of the store in `dir`. Terminates the process after a failed write.
pub fn io_result<T>(result: Result<T, FlushError>, dir: &Path) -> io::Result<T> {
    result
        .inspect_err(|error| exit_on_failed_write(error, dir))
        .map_err(|error| match error {
            FlushError::Full => io::Error::new(io::ErrorKind::StorageFull, error),
            other => io::Error::other(other),
        })
}
