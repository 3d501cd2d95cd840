# bindings/generate writes this file from the annotations in _recipes.py.

from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Any, TypeVar

from . import _native
from ._guard import AsyncGuard, Guard
from ._modes import Opening
from ._values import Duration

_Function = TypeVar("_Function", bound=Callable[..., Any])
_AsyncFunction = TypeVar("_AsyncFunction", bound=Callable[..., Coroutine[Any, Any, Any]])

class RwLock:
    """A reader-writer lock by name: many readers or one writer, in the order of the requests."""
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(self, native: _native.RwLock, key_space: Any) -> None: ...
    def read(self, timeout: Duration | None = None) -> Guard:
        """Takes the lock for reading, together with other readers. Returns a guard. Raises `LockTimeout` if it was
        not free within `timeout` seconds; 0 does not wait.

        It is not reentrant. Without a timeout, a read inside the block of another raises `Deadlock` if a writer waits.
        """
    def try_read(self) -> Guard | None:
        """Takes the lock for reading if no writer holds it. Returns a guard, or None."""
    def write(self, timeout: Duration | None = None) -> Guard:
        """Takes the lock for writing. Returns a guard. Raises `LockTimeout` if it was not free within `timeout`
        seconds; 0 does not wait.
        """
    def try_write(self) -> Guard | None:
        """Takes the lock for writing if it is free. Returns a guard, or None."""

class AsyncRwLock:
    """A reader-writer lock by name: many readers or one writer, in the order of the requests."""
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(self, native: _native.RwLock, key_space: Any) -> None: ...
    def read(self, timeout: Duration | None = None) -> Opening[AsyncGuard]:
        """Takes the lock for reading, together with other readers. Returns a guard. Raises `LockTimeout` if it was
        not free within `timeout` seconds; 0 does not wait.

        It is not reentrant. Without a timeout, a read inside the block of another raises `Deadlock` if a writer waits.
        """
    def try_read(self) -> Coroutine[Any, Any, AsyncGuard | None]:
        """Takes the lock for reading if no writer holds it. Returns a guard, or None."""
    def write(self, timeout: Duration | None = None) -> Opening[AsyncGuard]:
        """Takes the lock for writing. Returns a guard. Raises `LockTimeout` if it was not free within `timeout`
        seconds; 0 does not wait.
        """
    def try_write(self) -> Coroutine[Any, Any, AsyncGuard | None]:
        """Takes the lock for writing if it is free. Returns a guard, or None."""

class Semaphore:
    """A semaphore by name. If clients disagree on the number of permits, the smallest number in use applies.

    As a context manager or a decorator it holds one permit, as a `Lock` holds its lock. Threads and tasks may share it.
    """
    def __init__(
        self, native: _native.Semaphore, key_space: Any, permits: int, timeout: Duration | None = None
    ) -> None: ...
    def __call__(self, function: _Function) -> _Function: ...
    def __enter__(self) -> Guard: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...
    def __reduce__(self) -> tuple[Any, ...]: ...
    def acquire(self, timeout: Duration | None = None) -> Guard:
        """Takes a permit. Returns a guard. Raises `LockTimeout` if none was free within `timeout` seconds; the default
        is the semaphore's own timeout, and 0 does not wait.
        """
    def try_acquire(self) -> Guard | None:
        """Takes a permit if one is free. Returns a guard, or None."""

class AsyncSemaphore:
    """A semaphore by name. If clients disagree on the number of permits, the smallest number in use applies.

    As a context manager or a decorator it holds one permit, as a `Lock` holds its lock. Threads and tasks may share it.
    """
    def __init__(
        self, native: _native.Semaphore, key_space: Any, permits: int, timeout: Duration | None = None
    ) -> None: ...
    def __call__(self, function: _AsyncFunction) -> _AsyncFunction: ...
    async def __aenter__(self) -> AsyncGuard: ...
    def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> Coroutine[Any, Any, None]: ...
    def __reduce__(self) -> tuple[Any, ...]: ...
    def acquire(self, timeout: Duration | None = None) -> Opening[AsyncGuard]:
        """Takes a permit. Returns a guard. Raises `LockTimeout` if none was free within `timeout` seconds; the default
        is the semaphore's own timeout, and 0 does not wait.
        """
    def try_acquire(self) -> Coroutine[Any, Any, AsyncGuard | None]:
        """Takes a permit if one is free. Returns a guard, or None."""

class Barrier:
    """A barrier by name. While it is closed, `wait` blocks in every client."""
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(self, native: Any) -> None: ...
    def hold(self) -> bool:
        """Closes the barrier. Returns true if it was open."""
    def release(self) -> bool:
        """Opens the barrier, even if another client closed it, and lets all waiting clients continue. Returns true
        if it was closed.
        """
    def wait(self, timeout: Duration | None = None) -> None:
        """Waits until the barrier is released, even if it is held again at once.

        Raises `DeadlineExceeded` if it stayed closed for `timeout` seconds; 0 does not wait. Raises `Unavailable` if
        the cluster did not respond.
        """

class AsyncBarrier:
    """A barrier by name. While it is closed, `wait` blocks in every client."""
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(self, native: Any) -> None: ...
    def hold(self) -> Coroutine[Any, Any, bool]:
        """Closes the barrier. Returns true if it was open."""
    def release(self) -> Coroutine[Any, Any, bool]:
        """Opens the barrier, even if another client closed it, and lets all waiting clients continue. Returns true
        if it was closed.
        """
    def wait(self, timeout: Duration | None = None) -> Coroutine[Any, Any, None]:
        """Waits until the barrier is released, even if it is held again at once.

        Raises `DeadlineExceeded` if it stayed closed for `timeout` seconds; 0 does not wait. Raises `Unavailable` if
        the cluster did not respond.
        """
