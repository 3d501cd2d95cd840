"""Locks."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Any, TypeVar

from ._blocks import Blocks
from ._claims import Demand
from ._errors import LockTimeout
from ._guard import AsyncGuard, Guard, Taking
from ._modes import Blocking, OnLoop, Opens, Returns, awaited
from ._values import Length

_Function = TypeVar("_Function", bound=Callable[..., Any])
_AsyncFunction = TypeVar("_AsyncFunction", bound=Callable[..., Coroutine[Any, Any, Any]])


class LockVerbs(Taking):
    """A lock by name. The server grants it in the order of the requests. It also excludes Go's `concurrency.Mutex`
    and etcdctl's `lock` of the same name.

    Entering it as a context manager takes the lock and returns its guard. It raises `LockTimeout` if the lock was not
    free within the timeout; the block then does not run. In asyncio the body is cancelled when the lock is lost. As a
    decorator it holds the lock during each call of the function.

    Several threads or tasks may use one lock object, and a block may end on another one than it began on. The lock is
    not reentrant: without a timeout, asking for it again inside its block raises `Deadlock`.
    """

    def __init__(self, native: Any, key_space: Any, timeout: Length | None) -> None:
        self._native = native
        self._demand = Demand("lock", key_space, native.name)
        self._timeout = timeout
        self._blocks = Blocks()

    def __repr__(self):
        return f"<{type(self).__name__} {self._native.name!r}>"

    def lock(self, timeout: Length | None = None) -> Opens[Guard]:
        """Takes the lock and returns its guard, which is a context manager. The lock is released when no reference to
        the guard is left.

        Raises `LockTimeout` if it was not free within `timeout` seconds; the default is the lock's own timeout, and 0
        does not wait. Cancelling it leaves no key behind.
        """
        return self._lock(self._timeout if timeout is None else timeout)

    def try_lock(self) -> Returns[Guard | None]:
        """Takes the lock if it is free, otherwise returns None. It never joins the lock's queue."""
        return self._take_if_free(self._native.try_lock(), self._demand)

    def release(self) -> Returns[None]:
        """Releases the lock that `acquire` took, on any thread or task. Raises `LockLost` if it had been lost before,
        and `RuntimeError` if this object has not acquired it.
        """
        return self._blocks.end().unlock()

    def _lock(self, timeout):
        return self._take(self._native.lock(timeout), self._demand, timeout)

    def _acquire(self, blocking, timeout):
        if not isinstance(blocking, int):
            raise TypeError(
                f"blocking must be True or False, not {type(blocking).__name__}; pass a timeout as timeout="
            )
        if blocking:
            return self._lock(None) if timeout == -1 else self.lock(timeout)
        if timeout not in (None, -1):
            raise ValueError("a call with blocking=False cannot have a timeout")
        return self._lock(0)

    def _keep(self, guard):
        self._blocks.begin(guard._begin_block(), guard)
        return guard


def _refuse_generator(function):
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError("a lock cannot decorate a generator, whose body runs after the call: use `with` inside it")


class Lock(LockVerbs, Blocking, contextlib.ContextDecorator):
    __doc__ = LockVerbs.__doc__
    _Guard = Guard

    def acquire(self, blocking: bool = True, timeout: Length | None = None) -> bool:
        """Takes the lock, as `threading.Lock.acquire` does. This object keeps it until `release`.

        Returns false if it was not free within `timeout` seconds, or at once with `blocking=False`. The default is the
        lock's own timeout, and -1 waits without a limit.
        """
        try:
            self._keep(self._acquire(blocking, timeout))
        except LockTimeout:
            return False
        return True

    def __call__(self, function: _Function) -> _Function:
        _refuse_generator(function)
        if inspect.iscoroutinefunction(function):
            raise TypeError("an async function needs the lock of an AsyncClient: use client.aio.lock(...)")
        return super().__call__(function)

    def __enter__(self) -> Guard:
        return self._keep(self.lock())

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        return self._blocks.end().__exit__(kind, error, traceback)


class AsyncLock(LockVerbs, OnLoop, contextlib.AsyncContextDecorator):
    __doc__ = LockVerbs.__doc__
    _Guard = AsyncGuard

    def acquire(self, blocking: bool = True, timeout: Length | None = None) -> Returns[bool]:
        """Takes the lock. This object keeps it until `release`. Unlike `async with`, it cancels no task when the lock
        is lost.

        Returns false if it was not free within `timeout` seconds, or at once with `blocking=False`. The default is the
        lock's own timeout, and -1 waits without a limit.
        """
        return self._acquired(self._acquire(blocking, timeout))

    @awaited
    async def _acquired(self, taking):
        try:
            self._keep(await taking)
        except LockTimeout:
            return False
        return True

    def __call__(self, function: _AsyncFunction) -> _AsyncFunction:
        _refuse_generator(function)
        if not inspect.iscoroutinefunction(function):
            raise TypeError("a function that is not async needs the lock of a Client: use client.sync.lock(...)")
        return super().__call__(function)

    async def __aenter__(self) -> AsyncGuard:
        return await self._keep(await self.lock()).__aenter__()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        return await self._blocks.end().__aexit__(kind, error, traceback)
