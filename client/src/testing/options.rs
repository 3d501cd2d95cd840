//! How to start a member, and why it may not start.

use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, io};

/// How to start a member.
#[derive(Clone)]
#[expect(clippy::exhaustive_structs)]
pub struct ServerOptions {
    /// The data directory, which is kept afterwards. By default a temporary one, which is deleted
    /// at the end.
    pub directory: Option<PathBuf>,
    /// The program to run. By default the first of: the environment variable `KEYSTEAD_BIN`,
    /// `keystead` on PATH. A program named `etcd` is started with etcd's flags; it keeps running if
    /// this process is killed.
    pub binary: Option<PathBuf>,
    /// A program that came with the language's package. It takes precedence over PATH.
    #[doc(hidden)]
    pub packaged: Option<PathBuf>,
    /// More arguments for `keystead serve`. They override those that the server passes itself.
    /// With `--listen-client-urls`, the first of those URLs is the server's endpoint.
    pub arguments: Vec<String>,
    /// More environment variables. The member does not inherit this process's `ETCD_*` variables,
    /// which would set its flags.
    pub environment: Vec<(String, String)>,
    /// How long the start may take.
    pub start_timeout: Duration,
}

// Arguments and the values of variables may be secrets.
debug_fields!(ServerOptions, |it|
    directory: it.directory,
    binary: it.binary,
    environment: it.environment.iter().map(|(name, _)| name).collect::<Vec<_>>(),
    start_timeout: it.start_timeout
);

impl Default for ServerOptions {
    fn default() -> ServerOptions {
        ServerOptions {
            directory: None,
            binary: None,
            packaged: None,
            arguments: Vec::new(),
            environment: Vec::new(),
            start_timeout: Duration::from_secs(60),
        }
    }
}

/// Why a member did not start. Its process has ended.
#[derive(Debug)]
pub enum StartError {
    /// There is no program to run.
    NoProgram(NoProgram),
    /// The member exited, or was not ready in time.
    Failed {
        /// What happened.
        reason: String,
        /// What the member logged.
        log: String,
    },
    /// The caller interrupted the start.
    Interrupted,
    /// This process is a fork of the one that created the server.
    Forked,
    /// A system call failed.
    Io(io::Error),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartError::NoProgram(missing) => missing.fmt(f),
            StartError::Failed { reason, log } => write!(f, "{reason}; its log:\n{log}"),
            StartError::Interrupted => f.write_str("the start was interrupted"),
            StartError::Forked => f.write_str("the server belongs to the parent process"),
            StartError::Io(error) => write!(f, "no member could be started: {error}"),
        }
    }
}

impl From<io::Error> for StartError {
    fn from(error: io::Error) -> StartError {
        StartError::Io(error)
    }
}

/// There is no program to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoProgram {
    /// `binary` or `KEYSTEAD_BIN` names none.
    Named {
        /// What named it.
        by: &'static str,
        /// The name.
        path: PathBuf,
    },
    /// Nothing names one, and there is none on PATH.
    Missing,
}

impl fmt::Display for NoProgram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NoProgram::Named { by, path } => {
                write!(
                    f,
                    "{by} names no program that can be run: {}",
                    path.display()
                )
            }
            NoProgram::Missing => f.write_str(
                "there is no keystead binary to start: set KEYSTEAD_BIN, or put keystead on PATH",
            ),
        }
    }
}
