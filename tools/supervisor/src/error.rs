//! Why a program could not be run.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

/// Why a program could not be run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The program was given as a path, and that is not a file.
    #[error("exec: {0:?}: no such file")]
    NoSuchFile(OsString),
    /// The program is in none of the directories of the second value, which is PATH.
    #[error("exec: {0:?}: not found in {1}")]
    NotInPath(OsString, String),
    /// The file exists, but this user may not execute it.
    #[error("exec: {0:?}: not executable")]
    NotExecutable(PathBuf),
    /// The system did not start the program.
    #[error("exec: {0:?}: {1}")]
    Spawn(OsString, io::Error),
    /// Without the watchdog, the program's children would survive a kill of the command.
    #[error(
        "cannot start the watchdog that stops the program if this command is killed: {0}; on Linux, it needs /proc"
    )]
    Watchdog(io::Error),
    /// A signal handler could not be installed, or the system cannot report how the program exited.
    #[error(transparent)]
    Io(#[from] io::Error),
}
