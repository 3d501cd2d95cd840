"""Locks."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from . import _native
from ._blocks import Site
from ._cleanup import cleanup_on_error
from ._errors import LockTimeout
from ._guard import AsyncGuard, Guard
from ._guarded_block import GuardedBlock, GuardedBlockOnLoop, Lockable, acquired
from ._holding import Demand
from ._modes import Blocking, OnLoop, Opens, Returns, awaited
from ._pickling import PickledAsCall
from ._values import Duration

_T = TypeVar("_T")


class LockMethods(Lockable, PickledAsCall):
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

    def __init__(self, native: _native.Lock, client: Any, timeout: Duration | None) -> None:
        super().__init__(native.lock, Demand("lock", client._native.key_space, native.name), timeout)
        self._native = native
        self._client = client

    def __repr__(self):
        return f"<{type(self).__name__} {self._native.name!r}>"

    def lock(self, timeout: Duration | None = None) -> Opens[Guard]:
        """Takes the lock and returns its guard, which is a context manager. The lock is released when no reference to
        the guard is left.

        Raises `LockTimeout` if it was not free within `timeout` seconds; the default is the lock's own timeout, and 0
        does not wait. Cancelling it leaves no key behind.
        """
        self._mark_used()
        return self._acquire(self._request, self._demand, self._timeout if timeout is None else timeout, Site())

    def try_lock(self) -> Returns[Guard | None]:
        """Takes the lock if it is free, otherwise returns None. It never joins the lock's queue."""
        self._mark_used()
        return self._run_for_guard(self._native.try_lock(), self._demand, Site())

    def owned(self) -> bool:
        """Whether the calling thread or task has taken the lock through this object, with `acquire` or in a block, and
        still holds it. According to the local clock; sends nothing.
        """
        return (guard := self._held_guards.own()) is not None and guard.held

    @property
    def guard(self) -> Guard:
        """The guard of the lock that the calling thread or task has taken through this object, with `acquire` or in a
        block. Raises `RuntimeError` if it has taken none.
        """
        if (guard := self._held_guards.own()) is None:
            raise RuntimeError("the calling thread or task has not acquired the lock through this object")
        return guard

    def _queue(self):
        """Counts the holder and the waiting clients."""
        self._mark_used()
        return self._client.range(prefix=self._native.name + b"/", count_only=True)

    def _abandon_release(self, taken: list[Any]) -> None:
        if guard := self._held_guards.release(taken):
            guard._release_in_background()

    @cleanup_on_error(_abandon_release, taken=True)
    def release(self, taken: list[Any]) -> Returns[None]:
        """Releases the lock that `acquire` took, on any thread or task. Raises `LockLost` if it had been lost before.

        Raises `RuntimeError` if this object has not acquired it, if another thread or task holds it in a `with` block,
        or if the caller's own `acquire` failed and the function that holds the lock still runs.
        """
        return acquired(self._held_guards.release(taken))._release()

    def _wait_limit(self, blocking: bool, timeout: Duration | None, site: Site) -> Duration | None:
        """The timeout that the arguments of `acquire` stand for."""
        if not isinstance(blocking, int):
            raise TypeError(
                f"blocking must be True or False, not {type(blocking).__name__}; pass a timeout as timeout="
            )
        if blocking and blocking is not True and timeout is None:
            site.place.warn(f"acquire({blocking}) means blocking=True; to limit the wait, pass timeout={blocking}")
        if not blocking:
            if timeout not in (None, -1):
                raise ValueError("a call with blocking=False cannot have a timeout")
            return 0
        if timeout == -1:
            return None
        return self._timeout if timeout is None else timeout


class Lock(LockMethods, GuardedBlock, Blocking):
    __doc__ = LockMethods.__doc__
    _Guard = Guard

    def acquire(self, blocking: bool = True, timeout: Duration | None = None) -> bool:
        """Takes the lock, as `threading.Lock.acquire` does. This object keeps it until `release`.

        Returns false if another client still held it after `timeout` seconds, or at once with `blocking=False`. The
        default is the lock's own timeout, and -1 waits without a limit. Raises `Unavailable` if the cluster did not
        respond.
        """
        self._mark_used()
        site = self._held_guards.attempt()
        try:
            guard: Guard = self._acquire(self._request, self._demand, self._wait_limit(blocking, timeout, site), site)
        except LockTimeout:
            return False
        try:
            guard._begin_block(site, scoped=False)
            self._held_guards.begin(site, guard, scoped=False)
        except BaseException:
            self._discard(site, guard)
            raise
        return True

    def locked(self) -> bool:
        """Asks the cluster whether any client holds the lock. That may have changed when this returns."""
        return self._queue().count > 0


class AsyncLock(LockMethods, GuardedBlockOnLoop, OnLoop):
    __doc__ = LockMethods.__doc__
    _Guard = AsyncGuard

    def acquire(self, blocking: bool = True, timeout: Duration | None = None) -> Returns[bool]:
        """Takes the lock. This object keeps it until `release`. Unlike `async with`, it cancels no task when the lock
        is lost.

        Returns false if another client still held it after `timeout` seconds, or at once with `blocking=False`. The
        default is the lock's own timeout, and -1 waits without a limit. Raises `Unavailable` if the cluster did not
        respond.
        """
        self._mark_used()
        site = self._held_guards.attempt()
        acquiring = self._acquire(self._request, self._demand, self._wait_limit(blocking, timeout, site), site)
        return self._keep_guard(site, acquiring)

    @awaited
    async def _keep_guard(self, site: Site, acquiring: Awaitable[AsyncGuard]) -> bool:
        try:
            guard = await acquiring
        except LockTimeout:
            return False
        try:
            # This may be another task than the one at `site`.
            guard._begin_block(Site(), scoped=False)
            self._held_guards.begin(site, guard, scoped=False)
        except BaseException:
            self._discard(site, guard)
            raise
        return True

    @awaited
    async def run_in_thread(self, function: Callable[..., _T], /, *args: Any) -> _T:
        """Takes the lock, calls `function(guard, *args)` on a thread, and returns its result. `guard` is a `Guard`; the
        function should stop when that is no longer `held`.

        The lock is released when the function has returned, and no earlier, also if this task is cancelled. Raises
        `LockLost` as soon as the lock is lost.
        """
        async with self.lock() as guard:
            return await guard.run_in_thread(function, *args)

    @awaited
    async def locked(self) -> bool:
        """Asks the cluster whether any client holds the lock. That may have changed when this returns."""
        return (await self._queue()).count > 0
