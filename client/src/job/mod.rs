//! Jobs that run once in each period, whichever host starts them first. `record` is what the store knows about the last
//! run, `run` is what the caller that won the period gets, and `status` lists the jobs.
//!
//! ```text
//!   __jobs/report  →  the last run: process, result, and two leases without keys
//!                        `period` lasts as long as the period, so that the server measures it and no host's clock
//!                        `alive` is kept alive by the running process
//! ```
//!
//! A caller reads the record, asks for the leases' time, and replaces the record if no other caller has done so.

pub(crate) mod record;
pub(crate) mod run;
pub(crate) mod status;

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::time::sleep;

use crate::client::Client;
use crate::error::{Error, Result};
use crate::lease::ttl_secs;
use record::Record;
use run::JobRun;

/// The prefix of the records in the client's namespace.
const PREFIX: &str = "__jobs/";

/// The longest wait for the end of a period. Without it, a host that starts the job a little earlier than the host of
/// the last run would skip a period.
const MAX_WAIT: Duration = Duration::from_secs(5 * 60);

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
/// A period begins when a run starts, and the server measures it. Hosts may have different clocks.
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
        if self.name.is_empty() {
            return Err(Error::invalid("a job needs a name"));
        }
        loop {
            let last = self.client.get(key(&self.name)).await?;
            if let Some(record) = last.as_ref().and_then(|kv| Record::read(&kv.value)) {
                match self.remaining(&record).await? {
                    Some(Duration::ZERO) => {}
                    Some(remaining) if remaining <= MAX_WAIT.min(self.every / 10) => {
                        sleep(remaining).await;
                        continue;
                    }
                    _ => return Ok(None),
                }
            }
            let revision = last.map_or(0, |kv| kv.mod_revision);
            let run = JobRun::claim(&self.client, &self.name, self.every, revision).await?;
            if run.is_some() {
                return Ok(run);
            }
            // Another caller was faster. The next round reads its record.
        }
    }

    /// How long the period of the last run still lasts. `None` while that run goes on.
    async fn remaining(&self, last: &Record) -> Result<Option<Duration>> {
        let failed = match &last.result {
            Some(result) => result.exit_code != 0,
            None if last.is_alive(&self.client).await? => return Ok(None),
            None => true,
        };
        if failed && self.retry {
            return Ok(Some(Duration::ZERO));
        }
        let lease = self.client.time_to_live(last.period).await?;
        let remaining = last.remaining(self.every, &lease, SystemTime::now());
        Ok(Some(remaining))
    }
}

/// The key of a job's record.
fn key(name: &[u8]) -> Bytes {
    [PREFIX.as_bytes(), name].concat().into()
}
