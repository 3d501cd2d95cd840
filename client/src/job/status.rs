//! Lists jobs with their last runs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;

use super::record::{JobResult, PREFIX, Record, key};
use super::store::Store;
use crate::client::Client;
use crate::error::Result;
use crate::key_range::KeyRange;
use crate::kv::scan::Scan;
use crate::process::{MAX_UNIX_SECS, Process};

/// A job and its last run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobStatus {
    /// The name of the job.
    pub name: Bytes,
    /// The process that ran it last, and when it started.
    pub process: Process,
    /// The length of the period that began with this run. For a cron job, the time from its tick to the next.
    pub every: Duration,
    /// How the run ended, if it did.
    pub state: JobState,
    /// The cron expression and its time zone, such as `0 3 * * * (Europe/Berlin)`.
    pub cron: Option<String>,
    /// The latest 64 scheduled times that did not run, the oldest first.
    pub skipped: Vec<SystemTime>,
}

/// The state of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobState {
    /// The process runs.
    Running,
    /// The process recorded its result.
    Finished(JobResult),
    /// The process ended without a result, or has been cut off from the servers for the TTL.
    Died,
}

impl Client {
    /// Lists the jobs whose names begin with `prefix`, with their last runs.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn jobs(&self, prefix: impl Into<Bytes>) -> Result<Vec<JobStatus>> {
        let mut scan = self.scan(Scan::new(KeyRange::prefix(key(&prefix.into()))));
        let mut jobs = Vec::new();
        while let Some(kv) = scan.next().await? {
            let Some(record) = Record::read(&kv.value) else {
                continue;
            };
            let state = match record.result {
                Some(result) => JobState::Finished(result),
                None if self.is_alive(record.alive).await? => JobState::Running,
                None => JobState::Died,
            };
            let skipped = record.backlog.unwrap_or_default().skipped;
            let mut skipped: Vec<_> = skipped.into_iter().filter_map(time).collect();
            skipped.sort_unstable();
            jobs.push(JobStatus {
                name: kv.key.slice(PREFIX.len()..),
                process: record.process,
                every: Duration::from_secs(record.every_secs),
                state,
                cron: record.cron,
                skipped,
            });
        }
        Ok(jobs)
    }
}

fn time(tick: i64) -> Option<SystemTime> {
    let secs = u64::try_from(tick).ok()?;
    (secs <= MAX_UNIX_SECS).then(|| UNIX_EPOCH + Duration::from_secs(secs))
}
