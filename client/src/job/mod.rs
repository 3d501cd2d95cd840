//! Runs a job on one of the many hosts that start it. A lock is not enough for that: a host that
//! starts late would find the lock free and repeat the work. So the store also records which
//! scheduled times have run.
//!
//! # Terms
//!
//! - A *tick* is a scheduled time. A job without ticks runs once in each *period*, which begins
//!   with a run.
//! - A *run* is one execution. A caller *claims* it by replacing the job's *record*:
//!
//! ```text
//!   __jobs/report  →  the last run: process, result, and two leases without keys
//!                        `period` lasts as long as the period, so that the server measures it and no host's clock
//!                        `alive` is kept alive by the running process
//!                     the latest ticks that have run
//!                     the backlog: the ticks whose callers wait, and those that were skipped
//! ```
//!
//! # The path of a run
//!
//! 1. `schedule` and `cron` determine the caller's tick.
//! 2. `protocol` reads the `record` and checks its leases. If the tick has run, the caller has
//!    nothing to do. If another tick is running, it waits in the `backlog`.
//! 3. Otherwise it claims the run with a compare-and-swap. After a conflict it starts again at
//!    step 2.
//! 4. `run` keeps the lease alive and stores the result, which `status` lists.
//!
//! # Invariants
//!
//! - Each tick runs once or is recorded as skipped, and runs never overlap. Everything is in one
//!   key, so one compare-and-swap decides both, and a job needs a permission for only that key.
//! - Waiters never change the record of a run by an early build of 0.1.0, which would end that run.

mod backlog;
#[cfg_attr(not(feature = "cron"), path = "without_cron.rs")]
pub(crate) mod cron;
mod protocol;
pub(crate) mod record;
pub(crate) mod run;
mod schedule;
#[cfg(test)]
mod simulation;
pub(crate) mod status;
mod store;
pub(crate) mod tick;

use std::time::{Duration, SystemTime};

use bytes::Bytes;

use crate::client::Client;
use crate::types::error::{Error, Kind, Result};
use crate::types::ttl::ttl_secs;
#[cfg(feature = "cron")]
use cron::Cron;
use protocol::Definition;
use record::{PREFIX, key};
use run::JobRun;
use schedule::Schedule;
use tick::{Tick, since_epoch};

/// A job that all hosts start and one of them runs. Its runs never overlap.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// # use keystead_client::Cron;
/// let job = client.cron_job("report", Cron::new("0 3 * * *", Some("Europe/Berlin"))?);
/// // A scheduler calls this on every host.
/// if let Some(run) = job.start().await? {
///     run.finish(0, "42 rows").await?;
/// }
/// # Ok(())
/// # }
/// ```
///
/// A scheduled time is called a tick. Each tick runs once, or its callers get an error and
/// [`JobStatus::skipped`](crate::JobStatus::skipped) lists it.
#[derive(Clone)]
#[must_use = "a job does nothing until `start` is awaited"]
pub struct Job {
    client: Client,
    definition: Definition,
}

debug_fields!(Job, |it| key: it.definition.key);

impl Client {
    /// Returns a job that runs once for each scheduled time of `cron`. Makes no call to the server.
    #[cfg(feature = "cron")]
    pub fn cron_job(&self, name: impl Into<Bytes>, cron: Cron) -> Job {
        Job::new(self, &name.into(), Schedule::Cron(Box::new(cron)))
    }

    /// Returns a job that runs once in each period of length `every`, in whole seconds. Makes no
    /// call to the server.
    pub fn job(&self, name: impl Into<Bytes>, every: Duration) -> Job {
        let every = Duration::from_secs(ttl_secs(every).unsigned_abs());
        Job::new(self, &name.into(), Schedule::Every(every))
    }
}

impl Job {
    fn new(client: &Client, name: &[u8], schedule: Schedule) -> Job {
        let definition = Definition {
            key: key(name),
            schedule,
            retry: false,
            ttl: JobRun::TTL,
            earlier_ticks: Vec::new(),
        };
        let client = client.clone();
        Job { client, definition }
    }

