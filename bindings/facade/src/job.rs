//! Scheduled jobs.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{Cron, Loss, SessionState, Tick};
use tokio::sync::watch;

use crate::call::Call;
use crate::client::Client;
use crate::error::Error;
use crate::fork::ProcessLocal;

/// When a job is due.
#[derive(Clone, Debug)]
pub enum JobSchedule {
    /// Once in each period.
    Every(Duration),
    /// Once for each scheduled time.
    Cron(Box<Cron>),
}

/// How to start a job. [`client::Job`] explains the fields.
#[derive(Clone, Debug)]
pub struct StartJob {
    /// When it is due.
    pub schedule: JobSchedule,
    /// The tick to run, instead of the run that is due.
    pub tick: Option<Tick>,
    /// The scheduler's latest times before `tick`.
    pub earlier_ticks: Vec<SystemTime>,
    /// A run that failed or died does not count.
    pub retry: bool,
    /// `None` for the default.
    pub ttl: Option<Duration>,
}

/// A run of a job that this process has to itself. If its last clone is dropped without a result,
/// the job counts as died. A forked child cannot finish it.
#[derive(Clone)]
pub struct JobRun {
    /// Keeps the client alive, which keeps the run alive.
    _client: Client,
    tick: Option<SystemTime>,
    inner: Arc<ProcessLocal<Run>>,
}

struct Run {
    run: client::JobRun,
    closed: watch::Sender<bool>,
}

impl Client {
    /// Starts a job, or returns `None` if there is nothing to do. See [`client::Job::start`].
    pub fn start_job(&self, name: Bytes, start: StartJob) -> Call<Option<JobRun>> {
        let this = self.clone();
        self.call(move |client| async move {
            let job = match start.schedule {
                JobSchedule::Every(every) => client.job(name, every),
                JobSchedule::Cron(cron) => client.cron_job(name, *cron),
            };
            let job = job.with_ttl(start.ttl.unwrap_or(client::JobRun::TTL));
            let job = job.with_earlier_ticks(start.earlier_ticks);
            let job = if start.retry { job.with_retry() } else { job };
            let run = match start.tick {
                Some(tick) => job.start_tick(tick).await?,
                None => job.start().await?,
            };
            Ok(run.map(|run| JobRun {
                _client: this,
                tick: run.tick(),
                inner: Arc::new(ProcessLocal::new(Run {
                    run,
                    closed: watch::Sender::new(false),
                })),
            }))
        })
    }
}

impl JobRun {
    /// The scheduled time that this run is for, if it has one.
    pub fn tick(&self) -> Option<SystemTime> {
        self.tick
    }

    /// Whether this process still has the job to itself, according to the local clock. Sends no
    /// request.
    pub fn state(&self) -> SessionState {
        let forked = SessionState::Lost(Loss::Forked);
        self.inner.get().map_or(forked, |it| it.run.state())
    }

    /// Waits until the run is lost or finished. See [`client::JobRun::lost`].
    ///
    /// # Errors
    /// `DeadlineExceeded`: it still went on after `limit`.
    pub fn lost(&self, limit: Option<Duration>) -> Call<Loss> {
        let this = self.clone();
        Call::new(async move {
            let Some(Run { run, closed }) = this.inner.get() else {
                return Ok(Loss::Forked);
            };
            let mut closed = closed.subscribe();
            Ok(tokio::select! {
                loss = run.lost() => loss,
                _ = closed.wait_for(|&closed| closed) => Loss::Revoked,
            })
        })
        .within(limit, |limit| {
            Error::deadline_exceeded(format!("not lost within {limit:?}"))
        })
    }

    /// Ends the calls of [`JobRun::lost`], which would keep the run alive. Call it before dropping
    /// the last clone.
    pub fn close(&self) {
        if let Some(run) = self.inner.get() {
            run.closed.send_replace(true);
        }
    }

    /// Records the exit code, 0 for success, and the end of the output.
    pub fn finish(&self, exit_code: i32, output: Bytes) -> Call<()> {
        let this = self.clone();
        Call::new(async move {
            let Run { run, .. } = this.inner.get().ok_or_else(Error::forked)?;
            Ok(run.finish(exit_code, output).await?)
        })
    }
}

impl fmt::Debug for JobRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JobRun")
    }
}
