//! Finds a program, and reports its end, with the exit codes of a shell.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;

use rustix::fs::{Access, access};

use crate::error::Error;

/// The shell's exit code for a program that it cannot start.
pub const CANNOT_START: u8 = 126;

/// The shell's exit code for a program that it does not find.
pub const NOT_FOUND: u8 = 127;

/// Where the C library looks for a program if PATH is not set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// Checks that the program is an executable file.
///
/// # Errors
/// It is missing or not executable.
pub fn check_installed(program: &OsStr) -> Result<(), Error> {
    let path = std::env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
    let (mut files, missing) = if program.as_bytes().contains(&b'/') {
        (
            vec![PathBuf::from(program)],
            Error::NoSuchFile(program.into()),
        )
    } else {
        let files = std::env::split_paths(&path).map(|directory| directory.join(program));
        (
            files.collect(),
            Error::NotInPath(program.into(), path.display().to_string()),
        )
    };
    files.retain(|file| file.is_file());
    if files
        .iter()
        .any(|file| access(file, Access::EXEC_OK).is_ok())
    {
        return Ok(());
    }
    Err(files.first().cloned().map_or(missing, Error::NotExecutable))
}

/// The exit code as a shell reports it: 128 and the signal's number for a program that a signal
/// ended.
pub fn shell_code(status: ExitStatus) -> u8 {
    let code = status.code();
    let code = code.or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(255)
}
