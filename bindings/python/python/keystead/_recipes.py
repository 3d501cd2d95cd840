"""Reader-writer locks, semaphores and barriers, with the same keys as Go's recipes."""

from __future__ import annotations

import operator
import sys
from typing import Any

from . import _native
from ._acquirer import Acquirer, AsyncAcquirer, BlockingAcquirer
from ._blocks import Site
from ._guard import AsyncGuard, Guard
from ._guarded_block import GuardedBlock, GuardedBlockOnLoop, Lockable
from ._holding import Demand
from ._modes import Blocking, OnLoop, Opens, Returns
from ._pickling import PickledAsCall
from ._truth_warning import WarnsIfOnlyTested
from ._values import Duration


class RwLockMethods(Acquirer, WarnsIfOnlyTested, PickledAsCall):
    """A reader-writer lock by name: many readers or one writer, in the order of the requests."""

    def __init__(self, native: _native.RwLock, key_space: Any) -> None:
        self._native = native
        self._reading = Demand("reader-writer lock", key_space, native.name, capacity=sys.maxsize, is_read=True)
        self._writing = self._reading._replace(units=sys.maxsize, is_read=False)

    def __repr__(self):
        return f"<{type(self).__name__} {self._native.name!r}>"

    def read(self, timeout: Duration | None = None) -> Opens[Guard]:
        """Takes the lock for reading, together with other readers. Returns a guard. Raises `LockTimeout` if it was
        not free within `timeout` seconds; 0 does not wait.

        It is not reentrant. Without a timeout, a read inside the block of another raises `Deadlock` if a writer waits.
        """
        self._mark_used()
        return self._acquire(self._native.read, self._reading, timeout, Site())

    def try_read(self) -> Returns[Guard | None]:
        """Takes the lock for reading if no writer holds it. Returns a guard, or None."""
        self._mark_used()
        return self._run_for_guard(self._native.try_read(), self._reading, Site())

    def write(self, timeout: Duration | None = None) -> Opens[Guard]:
        """Takes the lock for writing. Returns a guard. Raises `LockTimeout` if it was not free within `timeout`
        seconds; 0 does not wait.
        """
        self._mark_used()
        return self._acquire(self._native.write, self._writing, timeout, Site())

    def try_write(self) -> Returns[Guard | None]:
        """Takes the lock for writing if it is free. Returns a guard, or None."""
        self._mark_used()
        return self._run_for_guard(self._native.try_write(), self._writing, Site())


class SemaphoreMethods(Lockable, PickledAsCall):
    """A semaphore by name. If clients disagree on the number of permits, the smallest number in use applies.

    As a context manager or a decorator it holds one permit, as a `Lock` holds its lock. Threads and tasks may share it.
    """

    def __init__(
        self, native: _native.Semaphore, key_space: Any, permits: int, timeout: Duration | None = None
    ) -> None:
        demand = Demand("semaphore", key_space, native.name, capacity=operator.index(permits))
        super().__init__(native.acquire, demand, timeout)
        self._native = native

    def __repr__(self):
        return f"<{type(self).__name__} {self._native.name!r}>"

    def acquire(self, timeout: Duration | None = None) -> Opens[Guard]:
        """Takes a permit. Returns a guard. Raises `LockTimeout` if none was free within `timeout` seconds; the default
        is the semaphore's own timeout, and 0 does not wait.
        """
        self._mark_used()
        return self._acquire(self._request, self._demand, self._timeout if timeout is None else timeout, Site())

    def try_acquire(self) -> Returns[Guard | None]:
        """Takes a permit if one is free. Returns a guard, or None."""
        self._mark_used()
        return self._run_for_guard(self._native.try_acquire(), self._demand, Site())


class BarrierMethods(PickledAsCall):
    """A barrier by name. While it is closed, `wait` blocks in every client."""

    def __init__(self, native: Any) -> None:
        self._native = native

    def __repr__(self):
        return f"<{type(self).__name__} {self._native.name!r}>"

    def hold(self) -> Returns[bool]:
        """Closes the barrier. Returns true if it was open."""
        return self._run(self._native.hold())

    def release(self) -> Returns[bool]:
        """Opens the barrier, even if another client closed it, and lets all waiting clients continue. Returns true
        if it was closed.
        """
        return self._run(self._native.release())

    def wait(self, timeout: Duration | None = None) -> Returns[None]:
        """Waits until the barrier is released, even if it is held again at once.

        Raises `DeadlineExceeded` if it stayed closed for `timeout` seconds; 0 does not wait. Raises `Unavailable` if
        the cluster did not respond.
        """
        return self._run(self._native.wait(timeout))


class RwLock(RwLockMethods, BlockingAcquirer, Blocking):
    __doc__ = RwLockMethods.__doc__
    _Guard = Guard


class AsyncRwLock(RwLockMethods, AsyncAcquirer, OnLoop):
    __doc__ = RwLockMethods.__doc__
    _Guard = AsyncGuard


class Semaphore(SemaphoreMethods, GuardedBlock, Blocking):
    __doc__ = SemaphoreMethods.__doc__
    _Guard = Guard


class AsyncSemaphore(SemaphoreMethods, GuardedBlockOnLoop, OnLoop):
    __doc__ = SemaphoreMethods.__doc__
    _Guard = AsyncGuard


class Barrier(BarrierMethods, Blocking):
    __doc__ = BarrierMethods.__doc__


class AsyncBarrier(BarrierMethods, OnLoop):
    __doc__ = BarrierMethods.__doc__
