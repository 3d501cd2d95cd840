//! Runs a program while a lock or a job is held, and ends it before the next holder may start.
//!
//! ```text
//!   last renewal                         SIGTERM       SIGKILL   the lease may end
//!    ├──────────────────────────────────────┼── grace ────┼─ margin ─┤
//! ```

use std::process::{Command, ExitStatus};
use std::time::Duration;

use keystead_client::{Guard, JobRun, Loss, SessionState};
use tokio::time::{sleep, timeout};

use super::error::Error;
use super::signals::StopSignals;
use super::supervisor::{Role, Supervisor};

/// The longest margin. It allows for clocks that run at different speeds, and for the time that
/// SIGKILL takes.
const MAX_MARGIN: Duration = Duration::from_millis(500);

/// How often to read the time left. It falls suddenly when the machine wakes, or the time of a
/// handover becomes known.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What a program needs in order to run: a lock, or the run of a job.
pub trait LeaseGuard {
    /// The state of its session.
    fn state(&self) -> SessionState;
    /// Waits until it is lost.
    fn lost(&self) -> impl Future<Output = Loss>;
    /// How long it certainly remains held.
    fn time_left(&self) -> Duration;
}

impl LeaseGuard for Guard {
    fn state(&self) -> SessionState {
        Guard::state(self)
    }

    async fn lost(&self) -> Loss {
        Guard::lost(self).await
    }

    fn time_left(&self) -> Duration {
        Guard::time_left(self)
    }
}

impl LeaseGuard for JobRun {
    fn state(&self) -> SessionState {
        JobRun::state(self)
    }

    async fn lost(&self) -> Loss {
        JobRun::lost(self).await
    }

    fn time_left(&self) -> Duration {
        JobRun::time_left(self)
    }
}

/// When a program is stopped, counted back from the end of its lease.
#[derive(Clone, Copy)]
pub struct StopTiming {
    grace: Duration,
    margin: Duration,
}

impl StopTiming {
    /// For a lease of `ttl`, with `grace` between SIGTERM and SIGKILL.
    pub fn new(ttl: Duration, grace: Duration) -> StopTiming {
        let margin = (ttl / 20).min(MAX_MARGIN);
        StopTiming { grace, margin }
    }
}

/// How a program has ended.
pub struct RunResult {
    /// The program's status, or the loss for which it was stopped.
    pub status: Result<ExitStatus, Loss>,
    /// A signal or a loss has asked it to stop.
    pub was_asked_to_stop: bool,
    /// It has died of a SIGINT that was also meant for this process, such as a Ctrl-C.
    pub was_interrupted: bool,
}

/// Runs a program until its whole process group has ended. `notify` is as in [`Supervisor::start`].
///
/// # Errors
/// It could not be started, or the system cannot tell how it ended.
pub async fn run_while_held(
    command: Command,
    guard: &impl LeaseGuard,
    StopTiming { grace, margin }: StopTiming,
    signals: &mut StopSignals,
    notify: fn(&str),
) -> Result<RunResult, Error> {
    let mut program = Supervisor::start(command, Role::Job { grace }, notify)?;
    let status = tokio::select! {
        biased;
        loss = guard.lost() => Err(loss),
        () = until_left(guard, grace + margin) => Err(guard.state().loss().unwrap_or(Loss::Expired)),
        status = program.finish(signals) => Ok(status?),
    };
    if status.is_err() {
        program.begin_grace();
        tokio::select! {
            status = program.finish(signals) => {
                status?;
            }
            () = time_is_up(guard, grace, margin) => program.kill().await,
        }
    }
    Ok(RunResult {
        status,
        was_asked_to_stop: program.was_asked_to_stop(),
        was_interrupted: program.was_interrupted(),
    })
}

/// Waits for the end of the time that a program has after SIGTERM.
async fn time_is_up(guard: &impl LeaseGuard, grace: Duration, margin: Duration) {
    if guard.time_left().is_zero() {
        // The next holder has not waited for this one, so an early SIGKILL would prevent nothing.
        sleep(grace).await;
    } else if guard.state().loss().is_some() {
        // An operator decides how much time there is.
        until_left(guard, margin).await;
    } else {
        // A late renewal may still succeed.
        let _ = timeout(grace, until_left(guard, margin)).await;
    }
}

/// Waits until no more than `reserve` is left.
async fn until_left(guard: &impl LeaseGuard, reserve: Duration) {
    loop {
        let spare = guard.time_left().saturating_sub(reserve);
        if spare.is_zero() {
            return;
        }
        sleep(spare.min(POLL_INTERVAL)).await;
    }
}
