//! The temporary directory of a command that handles a copy of the data, and its removal after a
//! signal.

use std::path::Path;

use keystead_backup::Scratch;
use keystead_supervisor::StopSignals;

use crate::command_error::{Exit, Result};

/// Runs `work` with a private temporary directory, which is also removed after a signal.
pub async fn with_scratch(work: impl AsyncFnOnce(&Path) -> Result<()>) -> Result<()> {
    interruptible(async {
        let scratch = Scratch::new()?;
        work(scratch.path()).await
    })
    .await
}

/// Runs `work`. A signal drops it and ends the process.
pub async fn interruptible(work: impl Future<Output = Result<()>>) -> Result<()> {
    let mut signals = StopSignals::listen()?;
    tokio::select! {
        done = work => return done,
        () = signals.next() => {}
    }
    // The runtime would wait for the threads of the work.
    keystead_platform::exit_immediately(Exit::Interrupted.code())
}
