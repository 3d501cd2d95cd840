//! Lists jobs with their last runs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;

use super::record::{JobResult, PREFIX, Record, key};
use super::store::Store;
use crate::client::Client;
use crate::kv::scan::Scan;
use crate::process::{MAX_UNIX_SECS, Process};
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

/// A job and its last run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct JobStatus {
    /// The name of the job.
    pub name: Bytes,
    /// The process that ran it last, and when it started.
    pub process: Process,
    /// The length of the period that began with this run. For a cron job, the time from its tick to
    /// the next.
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
        let client = self.for_bulk_call();
        let mut scan = client.scan(Scan::new(KeyRange::prefix(key(&prefix.into()))));
        let mut jobs = Vec::new();
        while let Some(kv) = scan.next().await? {
            let Some(record) = Record::read(&kv.value) else {
                continue;
            };
            let is_alive = record.result.is_none() && client.is_alive(record.alive).await?;
            jobs.push(status(kv.key.slice(PREFIX.len()..), record, is_alive));
        }
        Ok(jobs)
    }
}

fn status(name: Bytes, record: Record, is_alive: bool) -> JobStatus {
    let state = match record.result {
        Some(result) => JobState::Finished(result),
        None if is_alive => JobState::Running,
        None => JobState::Died,
    };
    let skipped = record.backlog.unwrap_or_default().skipped;
    let mut skipped: Vec<_> = skipped.into_iter().filter_map(time).collect();
    skipped.sort_unstable();
    JobStatus {
        name,
        process: record.process,
        every: Duration::from_secs(record.every_secs),
        state,
        cron: record.cron,
        skipped,
    }
}

fn time(tick: i64) -> Option<SystemTime> {
    let secs = u64::try_from(tick).ok()?;
    (secs <= MAX_UNIX_SECS).then(|| UNIX_EPOCH + Duration::from_secs(secs))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn describe(job: JobStatus) -> String {
        let state = match job.state {
            JobState::Running => "running".to_owned(),
            JobState::Died => "died".to_owned(),
            JobState::Finished(it) => {
                let secs = it.took.as_secs_f64();
                format!("exit {} after {secs} s: {}", it.exit_code, it.output)
            }
        };
        let every = format!("every {}", job.every.as_secs());
        let schedule = job.cron.unwrap_or(every);
        let mut parts = vec![format!("{} {schedule}: {state}", job.process.host)];
        for tick in job.skipped {
            let since_epoch = tick.duration_since(UNIX_EPOCH).unwrap_or_default();
            parts.push(since_epoch.as_secs().to_string());
        }
        parts.join(", skipped ")
    }

    /// The web UI runs the same cases. `alive` says whether the lease of the run exists.
    #[test]
    fn jobs_are_listed_from_their_records() {
        let table = include_str!("../../tests/jobs.json");
        for case in serde_json::from_str::<Vec<Value>>(table).expect("the table is JSON") {
            let record = Record::read(case["record"].to_string().as_bytes());
            let job = record.map(|record| status(Bytes::new(), record, case["alive"] == true));
            let listed = job.map(describe);
            assert_eq!(listed.as_deref(), case["listed"].as_str(), "{case}");
        }
    }
}
