//! The flusher thread: writes applied changes to the store in the background.
//!
//! openraft applies entries that are not synced yet, but the store must never be ahead of the log on disk. So a flush ends
//! at the lesser of the applied and the synced position. Between flushes, the thread runs steps of physical compaction,
//! writes checkpoints of the index, and reports how far the log may be purged. Applying entries never waits for this thread.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_mvcc::{self as mvcc, CompactStep, Copied, FlushError, Import, Imported};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::ballast::Ballast;
use crate::blocking::{self, Receiver, Sender, Worker, channel, simulated, sleep};
use crate::config::Config;
use crate::encoding::AppliedState;
use crate::halt::halt;
use crate::member_state::{MemberState, Position, position_after};
use crate::priority::lower_priority;
use crate::retention::Retention;
use crate::space::{Alarm, BallastBytes, Space};

/// The shortest time between two flushes, so that a burst of writes is flushed in large batches.
const FLUSH_SPACING: Duration = Duration::from_millis(200);
/// The pause after a failed flush.
const RETRY: Duration = Duration::from_secs(1);
/// The simulated duration of a defragmentation's copy.
const SIMULATED_COPY: Duration = Duration::from_millis(300);

/// Returns how much of the log is on disk; see [`crate::log_storage::synced`].
pub(crate) type Synced = Arc<dyn Fn() -> Position + Send + Sync>;

/// The position before which the log may be purged.
pub(crate) type Purgeable = watch::Receiver<Position>;

enum Command {
    /// Enough bytes wait for a flush.
    Due,
    Flush(oneshot::Sender<io::Result<AppliedState>>),
    Compact,
    Defragment(oneshot::Sender<io::Result<()>>),
    /// A defragmentation's copy is complete. Another thread made it.
    Copied(Result<Copied, FlushError>, oneshot::Sender<io::Result<()>>),
    BeginImport(oneshot::Sender<io::Result<Import>>),
    Install(Box<Imported>, AppliedState, oneshot::Sender<io::Result<()>>),
    Stop {
        cleanly: bool,
    },
}

/// A handle to the flusher thread.
#[derive(Clone)]
pub(crate) struct Handle {
    commands: Sender<Command>,
    shared: Arc<Shared>,
    physically_compacted: watch::Receiver<i64>,
}

struct Shared {
    last_flush: Mutex<Option<AppliedState>>,
    /// Whether a `Due` command is queued.
    due: AtomicBool,
    flush_bytes: u64,
}

impl Handle {
    /// Starts an early flush if enough bytes wait for it. Called after each applied entry.
    pub(crate) fn applied(&self, unflushed_bytes: u64) {
        if unflushed_bytes >= self.shared.flush_bytes
            && !self.shared.due.swap(true, Ordering::AcqRel)
        {
            self.send(Command::Due);
        }
    }

    /// Tells the flusher that a compaction was applied.
    pub(crate) fn compact(&self) {
        self.send(Command::Compact);
    }

    /// Flushes everything that is synced in the log. Returns the applied state that the store then has.
    pub(crate) async fn flush(&self) -> io::Result<AppliedState> {
        self.ask(Command::Flush).await
    }

    /// Returns the store's unused space to the file system. The store stays available.
    pub(crate) async fn defragment(&self) -> io::Result<()> {
        self.ask(Command::Defragment).await
    }

    /// Starts building a separate store from another member's rows.
    pub(crate) async fn begin_import(&self) -> io::Result<Import> {
        self.ask(Command::BeginImport).await
    }

    /// Replaces the store in use by `imported`, whose applied state is given. Changes that were applied but not flushed are
    /// discarded.
    pub(crate) async fn install(
        &self,
        imported: Imported,
        applied_state: AppliedState,
    ) -> io::Result<()> {
        self.ask(|answer| Command::Install(Box::new(imported), applied_state, answer))
            .await
    }

    /// The applied state that the store would have after a crash.
    pub(crate) fn last_flush(&self) -> Option<AppliedState> {
        self.shared.last_flush.lock().clone()
    }

    /// Reports up to which revision the superseded rows were removed from the store.
    pub(crate) fn physically_compacted(&self) -> watch::Receiver<i64> {
        self.physically_compacted.clone()
    }

