//! The temporary directory of a command that handles a copy of the data.

use std::path::Path;

use keystead_backup::Scratch;
use keystead_supervisor::StopSignals;

use crate::command_error::{Exit, Result};

/// Runs `work` with a private temporary directory, which is also removed after a signal.
pub async fn with_scratch(work: impl AsyncFnOnce(&Path) -> Result<()>) -> Result<()> {
    let mut signals = StopSignals::listen()?;
    let scratch = Scratch::new()?;
    tokio::select! {
        done = work(scratch.path()) => return done,
        () = signals.next() => {}
    }
    drop(scratch);
    // The runtime would wait for the threads of the work.
    std::process::exit(Exit::Interrupted.code().into())
}
