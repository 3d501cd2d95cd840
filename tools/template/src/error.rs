//! Why a file was not brought up to date.

use std::io;
use std::path::PathBuf;

use crate::hook::HookFailure;

/// Why a file was not brought up to date. It keeps its old content, unless the error is one of the
/// reload command.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The template has a mistake, or cannot handle a value.
    #[error("{place}: {reason}")]
    Template {
        /// The template's name and the line.
        place: String,
        /// What is wrong.
        reason: String,
    },
    /// The template needs a key that does not exist, or has called `fail`.
    #[error("{place}: {reason}")]
    NotReady {
        /// The template's name and the line.
        place: String,
        /// What is missing.
        reason: String,
    },
    /// The cluster did not respond to a read, or refused it.
    #[error("cannot read {keys}: {cause}")]
    Read {
        /// The key or the prefix.
        keys: String,
        /// The client's error.
        cause: keystead_client::Error,
    },
    /// The template reads more than one rendering may.
    #[error("the template reads more than {limit} {unit}")]
    TooMuch {
        /// The limit.
        limit: usize,
        /// What the limit counts.
        unit: &'static str,
    },
    /// The file could not be replaced.
    #[error("cannot write {path}: {cause}")]
    Write {
        /// The file.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
    /// The check command did not accept the new text.
    #[error("the check command {0}, so the file stays as it is")]
    Check(HookFailure),
    /// The file was replaced, but the reload command did not succeed.
    #[error("the reload command {0}")]
    Reload(HookFailure),
}
