"""What makes a lock or a semaphore a context manager and a decorator.

`__enter__` gets a guard from `_acquirer.py` and keeps it in `HeldGuards`. `__exit__` takes the caller's guard from there,
and ends the block as `with guard:` would.
"""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Any, TypeVar

from ._acquirer import Acquirer, AsyncAcquirer, BlockingAcquirer, Request
from ._blocks import Site
from ._cleanup import cleanup_on_error
from ._guard import AsyncGuard, Guard
from ._held_guards import HeldGuards
from ._holding import Demand, Holding
from ._modes import Returns
from ._truth_warning import WarnsIfOnlyTested
from ._values import Duration

_Function = TypeVar("_Function", bound=Callable[..., Any])
_AsyncFunction = TypeVar("_AsyncFunction", bound=Callable[..., Coroutine[Any, Any, Any]])


class Lockable(Acquirer, WarnsIfOnlyTested):
    """A lock or a semaphore. It keeps a guard for each open block."""

    def __init__(self, request: Request, demand: Demand, timeout: Duration | None) -> None:
        self._request = request
        self._demand = demand
        self._timeout = timeout
        self._held_guards = HeldGuards()

    def _abandon_block(self, taken: list[Any], *_: object) -> None:
        if guard := self._held_guards.exit(taken):
            guard._release_in_background()

    def _discard(self, site: Site, guard: Holding) -> None:
        """Undoes an acquisition that was interrupted before the application got the lock."""
        guard._release_in_background()
        self._held_guards.discard(site)


class GuardedBlock(Lockable, BlockingAcquirer, contextlib.ContextDecorator):
    """A lock or a semaphore for threads."""

    def __call__(self, function: _Function) -> _Function:
        kind = self._demand.kind
        _refuse_generator(function, kind)
        if inspect.iscoroutinefunction(function):
            raise TypeError(f"an async function needs the {kind} of an AsyncClient: use client.aio.{kind}(...)")
        self._mark_used()
        return super().__call__(function)

    def __enter__(self) -> Guard:
        self._mark_used()
        site = Site()
        guard: Guard = self._acquire(self._request, self._demand, self._timeout, site)
        try:
            guard._begin_block(site, scoped=True)
            self._held_guards.begin(site, guard)
        except BaseException:
            self._discard(site, guard)
            raise
        return guard

    @cleanup_on_error(Lockable._abandon_block, taken=True)
    def __exit__(
        self,
        taken: list[Any],
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        acquired(self._held_guards.exit(taken))._end_block(error)


class GuardedBlockOnLoop(Lockable, AsyncAcquirer, contextlib.AsyncContextDecorator):
    """A lock or a semaphore for asyncio."""

    def __call__(self, function: _AsyncFunction) -> _AsyncFunction:  # type: ignore[override]
        kind = self._demand.kind
        _refuse_generator(function, kind)
        if not inspect.iscoroutinefunction(function):
            raise TypeError(f"a function that is not async needs the {kind} of a Client: use client.sync.{kind}(...)")
        self._mark_used()
        return super().__call__(function)

    async def __aenter__(self) -> AsyncGuard:
        self._mark_used()
        site = Site()
        guard: AsyncGuard = await self._acquire(self._request, self._demand, self._timeout, site)
        try:
            self._held_guards.begin(site, guard)
            guard._begin_block(site, scoped=True)
        except BaseException:
            self._discard(site, guard)
            raise
        return guard

    @cleanup_on_error(Lockable._abandon_block, taken=True)
    def __aexit__(
        self,
        taken: list[Any],
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> Returns[None]:
        released: Returns[None] = acquired(self._held_guards.exit(taken))._end_block(error)
        return released


def acquired(guard: Holding | None) -> Holding:
    """Raises `RuntimeError` if the caller has no guard to release."""
    if guard is None:
        raise RuntimeError("cannot release what the caller has not acquired through this object")
    return guard


def _refuse_generator(function: object, kind: str) -> None:
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"a {kind} cannot decorate a generator, whose body runs after the call: use `with` inside it")
