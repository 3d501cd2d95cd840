//! The error type of all methods. The kind says what to do next, and the outcome says whether the
//! call was applied. Both come from the table in `engine/channel/grpc/classification.rs`; no
//! other code decides an outcome.

use std::fmt;

pub use tonic::Code;

/// The result of all methods.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed.
///
/// ```
/// # use keystead_client::{Error, Outcome};
/// fn next_step(error: &Error) -> &'static str {
///     match error.outcome {
///         Outcome::NotApplied if error.retryable => "repeat the call; it cannot be applied twice",
///         Outcome::NotApplied => "correct the request first",
///         Outcome::Unknown => "read the keys to find out whether it was applied",
///         Outcome::Applied => "it was applied; only the response was lost",
///     }
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Error {
    /// The kind of failure, which decides what to do next.
    pub kind: Kind,
    /// The gRPC status code from the server, or the corresponding code for a failure in the client
    /// or the network.
    pub code: Code,
    /// The server's error text, or a description of a failure in the client or the network. For
    /// `PermissionDenied`, the client appends the keys and the user: see [`Error::server_message`].
    pub message: String,
    /// Whether the call was applied. Reads are always `NotApplied`.
    pub outcome: Outcome,
    /// The same call may succeed if it is repeated, and cannot be applied twice.
    pub retryable: bool,
    /// The endpoint that was used, as written in the options; empty when none was reached.
    pub endpoint: String,
}

/// Whether a failed call was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The call certainly was not and will not be applied.
    NotApplied,
    /// The call was applied, although it failed.
    Applied,
    /// The call may have been applied, or may still be. The client never repeats such a call by
    /// itself.
    Unknown,
}

/// The kind of a failure. The numbers never change, because clients in other languages use them;
/// later versions may add kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(i32)]
#[non_exhaustive]
pub enum Kind {
    /// No member could be reached, or the member could not serve the call.
    Unavailable = 1,
    /// The call's deadline passed.
    DeadlineExceeded = 2,
    /// The server cancelled the call.
    Cancelled = 3,
    /// The requested revision has been compacted.
    Compacted = 4,
    /// The requested revision is higher than the store's current one.
    FutureRevision = 5,
    /// The lease does not exist.
    LeaseNotFound = 6,
    /// The lock or leadership that guards the call is not held any more.
    LockLost = 7,
    /// Only the leader can do this, and the member is not the leader.
    NotLeader = 8,
    /// The token or password was rejected.
    Unauthenticated = 9,
    /// The user does not have permission.
    PermissionDenied = 10,
    /// The store has reached its size limit.
    NoSpace = 11,
    /// The server is overloaded.
    TooManyRequests = 12,
    /// The request exceeds the server's size limit.
    TooLarge = 13,
    /// The request is not valid and cannot succeed.
    InvalidArgument = 14,
    /// The named user, role or member does not exist.
    NotFound = 15,
    /// The server's current state does not allow the request.
    FailedPrecondition = 16,
    /// A compare still failed after the maximum number of attempts.
    CompareFailed = 17,
    /// The server does not support this call.
    Unimplemented = 18,
    /// The server's data is damaged.
    Corrupt = 19,
    /// A local file could not be read or written.
    File = 20,
    /// The client was closed.
    Closed = 21,
    /// A bug in the client or the server.
    Internal = 22,
    /// The lock was not free within the caller's time limit. Only clients in other languages return
    /// it.
    LockTimeout = 23,
    /// The object belongs to the parent process. Only clients in other languages return it.
    Forked = 24,
    /// A signal interrupted the waiting thread. Only clients in other languages return it.
    Interrupted = 25,
}

impl Error {
    /// An error that the client detected before it sent anything.
    pub(crate) fn local(kind: Kind, code: Code, message: impl Into<String>) -> Error {
        Error {
            kind,
            code,
            message: message.into(),
            outcome: Outcome::NotApplied,
            retryable: false,
            endpoint: String::new(),
        }
    }

    /// The error of a request, for a call that has written before. If a timeout or an outage has
    /// cut that call short, it must not claim that nothing was applied.
    pub(crate) fn after_write(mut self) -> Error {
        if matches!(self.kind, Kind::DeadlineExceeded | Kind::Unavailable) {
            self.outcome = Outcome::Unknown;
        }
        self
    }

    /// An error for a request that is not valid.
    pub(crate) fn invalid(message: impl Into<String>) -> Error {
        Error::local(Kind::InvalidArgument, Code::InvalidArgument, message)
    }
}

/// Whether the failure may be transient. Some refusals are not, although their outcome is unknown.
/// The alarm CORRUPT is: it also stops etcd's writes while a standby takes over.
pub(crate) fn is_transient(error: &Error) -> bool {
    !matches!(
        error.kind,
        Kind::NoSpace | Kind::TooLarge | Kind::PermissionDenied
    ) && (error.retryable
        || error.outcome == Outcome::Unknown
        || matches!(
            error.kind,
            Kind::Unavailable | Kind::DeadlineExceeded | Kind::Corrupt
        ))
}

/// Whether the store does not have the requested revision, after a compaction or a restore.
pub(crate) fn lacks_history(error: &Error) -> bool {
    matches!(error.kind, Kind::Compacted | Kind::FutureRevision)
}

/// Whether the server rejected the user or the user's permissions, which an operator can change at
/// any time.
pub(crate) fn is_refusal(error: &Error) -> bool {
    matches!(error.kind, Kind::PermissionDenied | Kind::Unauthenticated)
}

/// Whether only a change to the application, its credentials or its permissions can end the
/// failure.
pub(crate) fn is_rejection(error: &Error) -> bool {
    let is_final = matches!(
        error.kind,
        Kind::InvalidArgument | Kind::TooLarge | Kind::Closed
    );
    (is_final || is_refusal(error)) && !error.retryable
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.outcome.tell(f, &self.message, &self.endpoint)
    }
}

impl Outcome {
    /// Writes the message, the endpoint and the outcome in the format of [`Error`]. For wrappers
    /// with their own error type.
    ///
    /// # Errors
    /// The writer failed.
    #[doc(hidden)]
    pub fn tell(self, to: &mut impl fmt::Write, message: &str, endpoint: &str) -> fmt::Result {
        to.write_str(message)?;
        if !endpoint.is_empty() {
            write!(to, " (from {endpoint})")?;
        }
        match self {
            Outcome::NotApplied => Ok(()),
            Outcome::Applied => to.write_str("; it was applied"),
            Outcome::Unknown => to.write_str("; whether it was applied is unknown"),
        }
    }
}

impl std::error::Error for Error {}
