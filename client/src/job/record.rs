//! The stored record of a job's last run, and how much of its period is left. This file writes
//! nothing.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::backlog::Backlog;
use super::tick::Ticks;
use crate::lease::time_to_live::TimeToLive;
use crate::process::Process;

/// The prefix of the records in the client's namespace.
pub(super) const PREFIX: &str = "__jobs/";

/// The most bytes of a run's output that are kept.
const OUTPUT_BYTES: usize = 4096;

/// The value of a job's key, stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    #[serde(flatten)]
    pub process: Process,
    /// The length of the period. With a cron schedule, the time from this run's tick to the next.
    pub every_secs: u64,
    /// The cron schedule, for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cron: Option<String>,
    /// The lease that was granted for the length of the period.
    pub period: i64,
    /// The Raft term in which it was granted.
    pub term: u64,
    /// The lease that the process keeps alive during the run.
    pub alive: i64,
    /// Missing if the caller named no tick.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticks: Option<Ticks>,
    /// Missing until the run has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<JobResult>,
    /// Missing if an early build of 0.1.0 wrote the record. Such a client drops the backlog when it
    /// starts a run, and loses its run if the record changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backlog: Option<Backlog>,
}

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::exhaustive_structs)]
pub struct JobResult {
    /// The exit code of the application; 0 for success.
    pub exit_code: i32,
    /// How long it took, in whole milliseconds.
    #[serde(
        rename = "took_ms",
        serialize_with = "millis",
        deserialize_with = "from_millis"
    )]
    pub took: Duration,
    /// The end of its output, at most 4 KiB.
    pub output: String,
}

impl Record {
    /// `None` if the value is not a record.
    pub(super) fn read(value: &[u8]) -> Option<Record> {
        serde_json::from_slice(value).ok()
    }

    pub(super) fn value(&self) -> Bytes {
        let json = serde_json::to_vec(self);
        json.expect("texts and numbers are JSON").into()
    }

    /// How much is left of a period of length `every` that began with this run. `lease` is the
    /// state of `period`.
    ///
    /// The server's lease measures the time. But a new leader starts all leases again, so after a
    /// change of the term the time since the start counts too, by the clocks of the two hosts.
    /// Otherwise a leader that fails every night would stop a daily job for good.
    pub(super) fn remaining(
        &self,
        every: Duration,
        lease: &TimeToLive,
        now: SystemTime,
    ) -> Duration {
        let Some(remaining) = lease.remaining else {
            return Duration::ZERO;
        };
        let mut elapsed = lease.granted.saturating_sub(remaining);
        if lease.header.raft_term != self.term {
            let by_clocks = now.duration_since(self.process.since);
            elapsed = elapsed.max(by_clocks.unwrap_or_default());
        }
        every.saturating_sub(elapsed)
    }
}

impl JobResult {
    pub(super) fn new(exit_code: i32, took: Duration, output: &[u8]) -> JobResult {
        let mut kept = &output[output.len().saturating_sub(OUTPUT_BYTES)..];
        if kept.len() < output.len() {
            // Do not begin in the middle of a character.
            let first = kept.iter().position(|byte| byte & 0xc0 != 0x80);
            kept = &kept[first.unwrap_or(0)..];
        }
        JobResult {
            exit_code,
            took: Duration::from_millis(u64::try_from(took.as_millis()).unwrap_or(u64::MAX)),
            output: String::from_utf8_lossy(kept).into_owned(),
        }
    }
}

/// The key of a job's record.
pub(super) fn key(mut name: &[u8]) -> Bytes {
    if failpoint!(ShareJobRecord) {
        name = name.split(|byte| *byte == b'/').next().unwrap_or(name);
    }
    [PREFIX.as_bytes(), name].concat().into()
}

fn millis<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