    async fn ask<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<io::Result<T>>) -> Command,
    ) -> io::Result<T> {
        let (answer, answered) = oneshot::channel();
        self.send(command(answer));
        answered.await.unwrap_or_else(|_| {
            Err(io::Error::new(
                io::ErrorKind::BrokenPipe,
                "the flusher has ended",
            ))
        })
    }

    fn send(&self, command: Command) {
        // If the thread has ended, callers notice it because their answer's channel is closed.
        self.commands.send(command);
    }
}

/// The flusher thread and its outputs. Dropping it stops the thread without a final flush.
pub(crate) struct FlusherThread {
    pub(crate) handle: Handle,
    pub(crate) purgeable: Purgeable,
    worker: Option<Worker>,
}

impl FlusherThread {
    /// Stops the thread. If `cleanly`, it first flushes everything and writes a checkpoint.
    pub(crate) async fn end(mut self, cleanly: bool) {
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

/// What the flusher needs from other parts of the member.
pub(crate) struct FlusherContext {
    pub(crate) member_state: Arc<MemberState>,
    pub(crate) store: mvcc::Store,
    pub(crate) synced: Synced,
    /// The total number of bytes appended to the log.
    pub(crate) log_bytes: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// The log may be purged up to this position as soon as the store has it, because the log was already too long at the
    /// start.
    pub(crate) purge_before: Position,
    /// Whether the log lacks disk space for its next segment.
    pub(crate) log_lacks_space: Arc<dyn Fn() -> bool + Send + Sync>,
    /// The disk space to reserve.
    pub(crate) ballast_bytes: BallastBytes,
    /// This member's NOSPACE alarm.
    pub(crate) no_space: Alarm,
}

/// Starts the thread. `flushed` and `applied_state` describe the last flush before the start.
///
/// # Errors
/// The system could not start a thread.
pub(crate) fn start(
    flusher: mvcc::Flusher,
    flushed: Position,
    applied_state: Option<AppliedState>,
    config: &Config,
    context: FlusherContext,
) -> io::Result<FlusherThread> {
    let (commands, inbox) = channel();
    let shared = Arc::new(Shared {
        last_flush: Mutex::new(applied_state),
        due: AtomicBool::new(false),
        // A flush must start before writes have to wait for one.
        flush_bytes: config.flush_bytes.min(config.unflushed_limit_bytes / 2),
    });
    let (physically_compacted_sender, physically_compacted) =
        watch::channel(flusher.physically_compacted());
    let (purgeable_sender, purgeable) = watch::channel(0);
    let now = Instant::now();
    let task = Task {
        commands: commands.clone(),
        inbox,
        shared: shared.clone(),
        retention: Retention::new(
            config.wal_retained_bytes,
            config.wal_segment_bytes,
            context.purge_before.min(flushed),
        ),
        space: Space::new(
            Ballast::of(&config.data_dir),
            context.ballast_bytes.clone(),
            config.flush_reserve_bytes(),
            context.no_space.clone(),
        ),
        interval: config.flush_interval,
        checkpoint_interval: config.checkpoint_interval,
        compaction_pause: config.compaction_pause,
        context,
        flushed,
        last_attempt: now,
        checkpointed: now,
        // The last stop may have interrupted a compaction.
        next_step: Some(now),
        compacting_since: None,
        defragmenting_since: None,
        physically_compacted: physically_compacted_sender,
        purgeable: purgeable_sender,
        flusher,
    };
    let worker = blocking::start("flusher", move || task.run())?;
    Ok(FlusherThread {
        handle: Handle {
            commands,
            shared,
            physically_compacted,
        },
        purgeable,
        worker: Some(worker),
    })
}

struct Task {
    flusher: mvcc::Flusher,
    commands: Sender<Command>,
    inbox: Receiver<Command>,
    shared: Arc<Shared>,
    context: FlusherContext,
    interval: Duration,
    checkpoint_interval: Duration,
    compaction_pause: Duration,
    retention: Retention,
    space: Space,
    flushed: Position,
    last_attempt: Instant,
    checkpointed: Instant,
    /// When the next step of physical compaction is due; `None` if there is nothing to compact.
    next_step: Option<Instant>,
    /// When the first step of the current compaction began.
    compacting_since: Option<Instant>,
    defragmenting_since: Option<Instant>,
    physically_compacted: watch::Sender<i64>,
    purgeable: watch::Sender<Position>,
}

impl Task {
    async fn run(mut self) {
        loop {
            match self.inbox.receive(self.wait()).await {
                Some(Command::Due) => {
                    let spacing = FLUSH_SPACING.min(self.interval);
                    sleep(spacing.saturating_sub(self.last_attempt.elapsed())).await;
                    self.shared.due.store(false, Ordering::Release);
                    self.flush_and_report().await;
                    // Under constant load the queue never becomes empty, so the periodic work runs here too.
                    self.run_periodic_work().await;
                }
                Some(Command::Flush(answer)) => {
                    let flushed = self.flush();
                    let applied_state =
                        |()| self.shared.last_flush.lock().clone().unwrap_or_default();
                    // The caller may have stopped waiting. The same holds for the answers below.
                    answer.send(flushed.map(applied_state)).ok();
                }
                // The store can compact only after it has flushed the compaction's own entry.
                Some(Command::Compact) => self.flush_and_report().await,
                Some(Command::Defragment(answer)) => self.begin_defragment(answer),
                Some(Command::Copied(copied, answer)) => {
                    let done = copied.and_then(|copied| self.flusher.finish_defragment(copied));
                    self.report_defragmentation(done.is_ok());
                    answer.send(io_result(done.map(|_| ()))).ok();
                }
                Some(Command::BeginImport(answer)) => {
                    answer.send(io_result(self.flusher.begin_import())).ok();
                }
                Some(Command::Install(imported, applied_state, answer)) => {
                    answer.send(self.install(*imported, applied_state)).ok();
                }
                Some(Command::Stop { cleanly: true }) => return self.finish(),
                Some(Command::Stop { cleanly: false }) => return,
                None => self.run_periodic_work().await,
            }
        }
    }

    /// The time until the next periodic work. Commands are handled first even while a compaction is in progress.
    fn wait(&self) -> Duration {
        let next_flush = self.last_attempt + self.interval;
        let next = self
            .next_step
            .map_or(next_flush, |step| step.min(next_flush));
        next.saturating_duration_since(Instant::now())
    }

    async fn run_periodic_work(&mut self) {
        if self.last_attempt.elapsed() >= self.interval {
            self.flush_and_report().await;
        }
        if self.next_step.is_some_and(|step| step <= Instant::now()) {
            self.compact_step().await;
        }
        if self.checkpointed.elapsed() >= self.checkpoint_interval || self.start_would_be_slow() {
            self.checkpoint();
        }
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
        // This also runs if there was nothing to flush: the applier may have stored an older value after the last flush.
        self.context
            .member_state
            .set_unflushed_bytes(self.context.store.sizes().unflushed_bytes);
        flushed
    }

    fn flush_what_is_synced(&mut self) -> io::Result<()> {
        let applied = self.context.member_state.applied();
        let bound = if failpoint!(FlushUnsynced) {
            applied
        } else {
            applied.min((self.context.synced)())
        };
        if (self.context.log_lacks_space)() {
            self.space.on_disk_full(&mut self.flusher);
        }
        // The log may have grown since the last flush, and what waits now may need more space.
        self.space.reserve();
        if bound <= self.flushed {
            self.space.refresh(&self.flusher);
            return Ok(());
        }
        let began = Instant::now();
        let mut flushed = self.flusher.flush(bound);
        while matches!(flushed, Err(FlushError::Full)) && self.space.on_disk_full(&mut self.flusher)
        {
            flushed = self.flusher.flush(bound);
        }
        let flushed = io_result(flushed)?;
        let commits = &self.context.member_state.metrics.commits;
        commits.observe_duration(began.elapsed());
        if !(self.context.log_lacks_space)() {
            self.space.on_success(&self.flusher);
        }
        self.flushed = flushed.position;
        // The flush may have contained a compaction.
        self.next_step.get_or_insert_with(Instant::now);
        if let Some(applied) = flushed.applied {
            *self.shared.last_flush.lock() =
                Some(AppliedState::decode(applied).map_err(io::Error::other)?);
        }
        let log_bytes = (self.context.log_bytes)();
        let purgeable = if self.space.is_scarce() {
            self.retention.all(self.flushed, log_bytes)
        } else {
            self.retention.purgeable(self.flushed, log_bytes)
        };
        self.purgeable
            .send_if_modified(|known| std::mem::replace(known, purgeable) != purgeable);
        Ok(())
    }

    async fn compact_step(&mut self) {
        let began = Instant::now();
        let since = *self.compacting_since.get_or_insert(began);
        let step = self.flusher.compact_step();
        if matches!(step, Ok(CompactStep { deleted: 1.., .. })) {
            let steps = &self.context.member_state.metrics.compaction_steps;
            steps.observe_duration(began.elapsed());
        }
        match step {
            Ok(CompactStep { done: true, .. }) => self.next_step = None,
            // A reader still uses the rows, or they must be flushed first.
            Ok(CompactStep { blocked: true, .. }) => {
                self.flush_and_report().await;
                self.next_step = Some(Instant::now() + FLUSH_SPACING);
            }
            Ok(_) => self.next_step = Some(Instant::now() + self.compaction_pause),
            Err(FlushError::Full) => {
                let again = self.space.on_disk_full(&mut self.flusher);
                let pause = if again { Duration::ZERO } else { RETRY };
                self.next_step = Some(Instant::now() + pause);
            }
            Err(error) => {
                exit_on_failed_write(&error);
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
        }
        if finished || self.next_step.is_none() {
            self.compacting_since = None;
        }
    }

    fn report_compaction(&self, revision: i64, took: Duration) {
        let metrics = &self.context.member_state.metrics;
        metrics.compactions.observe_duration(took);
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        metrics
            .compacted_at_secs
            .set(now.unwrap_or_default().as_secs());
        let sizes = self.context.store.sizes();
        tracing::info!(
            "compact-revision" = revision,
            ?took,
            "current-db-size-bytes" = sizes.total_bytes,
            "current-db-size-in-use-bytes" = sizes.in_use_bytes,
            "finished scheduled compaction"
        );
    }

    fn report_defragmentation(&mut self, done: bool) {
        let metrics = &self.context.member_state.metrics;
        metrics.defragmenting.set(0);
        let Some(since) = self.defragmenting_since.take().filter(|_| done) else {
            return;
        };
        let took = since.elapsed();
        metrics.defragmentations.observe_duration(took);
        let sizes = self.context.store.sizes();
        tracing::info!(
            ?took,
            "current-db-size-bytes" = sizes.total_bytes,
            "current-db-size-in-use-bytes" = sizes.in_use_bytes,
            "finished defragmenting directory"
        );
    }

    /// The copy is made on another thread, so flushes continue.
    fn begin_defragment(&mut self, answer: oneshot::Sender<io::Result<()>>) {
        self.defragmenting_since = Some(Instant::now());
        self.context.member_state.metrics.defragmenting.set(1);
        let copy = self.flusher.begin_defragment();
        let finish = self.commands.clone();
        let copying = move || async move {
            if simulated() {
                sleep(SIMULATED_COPY).await;
            } else {
                lower_priority();
            }
            // If the flusher has ended, the copy removes its files and the caller's channel closes.
            finish.send(Command::Copied(copy.copy(), answer));
        };
        if let Err(error) = blocking::start("defragment", copying) {
            tracing::error!(%error, "could not start a thread for a defragmentation");
        }
    }

    fn install(&mut self, imported: Imported, applied_state: AppliedState) -> io::Result<()> {
        io_result(self.flusher.install(imported))?;
        self.flushed = applied_state
            .last
            .map_or(0, |last| position_after(last.index));
        *self.shared.last_flush.lock() = Some(applied_state);
        Ok(())
    }

    fn start_would_be_slow(&self) -> bool {
        self.flusher.checkpoint_is_due().unwrap_or_else(|error| {
            tracing::debug!(%error, "could not count the rows of the store");
            false
        })
    }

    fn checkpoint(&mut self) {
        self.checkpointed = Instant::now();
        // Without a checkpoint the next start takes longer but yields the same state.
        if let Err(error) = self.flusher.checkpoint() {
            tracing::warn!(%error, "could not write a checkpoint of the index; the next start will take longer");
        }
    }

    fn finish(mut self) {
        match self.flush() {
            Ok(()) => self.checkpoint(),
            Err(error) => {
                tracing::warn!(%error, "the final flush failed; the next start will replay the log")
            }
        }
    }
}

/// Ends the process after a failed write: only a restart can find out what is on the disk.
fn exit_on_failed_write(error: &FlushError) {
    if let FlushError::Storage(error) = error {
        halt(&error.to_string());
    }
}

/// Converts the error for openraft and peers. Ends the process after a failed write.
pub(crate) fn io_result<T>(result: Result<T, FlushError>) -> io::Result<T> {
    result
        .inspect_err(exit_on_failed_write)
        .map_err(|error| match error {
            FlushError::Full => io::Error::new(io::ErrorKind::StorageFull, error),
            other => io::Error::other(other),
        })
}