    /// The same job, which runs again for the same tick or period if the last run failed or its
    /// process died.
    pub fn with_retry(mut self) -> Job {
        self.definition.retry = true;
        self
    }

    /// The same job with another TTL than [`JobRun::TTL`]. A run survives an outage of about half
    /// of the TTL, and the run of a dead process delays the next one by the TTL.
    pub fn with_ttl(mut self, ttl: Duration) -> Job {
        self.definition.ttl = ttl;
        self
    }

    /// The same job, for a scheduler whose schedule is no `Cron`. `times` are its latest scheduled
    /// times before the tick that is started next. Those that were due since the last run and have
    /// not run are recorded as skipped.
    pub fn with_earlier_ticks(mut self, times: impl IntoIterator<Item = SystemTime>) -> Job {
        let times = times.into_iter().filter_map(|time| since_epoch(time).ok());
        self.definition.earlier_ticks = times.map(|time| time.as_secs().cast_signed()).collect();
        self
    }

    /// Starts the run that is due, or returns `None` if there is nothing to do.
    ///
    /// For a cron job, that is the latest scheduled time by this host's clock: see
    /// [`Job::start_tick`]. Otherwise a period begins when a run starts, and the server measures
    /// it. If it ends within a tenth of its length, and within five minutes, this waits for the
    /// end.
    ///
    /// # Errors
    /// `InvalidArgument`: the period is shorter than the server's shortest lease. Otherwise see
    /// [`Job::start_tick`].
    pub async fn start(&self) -> Result<Option<JobRun>> {
        self.claim(None).await
    }

    /// Starts the run of `tick`. Returns `None` if that tick has run or is running.
    ///
    /// It waits for the run of another tick, for earlier ticks that are waiting, and through an
    /// outage: for the time between this tick and the next, plus 70 s. With
    /// [`with_retry`](Job::with_retry) it also waits for a run of the same tick, however long that
    /// takes, and takes over if it fails or dies.
    ///
    /// # Errors
    /// `DeadlineExceeded` or `Unavailable`: the wait is over, and the tick was skipped.
    /// `InvalidArgument`: the name is empty, or the tick is older than the latest 64 that have run.
    /// Otherwise see [`Client::txn`].
    pub async fn start_tick(&self, tick: Tick) -> Result<Option<JobRun>> {
        self.claim(Some(tick)).await
    }

    /// The warning that a start logs if it is long after its cron tick, for callers that have no
    /// log.
    #[doc(hidden)]
    pub fn schedule_warning(&self, tick: Option<Tick>) -> Option<String> {
        let tick = tick.unwrap_or(Tick::clock(Duration::ZERO));
        let mismatch = self.definition.schedule.mismatch(tick, SystemTime::now())?;
        let name = String::from_utf8_lossy(&self.definition.key[PREFIX.len()..]);
        Some(format!("the job {name:?} {mismatch}"))
    }

    async fn claim(&self, tick: Option<Tick>) -> Result<Option<JobRun>> {
        let key = &self.definition.key;
        if key == PREFIX {
            return Err(Error::invalid("a job needs a name"));
        }
        if let Some(warning) = self.schedule_warning(tick) {
            tracing::warn!(target: "keystead_client::job::schedule::mistake", "{warning}");
        }
        let claimed = protocol::start(&self.client, &self.definition, tick).await;
        let claimed = claimed.map_err(|error| self.name_key(error))?;
        Ok(claimed
            .map(|(session, tick)| JobRun::new(self.client.clone(), key.clone(), session, tick)))
    }

    /// Adds the job's key to a refusal, because the caller has not chosen that key and cannot know
    /// what to permit.
    fn name_key(&self, mut error: Error) -> Error {
        if error.kind == Kind::PermissionDenied {
            let key = self.client.keys().key(self.definition.key.clone());
            let (refusal, key) = (error.message, String::from_utf8_lossy(&key));
            error.message = format!("{refusal}: the job must read and write the key {key}");
        }
        error
    }
}
