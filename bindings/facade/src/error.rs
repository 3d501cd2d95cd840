//! The error type of every call. Its numbers are part of the C interface and never change.

use std::fmt;
use std::time::Duration;

use keystead_client as client;
use keystead_client::{KeyValue, Kind as ErrorKind, Outcome};

/// The result of every call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed.
#[derive(Clone, Debug, PartialEq)]
pub struct Error {
    /// Tells the caller what to do next.
    pub kind: ErrorKind,
    /// The gRPC code: the server's, or the matching one if the failure happened in the client.
    pub code: i32,
    /// The server's message, or a description of the failure in the client.
    pub message: String,
    /// Whether the call may have changed data.
    pub outcome: Outcome,
    /// True if the same call may be sent again: it could succeed, and it cannot be applied twice.
    pub retryable: bool,
    /// The endpoint that the call was sent to. Empty if none was reached.
    pub endpoint: String,
    /// Only for `CompareFailed`: the key as it is now. `None` if it does not exist.
    pub current: Option<Box<KeyValue>>,
}

/// gRPC codes for failures that happen in the client.
const CANCELLED: i32 = 1;
const INVALID_ARGUMENT: i32 = 3;
const DEADLINE_EXCEEDED: i32 = 4;
const ABORTED: i32 = 10;
const FAILED_PRECONDITION: i32 = 9;
const INTERNAL: i32 = 13;
const UNAVAILABLE: i32 = 14;

impl Error {
    fn local(kind: ErrorKind, code: i32, message: impl Into<String>) -> Error {
        Error {
            kind,
            code,
            message: message.into(),
            outcome: Outcome::NotApplied,
            retryable: false,
            endpoint: String::new(),
            current: None,
        }
    }

    /// The client was closed.
    pub fn closed() -> Error {
        Error::local(ErrorKind::Closed, CANCELLED, "the client was closed")
    }

    pub(crate) fn no_runtime(error: &std::io::Error) -> Error {
        let text = format!("the I/O thread could not be started: {error}");
        Error::local(ErrorKind::Unavailable, UNAVAILABLE, text)
    }

    /// The object belongs to the parent process.
    pub fn forked() -> Error {
        let text = "this object belongs to the parent process; create a new one after the fork";
        Error::local(ErrorKind::Forked, FAILED_PRECONDITION, text)
    }

    /// The caller stopped waiting. A write may have been applied.
    pub fn interrupted() -> Error {
        Error {
            outcome: Outcome::Unknown,
            ..Error::local(ErrorKind::Interrupted, CANCELLED, "interrupted")
        }
    }

    /// An argument is wrong. Nothing was sent.
    pub fn invalid(message: impl Into<String>) -> Error {
        Error::local(ErrorKind::InvalidArgument, INVALID_ARGUMENT, message)
    }

    /// The call was given up, because it waited for its own caller.
    pub fn deadlock(message: impl Into<String>) -> Error {
        Error::local(ErrorKind::FailedPrecondition, FAILED_PRECONDITION, message)
    }

    /// Something on this machine is missing or failed.
    pub(crate) fn file(message: impl Into<String>) -> Error {
        Error::local(ErrorKind::File, FAILED_PRECONDITION, message)
    }

    /// The response does not match the request, so the outcome is unknown.
    pub(crate) fn mismatched_response() -> Error {
        Error {
            outcome: Outcome::Unknown,
            ..Error::local(
                ErrorKind::Internal,
                INTERNAL,
                "the server's response does not match the request",
            )
        }
    }

    /// The caller's time limit passed while it waited. A write may have been applied.
    pub fn not_awaited(limit: Duration) -> Error {
        let text = format!("no response within {limit:?}");
        Error {
            outcome: Outcome::Unknown,
            ..Error::deadline_exceeded(text)
        }
    }

    pub(crate) fn deadline_exceeded(message: impl Into<String>) -> Error {
        Error::local(ErrorKind::DeadlineExceeded, DEADLINE_EXCEEDED, message)
    }

    pub(crate) fn lock_timeout(message: impl Into<String>) -> Error {
        Error::local(ErrorKind::LockTimeout, DEADLINE_EXCEEDED, message)
    }

    pub(crate) fn lock_lost(message: impl Into<String>) -> Error {
        Error::local(ErrorKind::LockLost, FAILED_PRECONDITION, message)
    }

    pub(crate) fn compare_failed(current: Option<KeyValue>) -> Error {
        let text = match &current {
            None => "the key does not exist".to_owned(),
            Some(kv) => format!("the key was last written at revision {}", kv.mod_revision),
        };
        Error {
            current: current.map(Box::new),
            ..Error::local(ErrorKind::CompareFailed, ABORTED, text)
        }
    }

    /// A call panicked, which is a bug in the client.
    pub fn panicked() -> Error {
        Error {
            outcome: Outcome::Unknown,
            ..Error::local(
                ErrorKind::Internal,
                INTERNAL,
                "a bug in Keystead's client: a call panicked",
            )
        }
    }
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Error {
        Error {
            kind: error.kind,
            code: error.code as i32,
            message: error.message,
            outcome: error.outcome,
            retryable: error.retryable,
            endpoint: error.endpoint,
            current: None,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.outcome.tell(f, &self.message, &self.endpoint)
    }
}

impl std::error::Error for Error {}
