//! Jobs that run once in a period.

use keystead_facade as facade;
use keystead_facade::{JobState, arguments};

use crate::arguments::{Options, duration, flag, ks_bytes, ms, options};
use crate::call::{ks_call, prepare};
use crate::client::ks_client;
use crate::handles::{self, handle};
use crate::memory::Arena;
use crate::records::{Record, answers, answers_with_handle, ks_process, records};
use crate::session::{ks_state, state_of};

/// A run of a job, which this process has to itself. If it is freed before `ks_job_finish`, or the process ends, the job counts as died.
pub struct ks_job_run(());
handle!(ks_job_run => facade::JobRun, "run of a job", facade::JobRun::close);
answers_with_handle!(facade::JobRun => ks_job_run);

/// The state of a run.
#[repr(C)]
pub enum ks_job_state {
    /// The process runs.
    Running = 0,
    /// The process recorded its result.
    Finished = 1,
    /// The process ended without a result, or has been cut off from the servers for a minute.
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
    /// The length of the period that began with this run.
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
    /// Their number.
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

answers!(Vec<facade::JobStatus>);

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
        let name = name.name()?;
        let every = arguments::period(duration(every_ms)?)?;
        Ok(handles::get(client)?.start_job(name, every, retry.is_set(), None))
    })
}

/// The tick of a scheduler that a run belongs to. With all fields 0, it is the tick that is due by this host's clock.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_tick {
    /// `sizeof(ks_tick)`.
    pub size: usize,
    /// Ticks are the multiples of the job's period since 1970 in UTC, plus this. A host that is early by a tenth of the period, and five
    /// minutes at most, gets the coming tick.
    pub offset_ms: i64,
    /// When the scheduler fired, in milliseconds since 1970, for work that has waited in a queue since then. By default now.
    pub fired_ms: i64,
    /// The tick itself, in milliseconds since 1970, for a scheduler that tells when a run was due. It is cut to whole seconds. Not together
    /// with the other fields.
    pub scheduled_ms: i64,
}

// SAFETY: it begins with its size, and has only numbers.
unsafe impl Options for ks_tick {
    const NAME: &'static str = "ks_tick";
}

/// Starts the run of a tick, unless that tick has run or is running. Result: a `ks_job_run`, or NULL without an error.
///
/// Each tick runs once, however late the one before was. While the run of another tick goes on, the call waits for its end, and fails with
/// `KS_ERROR_KIND_DEADLINE_EXCEEDED` after `every_ms` and 70 s. With `retry` it also waits for a run of the same tick, and takes over if that
/// fails or dies. `tick` may be NULL.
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
        let every = arguments::period(duration(every_ms)?)?;
        let (tick, given) = (options(tick)?, |ms: i64| (ms != 0).then_some(ms));
        let offset = duration(tick.offset_ms)?;
        let tick = arguments::tick(given(tick.scheduled_ms), given(tick.fired_ms), offset)?;
        Ok(handles::get(client)?.start_job(name, every, retry.is_set(), Some(tick)))
    })
}

/// Whether this process still has the run to itself, judged by the local clock. Sends nothing.
#[unsafe(no_mangle)]
pub extern "C" fn ks_job_run_state(run: *mut ks_job_run) -> ks_state {
    state_of(handles::with(run, |run| run.state())).into()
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
    prepare(|| Ok(handles::get(run)?.lost(None)))
}

/// Lists the jobs whose names begin with `prefix`, with their last runs. Result: a `ks_jobs`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_job_list(client: *mut ks_client, prefix: ks_bytes) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.jobs(prefix.read()?)) })
}
