"""The guard of a held lock, permit or leadership."""

from __future__ import annotations

from collections.abc import Sequence
from types import TracebackType
from typing import Any, Self

from ._blocks import Site
from ._claims import Claim
from ._errors import KeysteadError
from ._held import CancelledOnLoss
from ._kept import Kept
from ._modes import Blocking, OnLoop, Returns, awaited
from ._native import Compare, Op, PutResult, TxnResult
from ._values import Data, HasLease, Length, State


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
