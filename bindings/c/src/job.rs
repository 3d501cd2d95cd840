//! Scheduled jobs.

use std::ffi::c_char;

use keystead_facade as facade;
use keystead_facade::{JobState, Result, StartJob, Tick, arguments};

use crate::arguments::{Options, duration, flag, ks_bytes, ms, optional_text, options, time};
use crate::call::{ks_call, prepare, prepare_loss, prepare_read};
use crate::client::ks_client;
use crate::handles::{self, handle};
use crate::memory::Arena;
use crate::records::{Record, ks_process, records, responses, returns_handle, unix_time};
use crate::session::{ks_state, state_of};

/// A run of a job, which this process has to itself. If it is freed before `ks_job_finish`, or the process exits, the job counts as died.
pub struct ks_job_run(());
handle!(ks_job_run => facade::JobRun, "run of a job", facade::JobRun::close);
returns_handle!(facade::JobRun => ks_job_run);

/// The state of a run.
#[repr(C)]
pub enum ks_job_state {
    /// The process runs.
    Running = 0,
    /// The process recorded its result.
    Finished = 1,
    /// The process ended without a result, or has been cut off from the servers for the TTL.
    Died = 2,
}

/// A job and its last run.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_job_status {
    /// The name of the job.
    pub name: ks_bytes,
    /// A `ks_job_state`.
    pub state: i32,
    /// 0 for success; -1 unless the run has finished.
    pub exit_code: i32,
    /// How long the run took; -1 unless it has finished.
    pub took_ms: i64,
    /// The last 4 KiB of its output. Empty unless the run has finished.
    pub output: ks_bytes,
    /// The process that ran it, and when it started.
    pub process: ks_process,
    /// The length of the period that began with this run. For a cron job, the time from its tick to the next.
    pub every_ms: i64,
}

impl Record for facade::JobStatus {
    type C = ks_job_status;

    fn record(&self, arena: &Arena) -> ks_job_status {
        let (state, result) = match &self.state {
            JobState::Running => (ks_job_state::Running, None),
            JobState::Finished(result) => (ks_job_state::Finished, Some(result)),
            JobState::Died => (ks_job_state::Died, None),
        };
        let output = result.map_or("", |result| result.output.as_str());
        ks_job_status {
            name: arena.bytes(&self.name),
            state: state as i32,
            exit_code: result.map_or(-1, |result| result.exit_code),
            took_ms: result.map_or(-1, |result| ms(result.took)),
            output: arena.bytes(output.as_bytes()),
            process: self.process.record(arena),
            every_ms: ms(self.every),
        }
    }
}

/// Several jobs.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_jobs {
    /// The jobs, in the order of their names.
    pub jobs: *const ks_job_status,
    /// The number of elements in `jobs`.
    pub len: usize,
}

impl Record for Vec<facade::JobStatus> {
    type C = ks_jobs;

    fn record(&self, arena: &Arena) -> ks_jobs {
        ks_jobs {
            jobs: records(arena, self),
            len: self.len(),
        }
    }
}

responses!(Vec<facade::JobStatus>);

/// A job with its schedule and its skipped times.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_job_detail {
    /// The job and its last run.
    pub status: ks_job_status,
    /// The cron expression and its time zone, such as `0 3 * * * (Europe/Berlin)`. Empty for a job with a period.
    pub cron: ks_bytes,
    /// The latest 64 scheduled times that did not run, in seconds since 1970, the oldest first.
    pub skipped: *const i64,
    /// The number of elements in `skipped`.
    pub skipped_len: usize,
}

/// Several jobs with their details.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_job_details {
    /// The jobs, in the order of their names.
    pub jobs: *const ks_job_detail,
    /// The number of elements in `jobs`.
    pub len: usize,
}

/// `ks_job_status` is the element of an array, so it cannot get further fields.
struct Detailed(Vec<facade::JobStatus>);

impl Record for Detailed {
    type C = ks_job_details;

    fn record(&self, arena: &Arena) -> ks_job_details {
        let jobs = self.0.iter().map(|job| ks_job_detail {
            status: job.record(arena),
            cron: arena.bytes(job.cron.as_deref().unwrap_or_default().as_bytes()),
            skipped: arena.array(job.skipped.iter().copied().map(unix_time)),
            skipped_len: job.skipped.len(),
        });
        ks_job_details {
            jobs: arena.array(jobs),
            len: self.0.len(),
        }
    }
}

responses!(Detailed);

/// Like `ks_job_list`, with the schedules and the skipped times. Result: a `ks_job_details`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_job_list_details(
    client: *mut ks_client,
    prefix: ks_bytes,
) -> *mut ks_call {
    // SAFETY: the program passes valid bytes, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.jobs(prefix.read()?).map(Detailed)) })
}

/// How to start a job. It needs either `cron` or `every_ms`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_job_options {
    /// `sizeof(ks_job_options)`.
    pub size: usize,
    /// The schedule as a cron expression, such as `0 3 * * *`.
    pub cron: *const c_char,
    /// The time zone of `cron`, such as `Europe/Berlin`. By default this host's.
    pub zone: *const c_char,
    /// The length of a period, at least a second.
    pub every_ms: i64,
    /// The tick to run. By default the latest scheduled time of `cron`, and no tick for `every_ms`.
    pub tick: *const ks_tick,
    /// How long the run outlives a process that was killed or cut off, at least a second. By default ten seconds.
    pub ttl_ms: i64,
    /// A run that failed or died does not count.
    pub retry: flag,
}

// SAFETY: it begins with its size, and has only numbers and pointers.
unsafe impl Options for ks_job_options {
    const NAME: &'static str = "ks_job_options";
}

