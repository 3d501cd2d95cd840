//! The file `SCRUBBED`: when a scrub has last verified the whole store, in seconds since 1970.

use std::path::Path;
use std::{fs, io};

use super::error::DataDirError;
use super::files;
use super::names::{MEMBER, SCRUBBED, SCRUBBED_DRAFT};

/// The time of the last complete scrub. 0 if there was none, or if the file has no number.
///
/// # Errors
/// [`DataDirError::Io`].
pub fn read(data_dir: &Path) -> Result<u64, DataDirError> {
    match fs::read(data_dir.join(MEMBER).join(SCRUBBED)) {
        Ok(text) => Ok(String::from_utf8_lossy(&text)
            .trim_end()
            .parse()
            .unwrap_or(0)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(DataDirError::io(data_dir, "read SCRUBBED")(error)),
    }
}

/// Records a complete scrub durably.
///
/// # Errors
/// [`DataDirError::Io`].
pub fn write(data_dir: &Path, time_secs: u64) -> Result<(), DataDirError> {
    let text = format!("{time_secs}\n");
    files::replace(&data_dir.join(MEMBER), SCRUBBED_DRAFT, SCRUBBED, text)
        .map_err(DataDirError::io(data_dir, "write SCRUBBED"))
}
