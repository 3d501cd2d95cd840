"""Sessions, and leases that the client does not renew by itself."""

from __future__ import annotations

from collections.abc import Callable
from types import TracebackType
from typing import Any, Self

from . import _background
from ._cancel_on_loss import CancelledOnLoss
from ._cleanup import cleanup_on_error, release_in_background
from ._drop_warning import WarnsOnDrop
from ._errors import SessionLost
from ._modes import Blocking, OnLoop, Returns, wait
from ._native import Header, PutResult
from ._values import Data, Duration, State, TimeToLive


class SessionMethods(WarnsOnDrop):
    """A lease that the client keeps alive. The keys attached to it are deleted when the session closes or this
    process dies.

    As a context manager it closes at the end of the block, which raises `SessionLost` if the session was lost in
    between. In asyncio the body is cancelled when it is lost. A session also closes when it is garbage-collected,
    with a `DroppedWarning`.
    """

    def __init__(self, native: Any, place: Any) -> None:
        self._native = native
        self._place = place
        self._closed = False

    @property
    def lease(self) -> int:
        """The id of the session's lease."""
        return self._native.lease

    @property
    def ttl(self) -> float:
        """The TTL that the server granted, in seconds."""
        return self._native.ttl

    @property
    def state(self) -> State:
        """Whether the lease is valid now, according to the local clock: a `State`. Sends no request."""
        return State(*self._native.state)

    @property
    def remaining(self) -> float:
        """How many seconds the lease stays valid if no further renewal succeeds; 0 if it is lost."""
        return self._native.remaining

    def lost(self, timeout: Duration | None = None) -> Returns[str]:
        """Waits until the session is lost. Returns the cause, one of those of `State.loss`. Unless this process is
        paused, it returns before the server lets the lease expire.

        Raises `DeadlineExceeded` if it was still valid after `timeout` seconds.
        """
        return self._run(self._native.lost(timeout))

    def put(self, key: Data, value: Data) -> Returns[PutResult]:
        """Writes a key that is deleted when the session ends. Raises `LeaseNotFound` if it has ended."""
        return self._run(self._native.put(key, value))

    def close(self) -> Returns[None]:
        """Closes the session and deletes the keys attached to it, which also releases its locks. Closing it again does
        nothing.
        """
        self._closed = True
        return self._finish(self._native.close())

    def __repr__(self):
        state = "closed" if self._closed else self.state.name
        return f"<{type(self).__name__} with lease {self.lease:x}, {state}>"

    def _dropped(self):
        if self._closed or self.state.loss is not None:
            return None
        return f"the session with lease {self.lease:x} is closed and its keys are deleted"

    def _release_in_background(self):
        if self._loss() is None:
            self._closed = True
            self._native.close().detach()

    def _share(self):
        """The native session, for an object that keeps it open."""
        self._place = None
        return self._native

    def _loss(self):
        return None if self._closed else self.state.loss


def _lost(loss):
    return SessionLost(f"the session was lost: {loss}")


class Session(SessionMethods, Blocking):
    __doc__ = SessionMethods.__doc__

    def on_lost(self, callback: Callable[[str], object]) -> None:
        """Calls `callback` with the cause when the session is lost or closed, on a thread of its own."""
        _background.check_callback(callback, may_be_async=False)
        native = self._share()
        _background.on_thread("keystead-on-lost", lambda: _background.call(callback, wait(native.lost(None))))

    def __enter__(self) -> Self:
        return self

    @cleanup_on_error(release_in_background)
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if (loss := self._loss()) is not None:
            if kind is None:
                raise _lost(loss)
            return
        self.close()


class AsyncSession(SessionMethods, OnLoop):
    __doc__ = SessionMethods.__doc__

    def __init__(self, native: Any, place: Any) -> None:
        super().__init__(native, place)
        self._body = None

    async def __aenter__(self) -> Self:
        self._body = CancelledOnLoss(self._native, lambda: self._closed)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        cancelled = self._body.end(error)
        if (loss := self._loss()) is not None:
            if cancelled or kind is None:
                raise _lost(loss) from error
            return
        await self.close()


class LeaseMethods:
    """A lease that the client does not renew by itself. It expires after its TTL, counted from the last
    `keep_alive`.
    """

    lease: int
    ttl: float

    def __init__(self, client: Any, lease: int, ttl: float) -> None:
        self._client = client
        self.lease = lease
        self.ttl = ttl

    @property
    def id(self) -> int:
        """The lease's id, with which any client can renew, inspect or revoke it. `lease` is the same number."""
        return self.lease

    def keep_alive(self) -> Returns[float]:
        """Renews the lease once. Returns its remaining seconds. Raises `LeaseNotFound`."""
        return self._run(self._client.keep_alive_once(self.lease))

    def time_to_live(self, *, keys: bool = False) -> Returns[TimeToLive]:
        """Reads the remaining time of the lease and, with `keys=True`, the keys that are attached to it: a
        `TimeToLive`.
        """
        return self._run(self._client.time_to_live(self.lease, keys), TimeToLive._make)

    def revoke(self) -> Returns[Header]:
        """Revokes the lease and deletes the keys that are attached to it. Raises `LeaseNotFound`."""
        return self._run(self._client.revoke(self.lease))

    def __repr__(self):
        return f"<{type(self).__name__} {self.lease:x} of {self.ttl:g} s>"


class Lease(LeaseMethods, Blocking):
    __doc__ = LeaseMethods.__doc__


class AsyncLease(LeaseMethods, OnLoop):
    __doc__ = LeaseMethods.__doc__


def native_session(session: object) -> Any:
    """The native half of the `session` argument of a lock or a claim."""
    if session is None:
        return None
    if not isinstance(session, SessionMethods):
        raise TypeError(f"expected a session from Client.session(), not {type(session).__name__}")
    return session._share()
