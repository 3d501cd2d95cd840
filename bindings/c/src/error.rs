//! Errors, and how a function reports them to the application.

use std::ffi::c_char;

use keystead_facade::platform::without_cancellation;
use keystead_facade::{Error, ErrorKind, Outcome, Result};

use crate::memory::{Arena, result};
use crate::panics::caught;
use crate::records::{Record as _, ks_kv};

/// Why a call failed. Free it with `ks_free`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_error {
    /// A `ks_error_kind`: what to do next.
    pub kind: i32,
    /// A `ks_outcome`: whether data were changed.
    pub outcome: i32,
    /// The same call may be sent again: it could succeed, and it cannot be applied twice.
    pub retryable: bool,
    /// The gRPC status code.
    pub code: i32,
    /// What happened, with the endpoint and the outcome.
    pub message: *const c_char,
    /// The endpoint that responded. Empty if none was reached.
    pub endpoint: *const c_char,
    /// Only for `KS_ERROR_KIND_COMPARE_FAILED`: the key as it is now. NULL if it does not exist.
    pub current: *const ks_kv,
}

/// The kinds of errors. Later versions may add some.
#[repr(C)]
pub enum ks_error_kind {
    /// No member could be reached, or the member could not serve the call.
    Unavailable = 1,
    /// The deadline or the time limit passed.
    DeadlineExceeded = 2,
    /// The server cancelled the call.
    Cancelled = 3,
    /// The requested revision has been compacted.
    Compacted = 4,
    /// The requested revision is higher than the store's.
    FutureRevision = 5,
    /// The lease does not exist, or the session has ended.
    LeaseNotFound = 6,
    /// The lock or leadership is no longer held. The guarded call wrote nothing.
    LockLost = 7,
    /// Only the leader can do this.
    NotLeader = 8,
    /// The server refused the token or the password.
    Unauthenticated = 9,
    /// The user lacks the permission.
    PermissionDenied = 10,
    /// The member's storage quota is used up.
    NoSpace = 11,
    /// The server is overloaded.
    TooManyRequests = 12,
    /// The request exceeds the server's size limit.
    TooLarge = 13,
    /// An argument is wrong. The message names it.
    InvalidArgument = 14,
    /// The named user, role or member does not exist.
    NotFound = 15,
    /// The cluster's state does not allow the call now.
    FailedPrecondition = 16,
    /// The condition on a key did not hold.
    CompareFailed = 17,
    /// The server does not support this call.
    Unimplemented = 18,
    /// The member's data are damaged.
    Corrupt = 19,
    /// A local file could not be read or written.
    File = 20,
    /// The client was closed.
    Closed = 21,
    /// A bug in the client or the server.
    Internal = 22,
    /// The lock was not free within the time limit. The caller is no longer in its queue.
    LockTimeout = 23,
    /// The handle belongs to the parent process.
    Forked = 24,
    /// `ks_cancel`, or the flag of `ks_wait_while`, ended the wait.
    Interrupted = 25,
}

macro_rules! same {
    ($($kind:ident)+) => { $(assert!(ks_error_kind::$kind as i32 == ErrorKind::$kind as i32);)+ };
}
const _: () = {
    same!(Unavailable DeadlineExceeded Cancelled Compacted FutureRevision LeaseNotFound LockLost);
    same!(NotLeader Unauthenticated PermissionDenied NoSpace TooManyRequests TooLarge);
    same!(InvalidArgument NotFound FailedPrecondition CompareFailed Unimplemented Corrupt);
    same!(File Closed Internal LockTimeout Forked Interrupted);
};

/// Whether a failed call changed data.
#[repr(C)]
pub enum ks_outcome {
    /// It changed nothing and never will.
    NotApplied = 0,
    /// It was applied, although it failed.
    Applied = 1,
    /// It may have been applied, or may still be. The client never repeats such a call by itself.
    Unknown = 2,
}

impl ks_error {
    pub(crate) fn new(arena: &Arena, error: &Error) -> ks_error {
        let outcome = match error.outcome {
            Outcome::NotApplied => ks_outcome::NotApplied,
            Outcome::Applied => ks_outcome::Applied,
            Outcome::Unknown => ks_outcome::Unknown,
        };
        let current = error.current.as_ref().map(|kv| kv.record(arena));
        ks_error {
            kind: error.kind as i32,
            outcome: outcome as i32,
            retryable: error.retryable,
            code: error.code,
            message: arena.text(&error.to_string()),
            endpoint: arena.text(&error.endpoint),
            current: arena.optional(current),
        }
    }
}

/// Notifies the application of an error, unless it already knows an earlier one.
///
/// # Safety
/// `to` is NULL or may be read and written to.
pub(crate) unsafe fn tell(to: *mut *mut ks_error, error: Option<&Error>) {
    let Some(error) = error else { return };
    without_cancellation(crate::exit::hold_other_threads);
    // SAFETY: the caller promises it.
    unsafe {
        if !to.is_null() && to.read().is_null() {
            to.write(result(|arena| ks_error::new(arena, error)));
        }
    }
}

/// Runs a function that does not wait for a server. After a failure it returns `failed`.
///
/// # Safety
/// As for [`tell`].
pub(crate) unsafe fn now<T>(
    error: *mut *mut ks_error,
    failed: T,
    work: impl FnOnce() -> Result<T>,
) -> T {
    let done = caught(work);
    // SAFETY: the caller promises it.
    unsafe { tell(error, done.as_ref().err()) };
    done.unwrap_or(failed)
}
