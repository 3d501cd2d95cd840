"""The guard of a held lock, permit or leadership."""

from __future__ import annotations

import sys
from collections.abc import Callable, Coroutine, Sequence
from types import TracebackType
from typing import Any, Self, TypeVar

from . import _background, _native
from ._blocks import Site
from ._cancel_on_loss import CancelledOnLoss, warn_of_abandoned_thread
from ._cleanup import cleanup_on_error, release_in_background
from ._errors import KeysteadError, LockLost
from ._holding import Demand, Holding
from ._modes import Blocking, OnLoop, Returns, awaited, complete, wait
from ._native import Call, Compare, Op, PutResult, TxnResult
from ._values import Data, Duration, HasLease, State

_T = TypeVar("_T")


class GuardMethods(Holding):
    """A held lock, permit or leadership.

    `put` and `txn` write only if it is still held, which the server checks. Writes to other systems should carry the
    `fencing_token`, so that those can reject an earlier holder.

    As a context manager it is released at the end of the block, which raises `LockLost` if it was lost in between. In
    asyncio the body is cancelled when it is lost. A guard that is garbage-collected is released in the background,
    with a `DroppedWarning`.
    """

    _callbacks: _LossCallbacks | None = None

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
        """Whether it is held now, according to the local clock: a `State`. Sends no request."""
        return State(*self._native.state)

    @property
    def held(self) -> bool:
        """Whether it is held now, according to the local clock. Sends no request."""
        return self.state.name != "lost"

    def check(self) -> None:
        """Raises `LockLost` if it is no longer held, according to the local clock. Sends no request."""
        self._native.check()

    def lost(self, timeout: Duration | None = None) -> Returns[str]:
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

    def _release_in_background(self) -> Call | None:
        """Starts the release. Returns the call that waits for it, which fails if the lock had been lost before."""
        self._before_release()
        return self._native.release().detach()

    def _before_release(self) -> None:
        self._withdraw()
        if self._callbacks is not None:
            self._callbacks.before_release()

    def _expect_loss(self) -> _LossCallbacks:
        self._callbacks = self._callbacks or _LossCallbacks(self._native)
        return self._callbacks

    def _dropped(self) -> str | None:
        return f"the {self._demand.kind} {self._demand.name!r} is released" if self.held else None

    def __del__(self) -> None:
        try:
            super().__del__()
        finally:
            # The call that waits for the loss would keep the lock.
            if self._callbacks is not None and self._place is not None and not sys.is_finalizing():
                self._native.release_in_background()


class _LossCallbacks:
    """Distinguishes a loss from a release for the callbacks of a guard, even if the holder notices the loss first and
    releases.
    """

    def __init__(self, native: Any) -> None:
        self._native = native
        self._was_lost = False

    def before_release(self) -> None:
        self._was_lost |= self._native.state[0] == "lost" and not self._native.released

    def are_due(self) -> bool:
        """Call it once the native `lost` has returned."""
        return not self._native.released or self._was_lost


class _BlockingGuard(GuardMethods, Blocking):
    def on_lost(self, callback: Callable[[str], object]) -> None:
        """Calls `callback` with the cause, on a thread of its own, if this is lost before it is released."""
        _background.check_callback(callback, may_be_async=False)
        native, callbacks = self._native, self._expect_loss()

        def report() -> None:
            loss = wait(native.lost(None))
            if callbacks.are_due():
                _background.call(callback, loss)

        _background.on_thread("keystead-on-lost", report)

    @cleanup_on_error(release_in_background)
    def __enter__(self) -> Self:
        self._begin_block(Site(), scoped=True)
        return self

    @cleanup_on_error(release_in_background)
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._end_block(error)

    def _end_block(self, error: BaseException | None) -> None:
        if self._native.released:
            return
        if error is None:
            # The cleanup releases a lost lock, without waiting for a server that may be out of reach.
            self._native.check()
            self._release()
            return
        # The exception of the body matters more than a failed release.
        try:
            self._release()
        except KeysteadError as failed:
            error.add_note(f"the release failed as well: {failed}")

    def _release(self) -> None:
        self._before_release()
        # If the wait is interrupted, the release continues in the background.
        wait(self._native.release())


