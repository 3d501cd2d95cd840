//! The results about locks, jobs and queues, which etcdctl does not have: rows for lines and
//! tables, and JSON with texts instead of base64.

use std::io::{self, Write};
use std::time::Duration;

use keystead_client::{
    JobState, JobStatus, LockClient, LockQueue, Process, QueueStatus, TickResult,
};
use serde_json::{Value, json};

use super::Printer;
use super::member_tables::Table;
use crate::go_format::{hex, quote};
use crate::timestamp;

/// What is printed for holders that do not say who they are, such as users of Go's packages.
const UNKNOWN: &str = "unknown";

/// A row for each key that blocks a lock, for each holder, and for each waiter. A candidate's
/// value, which is usually its address, takes the place of the host.
pub(super) fn lock_rows(locks: &[LockQueue], hex: bool) -> Table {
    let rows = locks.iter().flat_map(|lock| {
        let holders = lock
            .holders
            .iter()
            .map(|client| match client.is_being_taken_away() {
                true => ("releasing", client),
                false => ("held", client),
            });
        let waiters = lock.waiters.iter().map(|client| ("waiting", client));
        let blockers = lock.blockers.iter().map(move |key| {
            let row = [
                &text(&lock.name, hex),
                "blocked by",
                &text(key, hex),
                "",
                "",
                "",
            ];
            row.map(str::to_owned).to_vec()
        });
        blockers.chain(holders.chain(waiters).map(move |(state, client)| {
            let name = text(&lock.name, hex);
            let mut row = vec![name, state.to_owned()];
            row.extend(match &client.process {
                Some(process) => process_cells(process),
                None if client.value.is_empty() => [UNKNOWN, "", "", ""].map(str::to_owned),
                None => [&text(&client.value, hex), "candidate", "", ""].map(str::to_owned),
            });
            row
        }))
    });
    Table {
        columns: &["lock", "state", "host", "program", "process", "since"],
        rows: rows.collect(),
    }
}

pub(super) fn job_rows(jobs: &[JobStatus], hex: bool) -> Table {
    let rows = jobs.iter().map(|job| {
        let (state, took) = state(job);
        let mut row = vec![text(&job.name, hex), with_schedule(job, state), took];
        row.extend(process_cells(&job.process));
        row.push(job.cron.as_ref().map_or_else(
            || keystead_duration::format(job.every),
            |cron| text(cron.as_bytes(), false),
        ));
        row.push(job.skipped.len().to_string());
        row
    });
    Table {
        columns: &[
            "job", "state", "took", "host", "program", "process", "started", "every", "skipped",
        ],
        rows: rows.collect(),
    }
}

/// The host, the program, the process id and the time.
fn process_cells(process: &Process) -> [String; 4] {
    [
        text(process.host.as_bytes(), false),
        text(process.program.as_bytes(), false),
        process.pid.to_string(),
        timestamp::format(process.since),
    ]
}

/// Prints a line for each job, and below it the skipped times and the end of its output.
pub(super) fn jobs(out: &mut impl Write, printer: &Printer, jobs: &[JobStatus]) -> io::Result<()> {
    for job in jobs {
        writeln!(out, "{}", job_line(job, printer.hex))?;
        if !job.skipped.is_empty() {
            writeln!(out, "  skipped: {}", skipped(job).join(" "))?;
        }
        if let JobState::Finished(result) = &job.state {
            for line in result.output.lines() {
                writeln!(out, "    {}", text(line.as_bytes(), false))?;
            }
        }
    }
    Ok(())
}

/// Describes a job and its last run in one line.
pub fn job_line(job: &JobStatus, hex: bool) -> String {
    let [host, program, pid, since] = process_cells(&job.process);
    let (state, took) = state(job);
    let state = with_schedule(job, state);
    let took = match took.is_empty() {
        true => took,
        false => format!(" after {took}"),
    };
    let name = text(&job.name, hex);
    let schedule = match &job.cron {
        Some(cron) => format!("cron {}", text(cron.as_bytes(), false)),
        None => format!("every {}", keystead_duration::format(job.every)),
    };
    format!("{name}: {state}{took}; {program} ({pid}) on {host}, started {since}, {schedule}")
}

fn skipped(job: &JobStatus) -> Vec<String> {
    job.skipped.iter().copied().map(timestamp::format).collect()
}