fn from_millis<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    u64::deserialize(from).map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;
    use crate::types::header::Header;

    const HOUR: Duration = Duration::from_secs(3600);

    fn record() -> Record {
        Record {
            process: Process {
                host: "web-1".to_owned(),
                program: "make".to_owned(),
                pid: 7,
                since: UNIX_EPOCH + 10 * HOUR,
            },
            every_secs: 3600,
            cron: None,
            period: 1,
            term: 2,
            alive: 3,
            ticks: None,
            result: None,
            backlog: None,
        }
    }

    #[test]
    fn a_record_is_stored_as_json_and_other_values_are_none() {
        let mut record = record();
        assert_eq!(Record::read(&record.value()), Some(record.clone()));
        record.result = Some(JobResult::new(
            3,
            Duration::from_micros(1_500_700),
            b"a\xffb",
        ));
        let stored = r#"{"host":"web-1","program":"make","pid":7,"since":36000,"every_secs":3600,"period":1,"term":2,"alive":3,"result":{"exit_code":3,"took_ms":1500,"output":"a�b"}}"#;
        assert_eq!(record.value(), stored);
        assert_eq!(Record::read(stored.as_bytes()), Some(record));
        assert_eq!(Record::read(b"{}"), None);
    }

    #[test]
    fn the_schedule_and_the_backlog_are_further_fields_that_older_clients_ignore() {
        let stored = r#"{"host":"web-1","program":"make","pid":7,"since":36000,"every_secs":3600,"cron":"0 * * * * (UTC)","period":1,"term":2,"alive":3,"ticks":{"last":36000},"backlog":{"waiting":[{"tick":39600,"alive":4}],"skipped":[32400]}}"#;
        let mut record = Record::read(stored.as_bytes()).expect("it is a record");
        assert_eq!(record.value(), stored);
        // An empty backlog still shows that callers may change the record.
        record.backlog = Some(Backlog::default());
        assert_eq!(Record::read(&record.value()), Some(record));
    }

    #[test]
    fn the_end_of_a_long_output_is_kept_from_a_whole_character_on() {
        let output = format!("{}é{}", "a".repeat(100), "b".repeat(OUTPUT_BYTES - 1));
        let result = JobResult::new(0, Duration::ZERO, output.as_bytes());
        assert_eq!(result.output, "b".repeat(OUTPUT_BYTES - 1));
        let binary = JobResult::new(0, Duration::ZERO, &[0x80; OUTPUT_BYTES + 1]);
        assert!(!binary.output.is_empty());
    }

    /// The minutes that are left of a period of an hour.
    fn minutes_left(left_of_lease: Option<u32>, term: u64, clock: i64) -> u64 {
        let lease = TimeToLive {
            header: Header {
                raft_term: term,
                ..Header::default()
            },
            remaining: left_of_lease.map(|minutes| minutes * HOUR / 60),
            granted: HOUR,
            ..TimeToLive::default()
        };
        let now = UNIX_EPOCH + Duration::from_secs((600 + clock).unsigned_abs() * 60);
        record().remaining(HOUR, &lease, now).as_secs() / 60
    }

    #[test]
    fn the_lease_measures_the_period_whatever_the_clocks_say() {
        for clock in [-300, 0, 30, 59, 300] {
            assert_eq!(minutes_left(Some(20), 2, clock), 20);
            assert_eq!(minutes_left(None, 2, clock), 0);
        }
    }

    #[test]
    fn a_period_ends_although_a_new_leader_has_started_its_lease_again() {
        assert_eq!(minutes_left(Some(55), 3, 45), 15);
        assert_eq!(minutes_left(Some(55), 3, 60), 0);
        // A clock that is behind changes nothing.
        assert_eq!(minutes_left(Some(55), 3, -10), 55);
    }

    #[test]
    fn a_shorter_period_applies_at_once() {
        let lease = TimeToLive {
            header: Header {
                raft_term: 2,
                ..Header::default()
            },
            remaining: Some(HOUR / 2),
            granted: HOUR,
            ..TimeToLive::default()
        };
        let left = record().remaining(HOUR / 3, &lease, UNIX_EPOCH);
        assert_eq!(left, Duration::ZERO);
    }
}
