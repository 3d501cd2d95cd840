"""Elections."""

from __future__ import annotations

import functools
from typing import Any, Self

from ._claims import Demand
from ._guard import Taking, _AsyncGuard, _BlockingGuard
from ._modes import Blocking, OnLoop, Opens, Returns, awaited
from ._native import KeyValue
from ._rescue import let_go, rescued
from ._values import Data, LeaderEvent, Length


class LeadershipVerbs:
    """The leadership of an election that this candidate has won. It is also a guard, with all methods of `Guard`. As
    a context manager it resigns at the end of the block.
    """

    @property
    def term(self) -> int:
        """The leader's term, a number that is higher for each later leader. It is also the fencing token."""
        return self._native.fencing_token

    def proclaim(self, value: Data) -> Returns[None]:
        """Changes the value that observers of the election see. Raises `LockLost` if this candidate no longer leads;
        the value is then unchanged.
        """
        return self._run(self._native.proclaim(value))


class Leadership(LeadershipVerbs, _BlockingGuard):
    __doc__ = LeadershipVerbs.__doc__

    @rescued(let_go)
    def resign(self) -> None:
        """Resigns, so that the next candidate leads. Resigning again does nothing. Raises `LockLost` if this
        candidate had lost the leadership before.
        """
        self._release()


class AsyncLeadership(LeadershipVerbs, _AsyncGuard):
    __doc__ = LeadershipVerbs.__doc__
    _Blocking = Leadership

    @awaited
    async def resign(self) -> None:
        """Resigns, so that the next candidate leads. Resigning again does nothing. Raises `LockLost` if this
        candidate had lost the leadership before.
        """
        await self._release()


class ElectionVerbs(Taking):
    """An election by name. Candidates lead in the order in which they campaigned. Candidates of Go's
    `concurrency.Election` with the same name take part in the same election.
    """

    def __init__(self, native: Any, key_space: Any) -> None:
        self._native = native
        self._demand = Demand("leadership", key_space, native.name)

    def __repr__(self):
        return f"<{type(self).__name__} {self._native.name!r}>"

    def campaign(self, value: Data, timeout: Length | None = None) -> Opens[Leadership]:
        """Campaigns with `value` and waits until this candidate is elected. Returns the leadership, which is a
        context manager.

        Raises `LockTimeout` if it was not elected within `timeout` seconds; it is then no longer a candidate.
        """
        return self._take(functools.partial(self._native.campaign, value), self._demand, timeout)

    def leader(self) -> Returns[KeyValue | None]:
        """The current leader's `KeyValue`, with the value that it proclaimed last. None if there is no leader."""
        return self._run(self._native.leader())

    def observe(self) -> LeaderObserver:
        """Observes the election: iterating returns the current leader, then every change."""
        return self._Observer(self._native.observe())


class LeaderObserver(Blocking):
    """The leaders of an election. Iterating returns `LeaderEvent`s and never ends."""

    def __init__(self, native: Any) -> None:
        self._native = native

    def next(self, timeout: Length | None = None) -> LeaderEvent:
        """Waits for the next `LeaderEvent`. Raises `DeadlineExceeded` if there was none within `timeout` seconds."""
        return self._run(self._native.next(timeout), LeaderEvent._make)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> LeaderEvent:
        return self.next()


class AsyncLeaderObserver(OnLoop):
    __doc__ = LeaderObserver.__doc__

    def __init__(self, native: Any) -> None:
        self._native = native

    def next(self, timeout: Length | None = None) -> Returns[LeaderEvent]:
        """Waits for the next `LeaderEvent`. Raises `DeadlineExceeded` if there was none within `timeout` seconds."""
        return self._run(self._native.next(timeout), LeaderEvent._make)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> LeaderEvent:
        return await self.next()


class Election(ElectionVerbs, Blocking):
    __doc__ = ElectionVerbs.__doc__
    _Guard = Leadership
    _Observer = LeaderObserver


class AsyncElection(ElectionVerbs, OnLoop):
    __doc__ = ElectionVerbs.__doc__
    _Guard = AsyncLeadership
    _Observer = AsyncLeaderObserver