/// Starts the run that is due, unless it has run or is running. Result: a `ks_job_run`, or NULL without an error.
///
/// The call waits for the runs of earlier ticks and through an outage: for the time between this tick and the next, plus 70 s. Then it fails,
/// and the tick is skipped. With `retry` it also waits for a run of the same tick, and takes over if that fails or dies.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_job_start_with(
    client: *mut ks_client,
    name: ks_bytes,
    options: *const ks_job_options,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        let (name, given) = (name.name()?, self::options(options)?);
        let (cron, zone) = (optional_text(given.cron)?, optional_text(given.zone)?);
        let start = StartJob {
            schedule: arguments::schedule(time(given.every_ms)?, cron.as_deref(), zone.as_deref())?,
            tick: (!given.tick.is_null())
                .then(|| read_tick(given.tick))
                .transpose()?,
            earlier_ticks: Vec::new(),
            retry: given.retry.is_set(),
            ttl: time(given.ttl_ms)?.map(arguments::ttl).transpose()?,
        };
        Ok(handles::get(client)?.start_job(name, start))
    })
}

fn with_period(every_ms: i64, retry: flag, tick: Option<Tick>) -> Result<StartJob> {
    Ok(StartJob {
        schedule: arguments::schedule(Some(duration(every_ms)?), None, None)?,
        tick,
        earlier_ticks: Vec::new(),
        retry: retry.is_set(),
        ttl: None,
    })
}

/// Starts a job, unless it runs already or has run in this period. Result: a `ks_job_run`, or NULL without an error.
///
/// A period begins with a run and lasts for `every_ms`, at least a second. If it ends soon, the call waits for that, for five minutes at most.
/// With `retry`, a run that failed or died does not count.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_job_start(
    client: *mut ks_client,
    name: ks_bytes,
    every_ms: i64,
    retry: flag,
) -> *mut ks_call {
    // SAFETY: the program passes valid bytes, as the header says.
    prepare(|| unsafe {
        let (name, start) = (name.name()?, with_period(every_ms, retry, None)?);
        Ok(handles::get(client)?.start_job(name, start))
    })
}

/// The tick of a scheduler that a run belongs to. With all fields 0, it is the tick that is due by this host's clock.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_tick {
    /// `sizeof(ks_tick)`.
    pub size: usize,
    /// Ticks are the multiples of the job's period since 1970 in UTC, plus this. A host that is early by a tenth of the period, and five
    /// minutes at most, gets the coming tick. It must be 0 for a cron job.
    pub offset_ms: i64,
    /// When the scheduler fired, in milliseconds since 1970, for work that has waited in a queue since then. By default now.
    pub fired_ms: i64,
    /// The tick itself, in milliseconds since 1970, for a scheduler that reports when a run was due. It is cut to whole seconds. Not together
    /// with the other fields.
    pub scheduled_ms: i64,
}

// SAFETY: it begins with its size, and has only numbers.
unsafe impl Options for ks_tick {
    const NAME: &'static str = "ks_tick";
}

/// # Safety
/// The pointer is valid or NULL.
unsafe fn read_tick(tick: *const ks_tick) -> Result<Tick> {
    // SAFETY: the caller promises it.
    let tick = unsafe { options(tick) }?;
    let (given, offset) = (|ms: i64| (ms != 0).then_some(ms), duration(tick.offset_ms)?);
    Ok(arguments::tick(
        given(tick.scheduled_ms),
        given(tick.fired_ms),
        offset,
    )?)
}

/// Starts the run of a tick of a job with a period, as `ks_job_start_with` does. Result: a `ks_job_run`, or NULL without an error.
///
/// `tick` may be NULL, for the tick that is due by this host's clock.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_job_start_tick(
    client: *mut ks_client,
    name: ks_bytes,
    every_ms: i64,
    retry: flag,
    tick: *const ks_tick,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        let name = name.name()?;
        let start = with_period(every_ms, retry, Some(read_tick(tick)?))?;
        Ok(handles::get(client)?.start_job(name, start))
    })
}

/// Whether this process still has the run to itself, according to the local clock. Sends no request.
#[unsafe(no_mangle)]
pub extern "C" fn ks_job_run_state(run: *mut ks_job_run) -> ks_state {
    state_of(handles::with(run, |run| run.state())).into()
}

/// The scheduled time that the run is for, in seconds since 1970. -1 if it has no tick, or if there is no such run.
#[unsafe(no_mangle)]
pub extern "C" fn ks_job_run_tick(run: *mut ks_job_run) -> i64 {
    let tick = handles::with(run, |run| run.tick());
    tick.ok().flatten().map_or(-1, unix_time)
}

// From here on, bindings/generate writes the code.

/// Records the result of a run: the exit code, 0 for success, and the last 4 KiB of `output`. The handle must still be freed. No result.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_job_finish(
    run: *mut ks_job_run,
    exit_code: i32,
    output: ks_bytes,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(run)?.finish(exit_code, output.read()?)) })
}

/// Waits until the run is lost or finished. After a loss another process may start the job, so stop its work. Result: an `int64_t` with a
/// `ks_loss`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_job_run_lost(run: *mut ks_job_run) -> *mut ks_call {
    prepare_loss(|| {
        let held = handles::get(run)?;
        Ok((held.lost(None), move || held.state()))
    })
}

/// Lists the jobs whose names begin with `prefix`, with their last runs. Result: a `ks_jobs`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_job_list(client: *mut ks_client, prefix: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.jobs(prefix.read()?)) })
}
