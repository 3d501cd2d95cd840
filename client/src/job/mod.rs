//! Jobs that run once in each period, whichever host starts them first. `record` is what the store knows about the last
//! run, `run` is what the caller that won the period gets, `tick` ties runs to a scheduler, and `status` lists the jobs.
//!
//! ```text
//!   __jobs/report  →  the last run: process, result, and two leases without keys
//!                        `period` lasts as long as the period, so that the server measures it and no host's clock
//!                        `alive` is kept alive by the running process
//!                     and the latest ticks that have run, if the callers name ticks
//! ```
//!
//! A caller reads the record, asks for the leases' time, and replaces the record if no other caller has done so.

pub(crate) mod record;
pub(crate) mod run;
pub(crate) mod status;
pub(crate) mod tick;

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::time::{Instant, sleep};
use tonic::Code;

use crate::backoff::ATTEMPTS;
use crate::client::Client;
use crate::error::{Error, Kind, Result};
use crate::lease::ttl_secs;
use record::Record;
use run::JobRun;
use tick::{Tick, Ticks, early};

/// The prefix of the records in the client's namespace.
const PREFIX: &str = "__jobs/";

/// How much longer than a period a tick waits for another run. That is enough for the run of a killed process to end.
const EXTRA_WAIT: Duration = JobRun::TTL.saturating_add(Duration::from_secs(10));

/// A job that runs at most once in each period, on one of many hosts.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// # use std::time::Duration;
/// let job = client.job("report", Duration::from_secs(3600));
/// if let Some(run) = job.start().await? {
///     // No other host runs this in the next hour.
///     run.finish(0, "42 rows").await?;
/// }
/// # Ok(())
/// # }
/// ```
///
/// With [`Job::start`], a period begins when a run starts, and the server measures it. Hosts may have different clocks.
/// Under a scheduler use [`Job::start_tick`], with which a late run does not put off the next one.
#[derive(Clone)]
pub struct Job {
    client: Client,
    name: Bytes,
    every: Duration,
    retry: bool,
}

impl Client {
    /// Returns a job by name, without a call to the server. `every` is its period, in whole seconds.
    pub fn job(&self, name: impl Into<Bytes>, every: Duration) -> Job {
        Job {
            client: self.clone(),
            name: name.into(),
            every: Duration::from_secs(ttl_secs(every).unsigned_abs()),
            retry: false,
        }
    }
}

impl Job {
    /// The same job, which may start again in the same period if the last run failed or its process died.
    pub fn with_retry(self) -> Job {
        Job {
            retry: true,
            ..self
        }
    }

    /// Starts a run, if there was none in this period and none is running. Otherwise returns `None`. If the period ends
    /// within a tenth of its length, and within five minutes, it waits for the end.
    ///
    /// # Errors
    /// `InvalidArgument`: the name is empty, or the period is shorter than the server's shortest lease. Otherwise see
    /// [`Client::txn`]. With the outcome `Unknown` the period may have been used up without a run.
    pub async fn start(&self) -> Result<Option<JobRun>> {
        loop {
            let (revision, last) = self.read().await?;
            if let Some(record) = last {
                match self.remaining(&record).await? {
                    Some(Duration::ZERO) => {}
                    Some(remaining) if remaining <= early(self.every) => {
                        sleep(remaining).await;
                        continue;
                    }
                    _ => return Ok(None),
                }
            }
            let run = self.claim(None, revision).await?;
            if run.is_some() {
                return Ok(run);
            }
            // Another caller was faster. The next round reads its record.
        }
    }

