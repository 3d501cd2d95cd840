# bindings/generate writes this file from the annotations in _lock.py.

from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Any, TypeVar

from . import _native
from ._guard import AsyncGuard, Guard
from ._modes import Opening
from ._values import Duration

_T = TypeVar("_T")
_Function = TypeVar("_Function", bound=Callable[..., Any])
_AsyncFunction = TypeVar("_AsyncFunction", bound=Callable[..., Coroutine[Any, Any, Any]])

class Lock:
    """A lock by name. The server grants it in the order of the requests. It also excludes Go's `concurrency.Mutex`
    and etcdctl's `lock` of the same name.

    Entering it as a context manager takes the lock and returns its guard. It raises `LockTimeout` if another client
    still held the lock after the timeout, and `Unavailable` if the cluster did not respond; the block then does not
    run.
    In asyncio the body is cancelled when the lock is lost. As a decorator it holds the lock during each call of the
    function.

    Several threads or tasks may use one lock object, and a block may end on another one than it began on. The lock is
    not reentrant: without a timeout, asking for it again inside its block raises `Deadlock`.
    """
    def __init__(self, native: _native.Lock, client: Any, timeout: Duration | None) -> None: ...
    def __call__(self, function: _Function) -> _Function: ...
    def __enter__(self) -> Guard: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...
    def __reduce__(self) -> tuple[Any, ...]: ...
    def lock(self, timeout: Duration | None = None) -> Guard:
        """Takes the lock and returns its guard, which is a context manager. The lock is released when no reference to
        the guard is left.

        Raises `LockTimeout` if it was not free within `timeout` seconds; the default is the lock's own timeout, and 0
        does not wait. Cancelling it leaves no key behind.
        """
    def try_lock(self) -> Guard | None:
        """Takes the lock if it is free, otherwise returns None. It never joins the lock's queue."""
    def owned(self) -> bool:
        """Whether the calling thread or task has taken the lock through this object, with `acquire` or in a block, and
        still holds it. According to the local clock; sends nothing.
        """
    @property
    def guard(self) -> Guard:
        """The guard of the lock that the calling thread or task has taken through this object, with `acquire` or in a
        block. Raises `RuntimeError` if it has taken none.
        """
    def release(self) -> None:
        """Releases the lock that `acquire` took, on any thread or task. Raises `LockLost` if it had been lost before.

        Raises `RuntimeError` if this object has not acquired it, if another thread or task holds it in a `with` block,
        or if the caller's own `acquire` failed and the function that holds the lock still runs.
        """
    def acquire(self, blocking: bool = True, timeout: Duration | None = None) -> bool:
        """Takes the lock, as `threading.Lock.acquire` does. This object keeps it until `release`.

        Returns false if another client still held it after `timeout` seconds, or at once with `blocking=False`. The
        default is the lock's own timeout, and -1 waits without a limit. Raises `Unavailable` if the cluster did not
        respond.
        """
    def locked(self) -> bool:
        """Asks the cluster whether any client holds the lock. That may have changed when this returns."""

class AsyncLock:
    """A lock by name. The server grants it in the order of the requests. It also excludes Go's `concurrency.Mutex`
    and etcdctl's `lock` of the same name.

    Entering it as a context manager takes the lock and returns its guard. It raises `LockTimeout` if another client
    still held the lock after the timeout, and `Unavailable` if the cluster did not respond; the block then does not
    run.
    In asyncio the body is cancelled when the lock is lost. As a decorator it holds the lock during each call of the
    function.

    Several threads or tasks may use one lock object, and a block may end on another one than it began on. The lock is
    not reentrant: without a timeout, asking for it again inside its block raises `Deadlock`.
    """
    def __init__(self, native: _native.Lock, client: Any, timeout: Duration | None) -> None: ...
    def __call__(self, function: _AsyncFunction) -> _AsyncFunction: ...
    async def __aenter__(self) -> AsyncGuard: ...
    def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> Coroutine[Any, Any, None]: ...
    def __reduce__(self) -> tuple[Any, ...]: ...
    def lock(self, timeout: Duration | None = None) -> Opening[AsyncGuard]:
        """Takes the lock and returns its guard, which is a context manager. The lock is released when no reference to
        the guard is left.

        Raises `LockTimeout` if it was not free within `timeout` seconds; the default is the lock's own timeout, and 0
        does not wait. Cancelling it leaves no key behind.
        """
    def try_lock(self) -> Coroutine[Any, Any, AsyncGuard | None]:
        """Takes the lock if it is free, otherwise returns None. It never joins the lock's queue."""
    def owned(self) -> bool:
        """Whether the calling thread or task has taken the lock through this object, with `acquire` or in a block, and
        still holds it. According to the local clock; sends nothing.
        """
    @property
    def guard(self) -> AsyncGuard:
        """The guard of the lock that the calling thread or task has taken through this object, with `acquire` or in a
        block. Raises `RuntimeError` if it has taken none.
        """
    def release(self) -> Coroutine[Any, Any, None]:
        """Releases the lock that `acquire` took, on any thread or task. Raises `LockLost` if it had been lost before.

        Raises `RuntimeError` if this object has not acquired it, if another thread or task holds it in a `with` block,
        or if the caller's own `acquire` failed and the function that holds the lock still runs.
        """
    def acquire(self, blocking: bool = True, timeout: Duration | None = None) -> Coroutine[Any, Any, bool]:
        """Takes the lock. This object keeps it until `release`. Unlike `async with`, it cancels no task when the lock
        is lost.

        Returns false if another client still held it after `timeout` seconds, or at once with `blocking=False`. The
        default is the lock's own timeout, and -1 waits without a limit. Raises `Unavailable` if the cluster did not
        respond.
        """
    async def run_in_thread(self, function: Callable[..., _T], /, *args: Any) -> _T:
        """Takes the lock, calls `function(guard, *args)` on a thread, and returns its result. `guard` is a `Guard`; the
        function should stop when that is no longer `held`.

        The lock is released when the function has returned, and no earlier, also if this task is cancelled. Raises
        `LockLost` as soon as the lock is lost.
        """
    async def locked(self) -> bool:
        """Asks the cluster whether any client holds the lock. That may have changed when this returns."""
