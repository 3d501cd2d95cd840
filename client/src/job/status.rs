//! Lists jobs with their last runs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;

use super::record::{JobResult, PREFIX, Record, key};
use super::schedule::early;
use super::store::Store;
use crate::client::Client;
use crate::kv::scan::Scan;
use crate::process::{MAX_UNIX_SECS, Process};
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

/// A job is overdue this long after its next run became due, or one period after if that is
/// shorter. It allows for the start of a process, and for clocks that differ.
const MAX_DELAY: Duration = Duration::from_secs(60);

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
    /// The scheduled time that the last run was for, if it had one.
    pub tick: Option<SystemTime>,
    /// The newest tick that was due and has run, unless that is `tick`. They differ after an older
    /// tick was run late, and `state` then says nothing about the newest one.
    pub newest_tick: Option<TickResult>,
    /// When the next run is due, or became due.
    pub due: SystemTime,
    /// Whether that run should have started by now, according to this host's clock.
    pub is_overdue: bool,
}

/// What is remembered of a run before the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct TickResult {
    /// The scheduled time that the run was for.
    pub tick: SystemTime,
    /// Whether it has failed or died.
    pub has_failed: bool,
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
            let name = kv.key.slice(PREFIX.len()..);
            jobs.push(status(name, record, is_alive, SystemTime::now()));
        }
        Ok(jobs)
    }
}

fn status(name: Bytes, record: Record, is_alive: bool, now: SystemTime) -> JobStatus {
    let every = Duration::from_secs(record.every_secs);
    let (newest_tick, due) = progress(&record, secs(now + early(every)));
    let due = UNIX_EPOCH + Duration::from_secs(due.max(0).unsigned_abs().min(MAX_UNIX_SECS));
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
        every,
        state,
        cron: record.cron,
        skipped,
        tick: record.ticks.and_then(|ticks| time(ticks.last)),
        newest_tick,
        due,
        is_overdue: now > due + every.min(MAX_DELAY),
    }
}

/// The newest tick up to `now` unless it is that of the last run, and when the next run is due.
fn progress(record: &Record, now: i64) -> (Option<TickResult>, i64) {
    let started = secs(record.process.since);
    let after_start = started.saturating_add_unsigned(record.every_secs);
    let Some(ticks) = &record.ticks else {
        return (None, after_start);
    };
    let (newest, next) = ticks.newest(record.every_secs, now);
    if newest != ticks.last {
        let has_failed = ticks.has_failed(newest);
        return (
            time(newest).map(|tick| TickResult { tick, has_failed }),
            next,
        );
    }
    // The scheduler of a job with a period may fire at any point of that period.
    match record.cron.is_none() && (newest..next).contains(&started) {
        true => (None, after_start),
        false => (None, next),
    }
}

fn secs(time: SystemTime) -> i64 {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    since_epoch.as_secs().cast_signed()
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
        parts.extend(
            job.skipped
                .iter()
                .map(|it| format!("skipped {}", secs(*it))),
        );
        if let Some(TickResult { tick, has_failed }) = job.newest_tick {
            let result = if has_failed { "failed" } else { "succeeded" };
            parts.push(format!("newest {} {result}", secs(tick)));
        }
        let due = if job.is_overdue { "overdue" } else { "due" };
        parts.push(format!("{due} {}", secs(job.due)));
        parts.join(", ")
    }

    /// The web UI runs the same cases. `alive` says whether the lease of the run exists, and `now`
    /// is 0 unless it is given.
    #[test]
    fn jobs_are_listed_from_their_records() {
        let table = include_str!("../../tests/jobs.json");
        for case in serde_json::from_str::<Vec<Value>>(table).expect("the table is JSON") {
            let record = Record::read(case["record"].to_string().as_bytes());
            let now = UNIX_EPOCH + Duration::from_secs(case["now"].as_u64().unwrap_or(0));
            let job = record.map(|record| status(Bytes::new(), record, case["alive"] == true, now));
            let listed = job.map(describe);
            assert_eq!(listed.as_deref(), case["listed"].as_str(), "{case}");
        }
    }
}
