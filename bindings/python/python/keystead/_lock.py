"""Locks, and the guard of a held lock, permit or leadership."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Coroutine, Sequence
from types import TracebackType
from typing import Any, Self, TypeVar

from ._blocks import Blocks, Site
from ._claims import Claim, Demand
from ._errors import KeysteadError, LockTimeout
from ._held import CancelledOnLoss
from ._kept import Kept
from ._modes import Blocking, OnLoop, Opens, Returns, awaited
from ._native import Compare, Op, PutResult, TxnResult
from ._values import Data, HasLease, Length, State

_Function = TypeVar("_Function", bound=Callable[..., Any])
_AsyncFunction = TypeVar("_AsyncFunction", bound=Callable[..., Coroutine[Any, Any, Any]])


class GuardVerbs(Kept):
    """A held lock, permit or leadership.

    `put` and `txn` write only if it is still held, which the server checks. Writes to other systems should carry the
    `fencing_token`, so that those can reject an earlier holder.

    As a context manager it is released at the end of the block, which raises `LockLost` if it was lost in between. In
    asyncio the body is cancelled when it is lost. A guard that is garbage-collected is released in the background,
    with a `DroppedWarning`.
    """

    def __init__(self, native: Any, demand: Any, site: Any) -> None:
        self._native = native
        self._demand = demand
        self._place = site.place
        self._claim = Claim(demand, native, site, in_block=False)

    def __del__(self):
        self._claim.withdraw()
        super().__del__()

    @property
    def fencing_token(self) -> int:
        """A number that is higher for each later holder."""
        return self._native.fencing_token

    @property
    def key(self) -> bytes:
        """The key that represents the lock, as bytes."""
        return self._native.key

    @property
    def lease(self) -> int:
        """The id of the lease that the key is attached to."""
        return self._native.lease

    @property
    def state(self) -> State:
        """Whether it is held now, judged by the local clock: a `State`. Sends nothing."""
        return State(*self._native.state)

    @property
    def held(self) -> bool:
        """Whether it is held now, judged by the local clock. Sends nothing."""
        return self.state.name != "lost"

    def check(self) -> None:
        """Raises `LockLost` if it is no longer held, judged by the local clock. Sends nothing."""
        self._native.check()

    def lost(self, timeout: Length | None = None) -> Returns[str]:
        """Waits until it is lost or released. Returns the cause, one of those of `State.loss`.

        Raises `DeadlineExceeded` if it was still held after `timeout` seconds.
        """
        return self._run(self._native.lost(timeout))

    def put(
        self, key: Data, value: Data, *, lease: int | HasLease | None = None, prev_kv: bool = False
    ) -> Returns[PutResult]:
        """Writes one key if the lock is still held, atomically. Otherwise raises `LockLost` and writes nothing."""
        return self._run(self._native.put(key, value, lease, prev_kv))

    def txn(
        self, when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = ()
    ) -> Returns[TxnResult]:
        """Runs a transaction of at most 127 operations if the lock is still held, atomically. Otherwise raises
        `LockLost` and runs neither branch.
        """
        return self._run(self._native.txn(list(when), list(then), list(otherwise)))

    def __repr__(self):
        state = "released" if self._native.released else self.state.name
        return f"<{type(self).__name__} of {self.key!r}, fencing token {self.fencing_token}, {state}>"

    def _release(self):
        """Releases the lock. Raises `LockLost` if it had been lost before. Releasing it again does nothing."""
        self._place = None
        self._claim.withdraw()
        return self._finish(self._native.release())

    def _begin_block(self):
        """Notes that the calling function must release the lock. Returns its site."""
        site = Site()
        self._claim.withdraw()
        self._claim = Claim(self._demand, self._native, site, in_block=True)
        return site

    def _dropped(self):
        return f"the {self._demand.kind} {self._demand.name!r} is released" if self.held else None


class _BlockingGuard(GuardVerbs, Blocking):
    def __enter__(self) -> Self:
        self._begin_block()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if self._native.released:
            return
        if kind is None:
            self._native.check()
            self._release()
            return
        # The exception of the body matters more than a failed release.
        try:
            self._release()
        except KeysteadError as failed:
            error.add_note(f"the release failed as well: {failed}")


class _AsyncGuard(GuardVerbs, OnLoop):
    _body = None

    async def __aenter__(self) -> Self:
        self._begin_block()
        self._body = CancelledOnLoss(self._native.lost(None), lambda: self._native.released)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        released = self._native.released
        cancelled = self._body is not None and self._body.end(error)
        if released and not cancelled:
            return
        if kind is None or cancelled:
            try:
                self._native.check()
            except KeysteadError as lost:
                raise lost from error
            await self._release()
            return
        try:
            await self._release()
        except KeysteadError as failed:
            error.add_note(f"the release failed as well: {failed}")


class Guard(_BlockingGuard):
    __doc__ = GuardVerbs.__doc__

    def unlock(self) -> None:
        """Releases the lock. Unlocking it again does nothing. Raises `LockLost` if it had been lost before."""
        self._release()


class AsyncGuard(_AsyncGuard):
    __doc__ = GuardVerbs.__doc__

    @awaited
    async def unlock(self) -> None:
        """Releases the lock. Unlocking it again does nothing. Raises `LockLost` if it had been lost before."""
        await self._release()


class Taking:
    """Runs the calls that return a guard, an instance of `_Guard`."""

    def _take(self, call, demand, timeout):
        site = Site()
        return self._acquiring(
            call, lambda native: self._Guard(native, demand, site), demand if timeout is None else None
        )

    def _take_if_free(self, call, demand):
        site = Site()
        return self._run(call, lambda native: None if native is None else self._Guard(native, demand, site))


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
