# bindings/generate writes this file from the annotations in _session.py.

from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Any, Self

from ._native import Header, PutResult
from ._values import Data, Duration, State, TimeToLive

class Session:
    """A lease that the client keeps alive. The keys attached to it are deleted when the session closes or this
    process dies.

    As a context manager it closes at the end of the block, which raises `SessionLost` if the session was lost in
    between. In asyncio the body is cancelled when it is lost. A session also closes when it is garbage-collected,
    with a `DroppedWarning`.
    """
    def __init__(self, native: Any, place: Any) -> None: ...
    @property
    def lease(self) -> int:
        """The id of the session's lease."""
    @property
    def ttl(self) -> float:
        """The TTL that the server granted, in seconds."""
    @property
    def state(self) -> State:
        """Whether the lease is valid now, according to the local clock: a `State`. Sends no request."""
    @property
    def remaining(self) -> float:
        """How many seconds the lease stays valid if no further renewal succeeds; 0 if it is lost."""
    def lost(self, timeout: Duration | None = None) -> str:
        """Waits until the session is lost. Returns the cause, one of those of `State.loss`. Unless this process is
        paused, it returns before the server lets the lease expire.

        Raises `DeadlineExceeded` if it was still valid after `timeout` seconds.
        """
    def put(self, key: Data, value: Data) -> PutResult:
        """Writes a key that is deleted when the session ends. Raises `LeaseNotFound` if it has ended."""
    def close(self) -> None:
        """Closes the session and deletes the keys attached to it, which also releases its locks. Closing it again does
        nothing.
        """
    def on_lost(self, callback: Callable[[str], object]) -> None:
        """Calls `callback` with the cause when the session is lost or closed, on a thread of its own."""
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncSession:
    """A lease that the client keeps alive. The keys attached to it are deleted when the session closes or this
    process dies.

    As a context manager it closes at the end of the block, which raises `SessionLost` if the session was lost in
    between. In asyncio the body is cancelled when it is lost. A session also closes when it is garbage-collected,
    with a `DroppedWarning`.
    """
    def __init__(self, native: Any, place: Any) -> None: ...
    @property
    def lease(self) -> int:
        """The id of the session's lease."""
    @property
    def ttl(self) -> float:
        """The TTL that the server granted, in seconds."""
    @property
    def state(self) -> State:
        """Whether the lease is valid now, according to the local clock: a `State`. Sends no request."""
    @property
    def remaining(self) -> float:
        """How many seconds the lease stays valid if no further renewal succeeds; 0 if it is lost."""
    def lost(self, timeout: Duration | None = None) -> Coroutine[Any, Any, str]:
        """Waits until the session is lost. Returns the cause, one of those of `State.loss`. Unless this process is
        paused, it returns before the server lets the lease expire.

        Raises `DeadlineExceeded` if it was still valid after `timeout` seconds.
        """
    def put(self, key: Data, value: Data) -> Coroutine[Any, Any, PutResult]:
        """Writes a key that is deleted when the session ends. Raises `LeaseNotFound` if it has ended."""
    def close(self) -> Coroutine[Any, Any, None]:
        """Closes the session and deletes the keys attached to it, which also releases its locks. Closing it again does
        nothing.
        """
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class Lease:
    """A lease that the client does not renew by itself. It expires after its TTL, counted from the last
    `keep_alive`.
    """

    lease: int
    ttl: float
    def __init__(self, client: Any, lease: int, ttl: float) -> None: ...
    @property
    def id(self) -> int:
        """The lease's id, with which any client can renew, inspect or revoke it. `lease` is the same number."""
    def keep_alive(self) -> float:
        """Renews the lease once. Returns its remaining seconds. Raises `LeaseNotFound`."""
    def time_to_live(self, *, keys: bool = False) -> TimeToLive:
        """Reads the remaining time of the lease and, with `keys=True`, the keys that are attached to it: a
        `TimeToLive`.
        """
    def revoke(self) -> Header:
        """Revokes the lease and deletes the keys that are attached to it. Raises `LeaseNotFound`."""

class AsyncLease:
    """A lease that the client does not renew by itself. It expires after its TTL, counted from the last
    `keep_alive`.
    """

    lease: int
    ttl: float
    def __init__(self, client: Any, lease: int, ttl: float) -> None: ...
    @property
    def id(self) -> int:
        """The lease's id, with which any client can renew, inspect or revoke it. `lease` is the same number."""
    def keep_alive(self) -> Coroutine[Any, Any, float]:
        """Renews the lease once. Returns its remaining seconds. Raises `LeaseNotFound`."""
    def time_to_live(self, *, keys: bool = False) -> Coroutine[Any, Any, TimeToLive]:
        """Reads the remaining time of the lease and, with `keys=True`, the keys that are attached to it: a
        `TimeToLive`.
        """
    def revoke(self) -> Coroutine[Any, Any, Header]:
        """Revokes the lease and deletes the keys that are attached to it. Raises `LeaseNotFound`."""
