# bindings/generate writes this file from the annotations in _election.py.

import threading
from collections.abc import Awaitable, Callable, Coroutine
from types import TracebackType
from typing import Any, Self

from ._candidate import AsyncCandidate, Candidate
from ._guard import _AsyncGuard, _BlockingGuard
from ._modes import Opening
from ._native import KeyValue
from ._values import Data, Duration, LeaderEvent

class Leadership(_BlockingGuard):
    """The leadership of an election that this candidate has won. It is also a guard, with all methods of `Guard`. As
    a context manager it resigns at the end of the block.
    """
    @property
    def term(self) -> int:
        """The leader's term, a number that is higher for each later leader. It is also the fencing token."""
    def proclaim(self, value: Data) -> None:
        """Changes the value that observers of the election see. Raises `LockLost` if this candidate no longer leads;
        the value is then unchanged.
        """
    def resign(self) -> None:
        """Resigns, so that the next candidate leads. Resigning again does nothing. Raises `LockLost` if this
        candidate had lost the leadership before.
        """

class AsyncLeadership(_AsyncGuard):
    """The leadership of an election that this candidate has won. It is also a guard, with all methods of `Guard`. As
    a context manager it resigns at the end of the block.
    """
    @property
    def term(self) -> int:
        """The leader's term, a number that is higher for each later leader. It is also the fencing token."""
    def proclaim(self, value: Data) -> Coroutine[Any, Any, None]:
        """Changes the value that observers of the election see. Raises `LockLost` if this candidate no longer leads;
        the value is then unchanged.
        """
    async def resign(self) -> None:
        """Resigns, so that the next candidate leads. Resigning again does nothing. Raises `LockLost` if this
        candidate had lost the leadership before.
        """

class LeaderObserver:
    """The leaders of an election. Iterating returns `LeaderEvent`s until `close`. As a context manager it closes at the
    end of the block.
    """
    def __init__(self, native: Any) -> None: ...
    def next(self, timeout: Duration | None = None) -> LeaderEvent:
        """Waits for the next `LeaderEvent`. Raises `DeadlineExceeded` if there was none within `timeout` seconds, and
        `Closed` after `close`. After another error, such as `PermissionDenied`, the next call tries again.
        """
    def close(self) -> None:
        """Closes the observer, which ends the waits of all threads and tasks. Never blocks."""
    def __iter__(self) -> Self: ...
    def __next__(self) -> LeaderEvent: ...
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncLeaderObserver:
    """The leaders of an election. Iterating returns `LeaderEvent`s until `close`. As a context manager it closes at the
    end of the block.
    """
    def __init__(self, native: Any) -> None: ...
    def next(self, timeout: Duration | None = None) -> Coroutine[Any, Any, LeaderEvent]:
        """Waits for the next `LeaderEvent`. Raises `DeadlineExceeded` if there was none within `timeout` seconds, and
        `Closed` after `close`. After another error, such as `PermissionDenied`, the next call tries again.
        """
    def close(self) -> None:
        """Closes the observer, which ends the waits of all threads and tasks. Never blocks."""
    def __aiter__(self) -> Self: ...
    async def __anext__(self) -> LeaderEvent: ...
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class Election:
    """An election by name. Candidates lead in the order in which they campaigned. Candidates of Go's
    `concurrency.Election` with the same name take part in the same election.
    """
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(self, native: Any, client: Any) -> None: ...
    def campaign(self, value: Data, timeout: Duration | None = None) -> Leadership:
        """Campaigns with `value` and waits until this candidate is elected. Returns the leadership, which is a
        context manager.

        Raises `LockTimeout` if it was not elected within `timeout` seconds; it is then no longer a candidate.
        """
    def leader(self) -> KeyValue | None:
        """The current leader's `KeyValue`, with the value that it proclaimed last. None if there is no leader."""
    def observe(self) -> LeaderObserver:
        """Observes the election: iterating returns the current leader, then every change. The observer is a context
        manager.
        """
    def lead(
        self, value: Data, function: Callable[[Leadership, threading.Event], object], *, retry_refusals: bool = True
    ) -> Candidate:
        """Campaigns with `value` on a thread of its own, and calls `function(leadership, stop)` there whenever it is
        elected. Returns the candidate at once.

        The function must return soon after `stop` is set: the leadership is lost, or the candidate is being closed.
        When it returns or raises an exception, which is logged, the candidate resigns and campaigns again. It also
        outlasts outages and, with `retry_refusals`, what an operator can repair, such as a missing permission. It gives
        up if `value` is too large or the election's own `session` has ended: see `Candidate.error`.

        >>> def plan(leadership, stop):
        ...     while not stop.wait(10):
        ...         leadership.put("plan", "written by the leader")
        >>> with client.election("elections/scheduler").lead("10.0.0.1:8080", plan):
        ...     print("the application's other work")
        """

class AsyncElection:
    """An election by name. Candidates lead in the order in which they campaigned. Candidates of Go's
    `concurrency.Election` with the same name take part in the same election.
    """
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(self, native: Any, client: Any) -> None: ...
    def campaign(self, value: Data, timeout: Duration | None = None) -> Opening[AsyncLeadership]:
        """Campaigns with `value` and waits until this candidate is elected. Returns the leadership, which is a
        context manager.

        Raises `LockTimeout` if it was not elected within `timeout` seconds; it is then no longer a candidate.
        """
    def leader(self) -> Coroutine[Any, Any, KeyValue | None]:
        """The current leader's `KeyValue`, with the value that it proclaimed last. None if there is no leader."""
    def observe(self) -> AsyncLeaderObserver:
        """Observes the election: iterating returns the current leader, then every change. The observer is a context
        manager.
        """
    def lead(
        self, value: Data, function: Callable[[AsyncLeadership], Awaitable[object]], *, retry_refusals: bool = True
    ) -> AsyncCandidate:
        """Campaigns with `value` in a task of its own, and awaits `function(leadership)` there whenever it is elected.
        Returns the candidate at once.

        The function is cancelled when the leadership is lost or the candidate is closed. When it returns or raises an
        exception, which is logged, the candidate resigns and campaigns again. It also outlasts outages and, with
        `retry_refusals`, what an operator can repair, such as a missing permission. It gives up if `value` is too large
        or the election's own `session` has ended: see `AsyncCandidate.error`.

        >>> async def plan(leadership):
        ...     await leadership.put("plan", "written by the leader")
        ...     await leadership.lost()
        >>> async with client.election("elections/scheduler").lead("10.0.0.1:8080", plan):
        ...     print("the application's other work")
        """