/// Puts before the `state` of the last run what that state would hide.
fn with_schedule(job: &JobStatus, state: String) -> String {
    let mut facts = Vec::new();
    if job.is_overdue {
        facts.push(format!("overdue since {}", timestamp::format(job.due)));
    }
    if let Some(TickResult { tick, has_failed }) = job.newest_tick {
        let result = if has_failed { "failed" } else { "succeeded" };
        facts.push(format!("{result} for {}", timestamp::format(tick)));
    }
    if facts.is_empty() {
        return state;
    }
    let tick = job.tick.map(timestamp::format);
    let tick = tick.map(|it| format!(" for {it}")).unwrap_or_default();
    format!("{}; last run{tick}: {state}", facts.join("; "))
}

/// One word for alerts. It is `succeeded` only if the newest tick that is due has succeeded.
fn verdict(job: &JobStatus) -> &'static str {
    let has_failed = match (job.newest_tick, &job.state) {
        (Some(newest), _) => Some(newest.has_failed),
        (None, JobState::Finished(result)) => Some(result.exit_code != 0),
        (None, JobState::Died) => Some(true),
        (None, JobState::Running) => None,
    };
    match has_failed {
        Some(true) => "failed",
        _ if job.is_overdue => "overdue",
        Some(false) => "succeeded",
        None => "running",
    }
}

/// The state of the last run, and how long it took.
fn state(job: &JobStatus) -> (String, String) {
    match &job.state {
        JobState::Running => ("running".to_owned(), String::new()),
        JobState::Died => ("died".to_owned(), String::new()),
        JobState::Finished(result) => {
            let state = match result.exit_code {
                0 => "succeeded".to_owned(),
                code => format!("failed with {code}"),
            };
            (state, keystead_duration::format(result.took))
        }
    }
}

pub(super) fn locks_json(locks: &[LockQueue], hex: bool) -> String {
    let clients = |clients: &[LockClient]| {
        let clients = clients.iter().map(|client| {
            let process = client.process.as_ref();
            json!({
                "host": process.map(|process| &process.host),
                "program": process.map(|process| &process.program),
                "pid": process.map(|process| process.pid),
                "since": process.map(|process| timestamp::format(process.since)),
                "key": json_text(&client.key, hex),
                "value": json_text(&client.value, hex),
                "lease": client.lease,
                "fencing_token": client.fencing_token,
            })
        });
        clients.collect::<Value>()
    };
    let locks = locks.iter().map(|lock| {
        json!({
            "name": json_text(&lock.name, hex),
            "holders": clients(&lock.holders),
            "waiters": clients(&lock.waiters),
            "blockers": lock.blockers.iter().map(|key| json_text(key, hex)).collect::<Value>(),
        })
    });
    locks.collect::<Value>().to_string()
}

pub(super) fn jobs_json(jobs: &[JobStatus], hex: bool) -> String {
    let jobs = jobs.iter().map(|job| {
        let (state, result) = match &job.state {
            JobState::Running => ("running", None),
            JobState::Died => ("died", None),
            JobState::Finished(result) => ("finished", Some(result)),
        };
        json!({
            "name": json_text(&job.name, hex),
            "verdict": verdict(job),
            "state": state,
            "exit_code": result.map(|result| result.exit_code),
            "seconds": result.map(|result| result.took.as_secs_f64()),
            "output": result.map(|result| &result.output),
            "host": job.process.host,
            "program": job.process.program,
            "pid": job.process.pid,
            "started": timestamp::format(job.process.since),
            "every_seconds": job.every.as_secs(),
            "cron": job.cron,
            "skipped": skipped(job),
            "tick": job.tick.map(timestamp::format),
            "newest_tick": job.newest_tick.map(|it| it.tick).or(job.tick).map(timestamp::format),
            "due": timestamp::format(job.due),
        })
    });
    jobs.collect::<Value>().to_string()
}

/// A line with the counts, and one for each claim.
pub fn queue_text(status: &QueueStatus) -> String {
    let QueueStatus {
        ready,
        claims,
        delayed,
        dead,
        ..
    } = status;
    let mut lines = format!(
        "{ready} ready, {} claimed, {} delayed, {dead} dead",
        claims.len(),
        delayed.len()
    );
    if let Some(secs) = oldest_age_secs(status) {
        let age = keystead_duration::format(Duration::from_secs(secs));
        lines += &format!("; the oldest item is {age} old");
    }
    for claim in claims {
        let [host, program, pid, since] = process_cells(&claim.process);
        lines += &format!(
            "\n{}: claimed by {program} ({pid}) on {host} since {since}",
            claim.id
        );
    }
    lines
}

