//! How a caller claims a run and records its result. Each round reads the job's record, asks
//! whether the leases in it are alive, and replaces the record unless another caller has done so. A
//! round may be repeated after any failure.

use std::mem;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::backlog::{Backlog, Waiter};
use super::record::{JobResult, Record};
use super::schedule::{Schedule, early};
use super::store::Store;
use super::tick::{Tick, Ticks};
use crate::lock::queue_entry::lost;
use crate::types::backoff::CONTENTION;
use crate::types::error::{Error, Kind, Outcome, Result, is_transient};

/// How much longer than a period a caller waits. Early builds of 0.1.0 keep the run of a dead
/// process alive for a minute.
const EXTRA_WAIT: Duration = Duration::from_secs(70);

/// No wait is longer, so that no deadline overflows.
const MAX_WAIT: Duration = Duration::from_secs(100 * 365 * 86_400);

/// How long callers that could not join the queue get to do so before a later tick starts. It
/// covers one pause between polls and one between reconnects.
const QUEUE_UP: Duration = Duration::from_secs(5);

/// How long [`finish`] waits for a cluster that does not respond.
const FINISH_LIMIT: Duration = Duration::from_secs(60);

/// A job as its caller has defined it.
#[derive(Clone, Debug)]
pub(super) struct Definition {
    pub key: Bytes,
    pub schedule: Schedule,
    pub retry: bool,
    pub ttl: Duration,
    /// Earlier ticks of a schedule that only the caller can compute.
    pub earlier_ticks: Vec<i64>,
}

/// Claims the run of `tick`, or without one the next run. Returns the session that keeps the run
/// alive and the run's tick, or `None` if there is nothing to do.
pub(super) async fn start<S: Store>(
    store: &S,
    job: &Definition,
    tick: Option<Tick>,
) -> Result<Option<(S::Session, Option<i64>)>> {
    let (tick, every) = match (tick, &job.schedule) {
        (None, Schedule::Every(every)) => (None, *every),
        (tick, schedule) => {
            let due = schedule.due(tick.unwrap_or(Tick::clock(Duration::ZERO)), store.now())?;
            if !due.early_by.is_zero() {
                sleep(due.early_by).await;
            }
            (Some(due.tick), due.every)
        }
    };
    let max_wait = every.min(MAX_WAIT) + EXTRA_WAIT;
    let mut caller = Caller {
        store,
        job,
        every,
        max_wait,
        deadline: Instant::now() + max_wait,
        polls: 0,
        seen_revision: 0,
        session: None,
        own_leases: Vec::new(),
        period: None,
        may_have_claimed: false,
        could_not_queue: false,
        yields_until: Instant::now(),
    };
    match caller.run(tick).await {
        Ok(true) => Ok(caller.session.map(|session| (session, tick))),
        not_claimed => {
            caller.release().await;
            not_claimed.map(|_| None)
        }
    }
}

/// One call of [`start`].
struct Caller<'a, S: Store> {
    store: &'a S,
    job: &'a Definition,
    every: Duration,
    /// How long it waits for the cluster and for the runs of other ticks.
    max_wait: Duration,
    deadline: Instant,
    /// The rounds since the record last changed.
    polls: u32,
    seen_revision: i64,
    /// Keeps its place in the queue alive, and then its run.
    session: Option<S::Session>,
    /// The leases of all its sessions. A session may be lost in an outage, and is then replaced.
    own_leases: Vec<i64>,
    /// The period lease of its latest claim.
    period: Option<i64>,
    /// A claim may have been written although its run never began.
    may_have_claimed: bool,
    /// The queue was out of reach, so the callers of earlier ticks may be missing from it too.
    could_not_queue: bool,
    yields_until: Instant,
}

/// What a round has learned about the job's last run.
struct LastRun {
    revision: i64,
    record: Record,
    /// `None` while the run goes on.
    failed: Option<bool>,
}

impl LastRun {
    fn backlog(&self) -> Backlog {
        self.record.backlog.clone().unwrap_or_default()
    }

    /// The run of an early build of 0.1.0 would be lost by any change of its record.
    fn is_writable(&self) -> bool {
        self.failed.is_some() || self.record.backlog.is_some()
    }
}

/// The result of a round.
enum Round {
    Claimed,
    NothingToDo,
    /// Another caller changed the record first.
    Conflict,
    /// Poll again, at this time at the latest.
    Wait(Instant),
    Fail(Error),
}