class Guard(_BlockingGuard):
    __doc__ = GuardMethods.__doc__

    @cleanup_on_error(release_in_background)
    def unlock(self) -> None:
        """Releases the lock. Unlocking it again does nothing. Raises `LockLost` if it had been lost before."""
        self._release()


class _AsyncGuard(GuardMethods, OnLoop):
    _Blocking = Guard

    def __init__(self, native: _native.Guard, demand: Demand, site: Site) -> None:
        self._body: CancelledOnLoss | None = None
        # The task and the threads each write their own field and then read the other. So one of them releases, or both.
        self._given_up = False
        self._threads: set[Site] = set()
        super().__init__(native, demand, site)

    def on_lost(self, callback: Callable[[str], object]) -> None:
        """Calls `callback` with the cause, in a task of its own, if this is lost before it is released. It may be async."""
        _background.check_callback(callback, may_be_async=True)
        native, callbacks = self._native, self._expect_loss()

        async def report() -> None:
            loss = await OnLoop._run(native.lost(None))
            if callbacks.are_due():
                await _background.call_on_loop(callback, loss)

        _background.in_task("keystead-on-lost", report)

    @awaited
    async def run_in_thread(self, function: Callable[..., _T], /, *args: Any) -> _T:
        """Calls `function(guard, *args)` on a thread, as `asyncio.to_thread` does, and returns its result. `guard` is
        this one for threads; the function should stop when that is no longer `held`.

        No release takes effect before the function has returned, also if this task is cancelled.
        """
        import asyncio

        return await asyncio.to_thread(self._work, function, args)

    def _work(self, function, args):
        site = Site()
        guard = self._Blocking(self._native, self._demand, site)
        guard._place = None
        guard._begin_block(site, scoped=True)
        self._threads.add(site)
        try:
            if self._given_up:
                raise LockLost("it was released")
            guard.check()
            return function(guard, *args)
        finally:
            guard._withdraw()
            self._threads.discard(site)
            if self._given_up and not self._threads:
                self._native.release_in_background()

    async def __aenter__(self) -> Self:
        try:
            self._begin_block(Site(), scoped=True)
        except BaseException:
            self._release_in_background()
            raise
        return self

    # No coroutine, because one that is interrupted before its first step would release nothing.
    @cleanup_on_error(release_in_background)
    def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> Returns[None]:
        return self._end_block(error)

    def _begin_block(self, site: Site, *, scoped: bool) -> None:
        super()._begin_block(site, scoped=scoped)
        if scoped:
            self._body = CancelledOnLoss(self._native, self._is_given_up)

    def _end_block(self, error: BaseException | None) -> Coroutine[Any, Any, None]:
        given_up = self._is_given_up()
        # The body refers to this guard.
        body, self._body = self._body, None
        cancelled = body is not None and body.end(error)
        if given_up and not cancelled:
            return _released(None)
        warn_of_abandoned_thread(error, self._demand, self._site.place)
        if error is None or cancelled:
            # The cleanup releases a lost lock, without waiting for a server that may be out of reach.
            try:
                self._native.check()
            except KeysteadError as lost:
                raise lost from error
        return _released(self._release_in_background(), error)

    def _is_given_up(self) -> bool:
        return self._given_up or self._native.released

    def _release_in_background(self) -> Call | None:
        """Returns None if the release is left to a thread."""
        self._given_up = True
        if not self._threads:
            return super()._release_in_background()
        self._withdraw()
        return None

    def _release(self) -> Coroutine[Any, Any, None]:
        """Starts the release. Returns the coroutine that waits for it."""
        return _released(self._release_in_background())


@awaited
async def _released(release: Call | None, error: BaseException | None = None) -> None:
    """Waits for a release. The exception of the body, `error`, matters more than its failure."""
    try:
        if release is not None:
            await complete(release)
    except KeysteadError as failed:
        if error is None:
            raise
        error.add_note(f"the release failed as well: {failed}")


class AsyncGuard(_AsyncGuard):
    __doc__ = GuardMethods.__doc__

    @awaited
    async def unlock(self) -> None:
        """Releases the lock. Unlocking it again does nothing. Raises `LockLost` if it had been lost before."""
        await self._release()
