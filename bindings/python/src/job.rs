//! Scheduled jobs, and the lists of jobs and locks.

use keystead_facade as facade;
use keystead_facade::{
    JobSchedule, JobState, JobStatus, LockClient, LockQueue, Process, StartJob, arguments,
};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::args::{Data, DurationArg, name, refused};
use crate::call::Call;
use crate::objects::{Client, JobRun};
use crate::output::{list, responses, timestamp};
use crate::session::state;

/// The period, the cron expression and the time zone.
type Schedule = (Option<DurationArg>, Option<String>, Option<String>);

fn schedule((every, cron, zone): Schedule) -> PyResult<JobSchedule> {
    let every = every.map(|every| every.0);
    arguments::schedule(every, cron.as_deref(), zone.as_deref()).map_err(refused)
}

#[pymethods]
impl Client {
    #[staticmethod]
    fn check_schedule(schedule: Schedule) -> PyResult<()> {
        self::schedule(schedule).map(drop)
    }

    /// The first scheduled time after `after_ms`, in seconds since 1970. A period has none.
    #[staticmethod]
    fn next_tick(schedule: Schedule, after_ms: i64) -> PyResult<Option<f64>> {
        let after = arguments::tick_time(after_ms).map_err(refused)?;
        Ok(match self::schedule(schedule)? {
            JobSchedule::Cron(cron) => cron.next_after(after).map(timestamp),
            JobSchedule::Every(_) => None,
        })
    }

    fn start_job(
        &self,
        name: Data,
        schedule: Schedule,
        ttl: Option<DurationArg>,
        retry: bool,
        tick: Option<(Option<i64>, Option<i64>, DurationArg)>,
    ) -> PyResult<Call> {
        let tick = tick.map(|(scheduled_ms, fired_ms, offset)| {
            arguments::tick(scheduled_ms, fired_ms, offset.0)
        });
        let ttl = ttl.map(|ttl| arguments::ttl(ttl.0));
        let start = StartJob {
            schedule: self::schedule(schedule)?,
            tick: tick.transpose().map_err(refused)?,
            earlier_ticks: Vec::new(),
            retry,
            ttl: ttl.transpose().map_err(refused)?,
        };
        Ok(self.0.start_job(self::name(name)?, start).into())
    }
}

#[pymethods]
impl JobRun {
    #[getter]
    fn tick(&self) -> Option<f64> {
        self.0.tick().map(timestamp)
    }

    #[getter]
    fn state(&self) -> (&'static str, Option<&'static str>) {
        state(self.0.state())
    }
}

/// The fields of `LockQueue`.
fn locks(py: Python<'_>, locks: &[LockQueue]) -> PyResult<Py<PyAny>> {
    let clients = |clients: &[LockClient]| {
        let each = clients.iter().map(|client| {
            let process = client.process.as_ref().map(process);
            let key = PyBytes::new(py, &client.key);
            (process, key, client.lease, client.fencing_token).into_py_any(py)
        });
        list(py, each.collect::<PyResult<_>>()?)
    };
    let each = locks.iter().map(|lock| {
        let name = PyBytes::new(py, &lock.name);
        (name, clients(&lock.holders)?, clients(&lock.waiters)?).into_py_any(py)
    });
    list(py, each.collect::<PyResult<_>>()?)
}

/// The fields of `JobStatus`.
fn jobs(py: Python<'_>, jobs: &[JobStatus]) -> PyResult<Py<PyAny>> {
    let each = jobs.iter().map(|job| {
        let (state, result) = match &job.state {
            JobState::Running => ("running", None),
            JobState::Died => ("died", None),
            JobState::Finished(result) => ("finished", Some(result)),
        };
        let result = result.map(|result| {
            let took = result.took.as_secs_f64();
            (result.exit_code, took, result.output.as_str())
        });
        let name = PyBytes::new(py, &job.name);
        let every = job.every.as_secs_f64();
        let skipped: Vec<f64> = job.skipped.iter().copied().map(timestamp).collect();
        let cron = job.cron.as_deref();
        (
            name,
            state,
            result,
            process(&job.process),
            every,
            cron,
            skipped,
        )
            .into_py_any(py)
    });
    list(py, each.collect::<PyResult<_>>()?)
}

/// The host, the application, the process id, and the time in seconds since 1970.
pub(crate) fn process(process: &Process) -> (&str, &str, u32, f64) {
    (
        &process.host,
        &process.program,
        process.pid,
        timestamp(process.since),
    )
}

responses! {
    Vec<facade::LockQueue> => |py, it| locks(py, &it)?;
    Vec<facade::JobStatus> => |py, it| jobs(py, &it)?;
}