impl<S: Store> Caller<'_, S> {
    /// Returns whether it has claimed the run.
    async fn run(&mut self, tick: Option<i64>) -> Result<bool> {
        let mut has_warned = false;
        loop {
            let round = match tick {
                Some(tick) => self.round_of_tick(tick).await,
                None => self.round_of_period().await,
            };
            self.polls = self.polls.saturating_add(1);
            match round {
                Ok(Round::Claimed) => return Ok(true),
                Ok(Round::NothingToDo) => return Ok(false),
                Ok(Round::Fail(error)) => return Err(error),
                Ok(Round::Conflict) => sleep(CONTENTION.after(self.polls)).await,
                Ok(Round::Wait(limit)) => self.store.pause(self.polls, limit).await,
                Err(error) if !is_transient(&error) || failpoint!(DropRunInOutage) => {
                    return Err(error);
                }
                // Waiting does not fix an untrusted or expired certificate, and would delay the
                // alert by a period.
                Err(error) if self.store.is_untrusted() => return Err(error),
                Err(error) if Instant::now() >= self.deadline => return Err(self.gave_up(error)),
                Err(error) => {
                    if !mem::replace(&mut has_warned, true) {
                        tracing::warn!(key = ?self.job.key, %error, "a job waits for the cluster");
                    }
                    self.could_not_queue = true;
                    self.store.pause(self.polls, self.deadline).await;
                }
            }
        }
    }

    async fn read(&mut self) -> Result<(i64, Option<Record>)> {
        let (revision, record) = self.store.read(&self.job.key).await?;
        if mem::replace(&mut self.seen_revision, revision) != revision {
            self.polls = 0;
        }
        Ok((revision, record))
    }

    async fn round_of_period(&mut self) -> Result<Round> {
        let (revision, last) = self.read().await?;
        if let Some(last) = last.as_ref().filter(|last| !self.owns(last.alive)) {
            let Some(failed) = self.store.has_failed(last).await? else {
                return Ok(Round::NothingToDo);
            };
            if !(failed && self.job.retry) {
                let lease = self.store.time_to_live(last.period).await?;
                let remaining = last.remaining(self.every, &lease, self.store.now());
                if remaining > early(self.every) {
                    return Ok(Round::NothingToDo);
                } else if !remaining.is_zero() {
                    return Ok(Round::Wait(Instant::now() + remaining));
                }
            }
        }
        let backlog = last.and_then(|last| last.backlog).unwrap_or_default();
        self.claim(revision, None, backlog).await
    }

    async fn round_of_tick(&mut self, tick: i64) -> Result<Round> {
        let (revision, last) = self.read().await?;
        let Some(record) = last else {
            let ticks = Some(Ticks::first(tick));
            return self.claim(revision, ticks, Backlog::default()).await;
        };
        let ticks = match &record.ticks {
            Some(ticks) => ticks.clone(),
            // A run without a tick counts for the tick that was due when it started.
            None => Ticks::first(self.job.schedule.due_at(record.process.since, tick)?),
        };
        if self.owns(record.alive) {
            // The claim was written, but its response or its session was lost.
            let backlog = record.backlog.unwrap_or_default();
            return self.claim(revision, Some(ticks), backlog).await;
        }
        let same_tick = ticks.last == tick;
        let refusal = match ticks.used_earlier(tick, self.job.retry) {
            Ok(true) if self.may_have_claimed && ticks.has_failed(tick) => Some(lost_claim()),
            Ok(true) => return Ok(Round::NothingToDo),
            Ok(false) if same_tick && !self.job.retry => return Ok(Round::NothingToDo),
            Ok(false) => None,
            // With a known schedule, the run that passed over the tick has recorded whether it was
            // skipped.
            Err(too_old) if self.knows_schedule() => return Err(too_old),
            Err(too_old) => Some(too_old),
        };
        let last = LastRun {
            failed: self.store.has_failed(&record).await?,
            revision,
            record,
        };
        if let Some(error) = refusal {
            let mut backlog = last.backlog();
            backlog.skip(tick);
            return self.update(last, backlog, Round::Fail(error)).await;
        }
        match last.failed {
            Some(false) if same_tick => return Ok(Round::NothingToDo),
            // A retry waits for the result, however long the run takes.
            None if same_tick => self.deadline = Instant::now() + self.max_wait,
            _ => {}
        }
        self.take_turn(last, ticks, tick).await
    }

    /// Claims the run of `tick` if it is next. Otherwise it waits in the queue, or skips the tick
    /// at the deadline.
    async fn take_turn(&mut self, last: LastRun, ticks: Ticks, tick: i64) -> Result<Round> {
        let (mut backlog, is_running) = (last.backlog(), last.failed.is_none());
        let is_behind = self.prune(&mut backlog, &ticks, tick, is_running).await?;
        let next_due = ticks.next_due(last.record.every_secs, tick);
        if mem::replace(&mut self.could_not_queue, !last.is_writable()) && next_due < tick {
            self.yields_until = self.deadline.min(Instant::now() + QUEUE_UP);
        }
        let yields = Instant::now() < self.yields_until;
        if let Some(failed) = last.failed.filter(|_| !is_behind && !yields) {
            self.skip_passed(&mut backlog, &ticks, next_due, tick);
            let ticks = ticks.followed_by(tick, last.record.every_secs, failed);
            return self.claim(last.revision, Some(ticks), backlog).await;
        }
        backlog.waiting.retain(|waiter| !self.owns(waiter.alive));
        if Instant::now() >= self.deadline {
            if !ticks.contains(tick) {
                backlog.skip(tick);
            }
            let skipped = Round::Fail(still_running(self.max_wait));
            return self.update(last, backlog, skipped).await;
        }
        if last.is_writable() && backlog.has_room_for(tick) {
            let alive = self.lease().await?;
            backlog.waiting.insert(Waiter { tick, alive });
        }
        let limit = match yields {
            true => self.yields_until,
            false => self.deadline,
        };
        self.update(last, backlog, Round::Wait(limit)).await
    }

    /// Removes the waiters that have gone, and records their ticks as skipped. Returns whether
    /// `tick` must wait: for the current run if `is_running`, or for an earlier tick. It asks only
    /// about the waiters that decide this.
    async fn prune(
        &self,
        backlog: &mut Backlog,
        ticks: &Ticks,
        tick: i64,
        is_running: bool,
    ) -> Result<bool> {
        let mut is_behind = is_running;
        for waiter in backlog.waiting.clone() {
            let is_ahead = waiter.tick < tick;
            if self.owns(waiter.alive) || !(waiter.tick == tick || is_ahead && !is_behind) {
                continue;
            }
            if self.store.is_alive(waiter.alive).await? {
                is_behind |= is_ahead && !failpoint!(JumpJobQueue);
            } else {
                backlog.waiting.remove(&waiter);
                if is_ahead && !ticks.contains(waiter.tick) {
                    backlog.skip(waiter.tick);
                }
            }
        }
        Ok(is_behind)
    }

    /// Records the scheduled times in `from..tick` that have not run. Their callers could not reach
    /// the cluster, or there were none. A new schedule reaches no further back than `from`, where
    /// the old one expected a run.
    fn skip_passed(&self, backlog: &mut Backlog, ticks: &Ticks, from: i64, tick: i64) {
        let mut passed = self.job.schedule.times_between(from, tick);
        let earlier = self.job.earlier_ticks.iter();
        passed.extend(earlier.filter(|time| (from..tick).contains(time)));
        passed.sort_unstable();
        for time in passed {
            if ticks.used_earlier(time, false) == Ok(false) {
                backlog.skip(time);
            }
        }
    }

    /// Writes the backlog if it has changed, and returns `round` unless another caller has changed
    /// the record first.
    async fn update(&self, last: LastRun, backlog: Backlog, round: Round) -> Result<Round> {
        if !last.is_writable() || last.record.backlog.as_ref() == Some(&backlog) {
            return Ok(round);
        }
        let record = Record {
            backlog: Some(backlog),
            ..last.record
        };
        let written = self.store.replace(&self.job.key, last.revision, &record);
        Ok(match written.await? {
            true => round,
            false => Round::Conflict,
        })
    }

    /// Begins a run and its period, if the job's key still has `revision`.
    async fn claim(
        &mut self,
        revision: i64,
        ticks: Option<Ticks>,
        mut backlog: Backlog,
    ) -> Result<Round> {
        self.revoke_period().await;
        let alive = self.lease().await?;
        let period = self.store.grant(self.every).await?;
        self.period = Some(period.lease);
        match &ticks {
            Some(ticks) => backlog.unskip(ticks.last),
            None if period.ttl > self.every => {
                let message = format!("the shortest period on this server is {:?}", period.ttl);
                return Err(Error::invalid(message));
            }
            None => {}
        }
        backlog.waiting.retain(|waiter| !self.owns(waiter.alive));
        let record = Record {
            process: self.store.process(),
            every_secs: self.every.as_secs(),
            cron: self.job.schedule.cron().map(ToString::to_string),
            period: period.lease,
            term: period.header.raft_term,
            alive,
            ticks,
            result: None,
            backlog: Some(backlog),
        };
        let written = self.store.replace(&self.job.key, revision, &record).await;
        self.may_have_claimed |= match &written {
            Ok(written) => *written,
            Err(error) => error.outcome != Outcome::NotApplied,
        };
        // The response may be so late that the session is lost.
        let is_held = self.session.as_ref().and_then(S::lease).is_some();
        Ok(if written? && is_held {
            Round::Claimed
        } else {
            Round::Conflict
        })
    }

    /// The lease of its session, which is opened if there is none or it was lost.
    async fn lease(&mut self) -> Result<i64> {
        loop {
            if let Some(lease) = self.session.as_ref().and_then(S::lease) {
                return Ok(lease);
            }
            let session = self.store.open_session(self.job.ttl).await?;
            self.own_leases.extend(S::lease(&session));
            self.session = Some(session);
        }
    }

    fn owns(&self, lease: i64) -> bool {
        self.own_leases.contains(&lease)
    }

    fn knows_schedule(&self) -> bool {
        self.job.schedule.cron().is_some() || !self.job.earlier_ticks.is_empty()
    }

    async fn revoke_period(&mut self) {
        if let Some(lease) = self.period.take() {
            // A lease that cannot be revoked expires.
            let _ = self.store.revoke(lease).await;
        }
    }

    /// A claim may still be written late. Without its leases it does not delay the next caller.
    async fn release(mut self) {
        let session = self.session.take();
        let close = async {
            if let Some(session) = session {
                S::close_session(session).await;
            }
        };
        tokio::join!(close, self.revoke_period());
    }

    fn gave_up(&self, error: Error) -> Error {
        let (max_wait, cause) = (self.max_wait, &error.message);
        let message =
            format!("the run was skipped: the cluster was unavailable for {max_wait:?}: {cause}");
        let outcome = match self.may_have_claimed {
            true => Outcome::Unknown,
            false => Outcome::NotApplied,
        };
        Error {
            message,
            outcome,
            ..error
        }
    }
}

