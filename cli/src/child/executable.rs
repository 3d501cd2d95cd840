//! Finds a program, and reports its end, with the exit codes of a shell.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;

use rustix::fs::{Access, access};

use crate::command_error::{CommandError, Exit, Result};

/// The shell's exit code for a program that it cannot start.
pub const CANNOT_START: u8 = 126;

/// The shell's exit code for a program that it does not find.
const NOT_FOUND: u8 = 127;

/// Where the C library looks for a program if PATH is not set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// Checks that the program is an executable file.
///
/// # Errors
/// It is missing or not executable. The exit code is a shell's.
pub fn check_installed(program: &OsStr) -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
    let (mut files, missing) = if program.as_bytes().contains(&b'/') {
        (vec![PathBuf::from(program)], "no such file".to_owned())
    } else {
        let files = std::env::split_paths(&path).map(|directory| directory.join(program));
        (files.collect(), format!("not found in {}", path.display()))
    };
    files.retain(|file| file.is_file());
    if files
        .iter()
        .any(|file| access(file, Access::EXEC_OK).is_ok())
    {
        return Ok(());
    }
    let (code, message) = match files.first() {
        Some(file) => (CANNOT_START, format!("exec: {file:?}: not executable")),
        None => (NOT_FOUND, format!("exec: {program:?}: {missing}")),
    };
    Err(CommandError::new(Exit::Program(code), message))
}

/// The exit code as a shell reports it: 128 and the signal's number for a program that a signal ended.
pub fn shell_code(status: ExitStatus) -> u8 {
    let code = status.code();
    let code = code.or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(255)
}
