//! Ties a registration to an application: the address is drained before the application stops, and
//! withdrawn when it exits. The application does not depend on the cluster: it starts and keeps
//! running while no member responds.

use std::future::pending;
use std::io;
use std::pin::pin;
use std::process::ExitStatus;
use std::time::Duration;

use keystead_supervisor::{StopSignals, Supervisor};
use rustix::process::Signal;

use crate::error::Error;
use crate::registrar::Registrar;

/// Runs until a signal arrives, the program ends or the cluster refuses the address. Then it ends
/// the other two. Returns the program's status, or success if there is no program.
///
/// # Errors
/// The cluster has rejected the address, or the system cannot report how the program exited.
pub async fn supervise(
    mut registrar: Registrar,
    mut program: Option<Supervisor>,
    mut signals: StopSignals,
    drain: Duration,
) -> Result<ExitStatus, Error> {
    let stop = tokio::select! {
        signal = signals.next_signal() => Ok(Some(signal)),
        ended = ended(&mut program) => ended.map(|_| None).map_err(Error::Io),
        rejection = registrar.keep_registered() => Err(Error::Cluster(rejection)),
    };
    if let Ok(Some(_)) = stop {
        // Only a second Ctrl-C shortens the wait, because `timeout` and others send SIGTERM twice.
        tokio::select! {
            () = registrar.drain(drain) => {}
            () = signals.interrupted() => {}
            _ = ended(&mut program) => {}
        }
    }
    let signal = stop.as_ref().ok().copied().flatten();
    let status = match &mut program {
        // The workers of a program that has crashed may take a while, and callers must not find
        // them meanwhile.
        Some(program) if matches!(stop, Ok(None)) => {
            let mut finished = pin!(program.finish(&mut signals));
            tokio::select! {
                status = &mut finished => status,
                () = registrar.drain(Duration::ZERO) => finished.await,
            }
        }
        Some(program) => {
            program.ask_to_stop(signal.unwrap_or(Signal::TERM));
            program.finish(&mut signals).await
        }
        None => Ok(ExitStatus::default()),
    };
    tokio::select! {
        () = registrar.shutdown() => {}
        () = signals.interrupted() => {}
    }
    stop?;
    Ok(status?)
}

/// Waits for the end of the program, and for ever if there is none.
async fn ended(program: &mut Option<Supervisor>) -> io::Result<ExitStatus> {
    match program {
        Some(program) => program.ended().await,
        None => pending().await,
    }
}