    /// Starts the run of `tick`. Returns `None` if that tick has run or is running. Each tick runs once, however late
    /// the one before was, and also after a later one.
    ///
    /// Runs do not overlap: while that of another tick goes on, this waits for its end. With
    /// [`with_retry`](Job::with_retry) it also waits for a run of the same tick, and takes over if that fails or dies.
    ///
    /// # Errors
    /// `DeadlineExceeded`: the run of another tick still went on after a period and 70 s. `InvalidArgument`: the name is
    /// empty, or the tick is older than the latest 64 that have run. Otherwise see [`Client::txn`]. With the outcome
    /// `Unknown` the tick may have been used up without a run.
    pub async fn start_tick(&self, tick: Tick) -> Result<Option<JobRun>> {
        let tick = tick.unix_secs(self.every)?;
        let (began, limit) = (Instant::now(), self.every.saturating_add(EXTRA_WAIT));
        let mut waits = 0;
        loop {
            let (revision, last) = self.read().await?;
            match self.verdict(tick, last).await? {
                Verdict::Used => return Ok(None),
                Verdict::Free(ticks) => {
                    let run = self.claim(Some(ticks), revision).await?;
                    if run.is_some() {
                        return Ok(run);
                    }
                }
                // A process that dies changes no key, so a watch would not do.
                Verdict::Busy { .. } if began.elapsed() < limit => {
                    waits += 1;
                    sleep(ATTEMPTS.after(waits)).await;
                }
                Verdict::Busy { same_tick: true } => return Ok(None),
                Verdict::Busy { same_tick: false } => return Err(still_running(limit)),
            }
        }
    }

    /// The revision of the job's key, and its record.
    async fn read(&self) -> Result<(i64, Option<Record>)> {
        if self.name.is_empty() {
            return Err(Error::invalid("a job needs a name"));
        }
        let last = self.client.get(key(&self.name)).await;
        let last = last.map_err(|error| self.name_key(error))?;
        Ok(last.map_or((0, None), |kv| (kv.mod_revision, Record::read(&kv.value))))
    }

    /// Begins a run, if the job's key still has `revision`.
    async fn claim(&self, ticks: Option<Ticks>, revision: i64) -> Result<Option<JobRun>> {
        let run = JobRun::claim(&self.client, &self.name, self.every, ticks, revision).await;
        run.map_err(|error| self.name_key(error))
    }

    /// Adds the job's key to a refusal, because the caller has not chosen that key and cannot know what to permit.
    fn name_key(&self, mut error: Error) -> Error {
        if error.kind == Kind::PermissionDenied {
            let key = self.client.keys().key(key(&self.name));
            let (refusal, key) = (error.message, String::from_utf8_lossy(&key));
            error.message = format!("{refusal}: the job must read and write the key {key}");
        }
        error
    }

    /// Decides whether `tick` may run after the run of `last`.
    async fn verdict(&self, tick: i64, last: Option<Record>) -> Result<Verdict> {
        let Some(last) = last else {
            return Ok(Verdict::Free(Ticks::first(tick)));
        };
        let ticks = last.ticks_for(tick, self.every)?;
        let same_tick = ticks.last == tick;
        if ticks.used_earlier(tick, self.retry)? || (same_tick && !self.retry) {
            return Ok(Verdict::Used);
        }
        Ok(match last.has_failed(&self.client).await? {
            None => Verdict::Busy { same_tick },
            Some(false) if same_tick => Verdict::Used,
            Some(failed) => Verdict::Free(ticks.followed_by(tick, failed)),
        })
    }

    /// How long the period of the last run still lasts. `None` while that run goes on.
    async fn remaining(&self, last: &Record) -> Result<Option<Duration>> {
        let Some(failed) = last.has_failed(&self.client).await? else {
            return Ok(None);
        };
        if failed && self.retry {
            return Ok(Some(Duration::ZERO));
        }
        let lease = self.client.time_to_live(last.period).await?;
        let remaining = last.remaining(self.every, &lease, SystemTime::now());
        Ok(Some(remaining))
    }
}

/// Whether a tick may run.
enum Verdict {
    /// It may, and its record gets these ticks.
    Free(Ticks),
    /// It has run, or is running.
    Used,
    /// That depends on a run that still goes on.
    Busy { same_tick: bool },
}

fn still_running(limit: Duration) -> Error {
    let message =
        format!("the tick did not run: the run of another tick still went on after {limit:?}");
    Error::local(Kind::DeadlineExceeded, Code::DeadlineExceeded, message)
}

/// The key of a job's record.
fn key(name: &[u8]) -> Bytes {
    [PREFIX.as_bytes(), name].concat().into()
}