fn still_running(max_wait: Duration) -> Error {
    let message = format!(
        "the tick was skipped: the run of another tick was still in progress after {max_wait:?}"
    );
    Error::local(Kind::DeadlineExceeded, Code::DeadlineExceeded, message)
}

fn lost_claim() -> Error {
    let message = "the tick was skipped: the connection failed while this process claimed it, \
                   and a later tick has started since";
    Error {
        outcome: Outcome::Unknown,
        ..Error::local(Kind::Unavailable, Code::Unavailable, message)
    }
}

/// Adds `result` to the record of the run whose lease is `alive`.
///
/// # Errors
/// `LockLost`: the record is that of another run. Otherwise the error of the last attempt.
pub(super) async fn finish(
    store: &impl Store,
    key: &Bytes,
    alive: i64,
    result: &JobResult,
) -> Result<()> {
    let write = async || {
        let (revision, last) = store.read(key).await?;
        match last.filter(|last| last.alive == alive) {
            Some(last) if last.result.is_none() => {
                let result = Some(result.clone());
                store
                    .replace(key, revision, &Record { result, ..last })
                    .await
            }
            // An attempt with an unknown outcome was applied.
            Some(last) if last.result.as_ref() == Some(result) => Ok(true),
            _ => Err(lost("another run of this job has begun")),
        }
    };
    let (deadline, mut attempts) = (Instant::now() + FINISH_LIMIT, 0);
    loop {
        attempts += 1;
        match write().await {
            Ok(true) => return Ok(()),
            Ok(false) => sleep(CONTENTION.after(attempts)).await,
            Err(error) if is_transient(&error) && Instant::now() < deadline => {
                store.pause(attempts, deadline).await;
            }
            Err(error) => return Err(error),
        }
    }
}