pub fn queue_json(status: &QueueStatus) -> Value {
    let claims = status.claims.iter().map(|claim| {
        json!({
            "id": claim.id,
            "host": claim.process.host,
            "program": claim.process.program,
            "pid": claim.process.pid,
            "since": timestamp::format(claim.process.since),
        })
    });
    json!({
        "ready": status.ready,
        "claimed": status.claims.len(),
        "delayed": status.delayed.len(),
        "dead": status.dead,
        "oldest_age_seconds": oldest_age_secs(status),
        "claims": claims.collect::<Value>(),
        "delayed_ids": status.delayed,
    })
}

fn oldest_age_secs(status: &QueueStatus) -> Option<u64> {
    Some(status.oldest?.elapsed().unwrap_or_default().as_secs())
}

/// A name on one line: unprintable characters and invalid UTF-8 are escaped.
pub fn text(bytes: &[u8], in_hex: bool) -> String {
    if in_hex {
        return hex(bytes);
    }
    let quoted = quote(bytes);
    quoted[1..quoted.len() - 1].replace("\\\"", "\"")
}

/// A name in JSON, which cannot hold invalid UTF-8.
pub(super) fn json_text(bytes: &[u8], in_hex: bool) -> String {
    match in_hex {
        true => hex(bytes),
        false => String::from_utf8_lossy(bytes).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use keystead_client::JobResult;

    use super::*;

    fn process() -> Process {
        Process {
            host: "web-1".to_owned(),
            program: "make".to_owned(),
            pid: 7,
            since: UNIX_EPOCH + Duration::from_secs(1_766_605_233),
        }
    }

    #[test]
    fn each_client_of_a_lock_has_a_row() {
        let client = |process, value: &'static str| LockClient {
            process,
            value: value.into(),
            key: "x/2a".into(),
            lease: 42,
            fencing_token: 3,
        };
        let locks = [LockQueue {
            name: b"a \"b\"\n\xff"[..].into(),
            holders: vec![client(Some(process()), "")],
            waiters: vec![client(None, ""), client(None, "10.0.0.1:80")],
            blockers: vec!["x/data".into()],
        }];
        let rows = lock_rows(&locks, false).rows.into_iter();
        let rows: Vec<String> = rows.map(|row| row.join(",")).collect();
        let name = r#"a "b"\n\xff"#;
        assert_eq!(
            rows,
            [
                format!("{name},blocked by,x/data,,,"),
                format!("{name},held,web-1,make,7,2025-12-24T19:40:33Z"),
                format!("{name},waiting,unknown,,,"),
                format!("{name},waiting,10.0.0.1:80,candidate,,"),
            ]
        );
        let json: Value = serde_json::from_str(&locks_json(&locks, false)).expect("it is JSON");
        assert_eq!(json[0]["name"], "a \"b\"\n\u{fffd}");
        assert_eq!(json[0]["holders"][0]["host"], "web-1");
        assert_eq!(json[0]["waiters"][0]["host"], Value::Null);
    }

    #[test]
    fn a_job_is_described_in_one_line() {
        let mut job = JobStatus {
            name: "report".into(),
            process: process(),
            every: Duration::from_secs(3600),
            state: JobState::Died,
            cron: None,
            skipped: Vec::new(),
            tick: Some(UNIX_EPOCH),
            newest_tick: None,
            due: UNIX_EPOCH + Duration::from_secs(7200),
            is_overdue: false,
        };
        let run = "make (7) on web-1, started 2025-12-24T19:40:33Z, every 1h0m0s";
        assert_eq!(job_line(&job, false), format!("report: died; {run}"));
        job.state = JobState::Finished(JobResult {
            exit_code: 3,
            took: Duration::from_millis(1500),
            output: "no rows\n".to_owned(),
        });
        let line = format!("report: failed with 3 after 1.5s; {run}");
        assert_eq!(job_line(&job, false), line);

        let (tick, has_failed) = (UNIX_EPOCH + Duration::from_secs(3600), false);
        job.newest_tick = Some(TickResult { tick, has_failed });
        assert_eq!(verdict(&job), "succeeded");
        job.is_overdue = true;
        assert_eq!(verdict(&job), "overdue");
        let line = format!(
            "report: overdue since 1970-01-01T02:00:00Z; succeeded for 1970-01-01T01:00:00Z; \
             last run for 1970-01-01T00:00:00Z: failed with 3 after 1.5s; {run}"
        );
        assert_eq!(job_line(&job, false), line);
    }
}
