"""The exceptions. All are subclasses of `KeysteadError` and, where one fits, of a built-in exception."""

import enum
from typing import Any


class Outcome(enum.Enum):
    """Whether a failed call changed data."""

    NOT_APPLIED = "not_applied"
    """The call changed nothing and never will."""
    APPLIED = "applied"
    """The call was applied, although it failed."""
    UNKNOWN = "unknown"
    """The call may have been applied, or may still be. The client never repeats such a call by itself."""


class KeysteadError(Exception):
    """The base class of all exceptions of this package.

    `outcome` tells whether the call changed data. `retryable` is true if the same call may be sent again: it could
    succeed, and it cannot be applied twice. `code` is the gRPC status code as a number. `endpoint` is the one that
    responded, or "".
    """

    outcome: Outcome = Outcome.NOT_APPLIED
    retryable: bool = False
    code: int = 2
    endpoint: str = ""

    def __str__(self) -> str:
        text = str(self.args[0]) if self.args else ""
        if self.endpoint:
            text += f" (from {self.endpoint})"
        if self.outcome is Outcome.UNKNOWN:
            text += "; whether it was applied is unknown"
        elif self.outcome is Outcome.APPLIED:
            text += "; it was applied"
        return text


class Unavailable(KeysteadError, ConnectionError):
    """No member could be reached, or the member that was reached could not serve the call."""


class DeadlineExceeded(KeysteadError, TimeoutError):
    """The call's deadline or the caller's time limit passed."""


class LockTimeout(DeadlineExceeded):
    """Another client still held the lock after the time limit. The caller is no longer in its queue."""


class Cancelled(KeysteadError):
    """The server cancelled the call."""


class Compacted(KeysteadError):
    """The requested revision has been compacted."""


class FutureRevision(KeysteadError):
    """The requested revision is higher than the store's."""


class LeaseNotFound(KeysteadError, LookupError):
    """The lease does not exist, or the session has ended."""


class SessionLost(LeaseNotFound):
    """The session was lost while its `with` block ran."""


class LockLost(KeysteadError):
    """The lock or leadership is no longer held. The guarded call wrote nothing."""


class NotLeader(KeysteadError):
    """Only the leader can do this."""


class Unauthenticated(KeysteadError, PermissionError):
    """The server refused the token or the password."""


class PermissionDenied(KeysteadError, PermissionError):
    """The user lacks the permission."""


class NoSpace(KeysteadError):
    """The member's storage quota is used up."""


class TooManyRequests(KeysteadError):
    """The server is overloaded."""


class TooLarge(KeysteadError):
    """The request exceeds the server's size limit, or the cache its `max_bytes`."""


class InvalidArgument(KeysteadError, ValueError):
    """The request is invalid and can never succeed."""


class NotFound(KeysteadError, LookupError):
    """The named user, role or member does not exist."""


class FailedPrecondition(KeysteadError):
    """The cluster's state does not allow the call now."""


class CompareFailed(KeysteadError):
    """The condition on a key did not hold. `current` is the current `KeyValue`, or None if the key does not exist."""

    current: Any = None


class Unimplemented(KeysteadError, NotImplementedError):
    """The server does not support this call."""


class Corrupt(KeysteadError):
    """The member's data is corrupt."""


class FileFailed(KeysteadError, OSError):
    """A local file could not be read or written."""


class Closed(KeysteadError):
    """The client was closed, or the process is about to exit."""


class Forked(KeysteadError):
    """The object belongs to the parent process. Create a new one after the fork."""


class Deadlock(KeysteadError, RuntimeError):
    """The caller asked without a timeout for a lock that its own block holds, or made a blocking call for one that
    another task of its event loop holds. That block still holds the lock.
    """


class Internal(KeysteadError):
    """A bug in the client or the server."""


class DroppedWarning(RuntimeWarning):
    """A lock, leadership, session or registration was released because the application kept no reference to it. The
    warning names the line that acquired it.
    """


# The facade's error numbers, which never change.
_KINDS: dict[int, type[KeysteadError]] = {
    1: Unavailable,
    2: DeadlineExceeded,
    3: Cancelled,
    4: Compacted,
    5: FutureRevision,
    6: LeaseNotFound,
    7: LockLost,
    8: NotLeader,
    9: Unauthenticated,
    10: PermissionDenied,
    11: NoSpace,
    12: TooManyRequests,
    13: TooLarge,
    14: InvalidArgument,
    15: NotFound,
    16: FailedPrecondition,
    17: CompareFailed,
    18: Unimplemented,
    19: Corrupt,
    20: FileFailed,
    21: Closed,
    22: Internal,
    23: LockTimeout,
    24: Forked,
    25: Cancelled,
}


def kind_number(error: KeysteadError) -> int:
    """The facade's number for an exception of `from_native`."""
    return next((number for number, kind in _KINDS.items() if type(error) is kind), 0)


def from_native(
    kind: int, message: str, code: int, outcome: str, retryable: bool, endpoint: str, current: Any
) -> KeysteadError:
    """Creates the exception for an error of the native half, which calls this."""
    error = _KINDS.get(kind, Internal)(message)
    error.code = code
    error.outcome = Outcome(outcome)
    error.retryable = retryable
    error.endpoint = endpoint
    if isinstance(error, CompareFailed):
        error.current = current
    return error
