# bindings/generate writes this file from the annotations in _guard.py.

from collections.abc import Callable, Coroutine, Sequence
from types import TracebackType
from typing import Any, Self, TypeVar

from . import _native
from ._blocks import Site
from ._holding import Demand, Holding
from ._native import Compare, Op, PutResult, TxnResult
from ._values import Data, Duration, HasLease, State

_T = TypeVar("_T")

class _LossCallbacks:
    """Distinguishes a loss from a release for the callbacks of a guard, even if the holder notices the loss first and
    releases.
    """
    def __init__(self, native: Any) -> None: ...
    def before_release(self) -> None: ...
    def are_due(self) -> bool:
        """Call it once the native `lost` has returned."""

class _BlockingGuard(Holding):
    @property
    def fencing_token(self) -> int:
        """A number that is higher for each later holder."""
    @property
    def key(self) -> bytes:
        """The key that represents the lock, as bytes."""
    @property
    def lease(self) -> int:
        """The id of the lease that the key is attached to."""
    @property
    def state(self) -> State:
        """Whether it is held now, according to the local clock: a `State`. Sends no request."""
    @property
    def held(self) -> bool:
        """Whether it is held now, according to the local clock. Sends no request."""
    def check(self) -> None:
        """Raises `LockLost` if it is no longer held, according to the local clock. Sends no request."""
    def lost(self, timeout: Duration | None = None) -> str:
        """Waits until it is lost or released. Returns the cause, one of those of `State.loss`.

        Raises `DeadlineExceeded` if it was still held after `timeout` seconds.
        """
    def put(self, key: Data, value: Data, *, lease: int | HasLease | None = None, prev_kv: bool = False) -> PutResult:
        """Writes one key if the lock is still held, atomically. Otherwise raises `LockLost` and writes nothing."""
    def txn(self, when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = ()) -> TxnResult:
        """Runs a transaction of at most 127 operations if the lock is still held, atomically. Otherwise raises
        `LockLost` and runs neither branch.
        """
    def on_lost(self, callback: Callable[[str], object]) -> None:
        """Calls `callback` with the cause, on a thread of its own, if this is lost before it is released."""
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class Guard(_BlockingGuard):
    """A held lock, permit or leadership.

    `put` and `txn` write only if it is still held, which the server checks. Writes to other systems should carry the
    `fencing_token`, so that those can reject an earlier holder.

    As a context manager it is released at the end of the block, which raises `LockLost` if it was lost in between. In
    asyncio the body is cancelled when it is lost. A guard that is garbage-collected is released in the background,
    with a `DroppedWarning`.
    """
    def unlock(self) -> None:
        """Releases the lock. Unlocking it again does nothing. Raises `LockLost` if it had been lost before."""

class _AsyncGuard(Holding):
    @property
    def fencing_token(self) -> int:
        """A number that is higher for each later holder."""
    @property
    def key(self) -> bytes:
        """The key that represents the lock, as bytes."""
    @property
    def lease(self) -> int:
        """The id of the lease that the key is attached to."""
    @property
    def state(self) -> State:
        """Whether it is held now, according to the local clock: a `State`. Sends no request."""
    @property
    def held(self) -> bool:
        """Whether it is held now, according to the local clock. Sends no request."""
    def check(self) -> None:
        """Raises `LockLost` if it is no longer held, according to the local clock. Sends no request."""
    def lost(self, timeout: Duration | None = None) -> Coroutine[Any, Any, str]:
        """Waits until it is lost or released. Returns the cause, one of those of `State.loss`.

        Raises `DeadlineExceeded` if it was still held after `timeout` seconds.
        """
    def put(
        self, key: Data, value: Data, *, lease: int | HasLease | None = None, prev_kv: bool = False
    ) -> Coroutine[Any, Any, PutResult]:
        """Writes one key if the lock is still held, atomically. Otherwise raises `LockLost` and writes nothing."""
    def txn(
        self, when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = ()
    ) -> Coroutine[Any, Any, TxnResult]:
        """Runs a transaction of at most 127 operations if the lock is still held, atomically. Otherwise raises
        `LockLost` and runs neither branch.
        """
    def __init__(self, native: _native.Guard, demand: Demand, site: Site) -> None: ...
    def on_lost(self, callback: Callable[[str], object]) -> None:
        """Calls `callback` with the cause, in a task of its own, if this is lost before it is released. It may be async."""
    async def run_in_thread(self, function: Callable[..., _T], /, *args: Any) -> _T:
        """Calls `function(guard, *args)` on a thread, as `asyncio.to_thread` does, and returns its result. `guard` is
        this one for threads; the function should stop when that is no longer `held`.

        No release takes effect before the function has returned, also if this task is cancelled.
        """
    async def __aenter__(self) -> Self: ...
    def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> Coroutine[Any, Any, None]: ...

class AsyncGuard(_AsyncGuard):
    """A held lock, permit or leadership.

    `put` and `txn` write only if it is still held, which the server checks. Writes to other systems should carry the
    `fencing_token`, so that those can reject an earlier holder.

    As a context manager it is released at the end of the block, which raises `LockLost` if it was lost in between. In
    asyncio the body is cancelled when it is lost. A guard that is garbage-collected is released in the background,
    with a `DroppedWarning`.
    """
    async def unlock(self) -> None:
        """Releases the lock. Unlocking it again does nothing. Raises `LockLost` if it had been lost before."""
