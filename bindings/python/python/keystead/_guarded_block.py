"""What makes a lock or a semaphore a context manager and a decorator."""

from __future__ import annotations

import contextlib
import inspect
from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Any, TypeVar

from ._blocks import Site
from ._cleanup import cleanup_on_error
from ._guard import Acquirable, AsyncGuard, Guard
from ._held_guards import HeldGuards
from ._modes import Returns
from ._values import Duration

_Function = TypeVar("_Function", bound=Callable[..., Any])
_AsyncFunction = TypeVar("_AsyncFunction", bound=Callable[..., Coroutine[Any, Any, Any]])


class GuardedBlockMethods(Acquirable):
    """Keeps a guard for each open block. A subclass has `_lock(timeout)`, which returns a guard."""

    _held_guards: HeldGuards
    _timeout: Duration | None

    def _abandon_block(self, taken, *_):
        if guard := self._held_guards.exit(taken):
            guard._release_in_background()

    def _discard(self, site, guard):
        """Undoes an acquisition that was interrupted before the application got the lock."""
        guard._release_in_background()
        self._held_guards.discard(site)


def acquired(guard):
    if guard is None:
        raise RuntimeError("cannot release what the caller has not acquired through this object")
    return guard


def _refuse_generator(function, kind):
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"a {kind} cannot decorate a generator, whose body runs after the call: use `with` inside it")


class GuardedBlock(contextlib.ContextDecorator):
    def __call__(self, function: _Function) -> _Function:
        kind = self._demand.kind
        _refuse_generator(function, kind)
        if inspect.iscoroutinefunction(function):
            raise TypeError(f"an async function needs the {kind} of an AsyncClient: use client.aio.{kind}(...)")
        self._mark_used()
        return super().__call__(function)

    def __enter__(self) -> Guard:
        guard = self._lock(self._timeout)
        # Reading the stack is the dearest step in Python, so the block shares the site of its acquisition.
        site = guard._holding.site
        try:
            guard._begin_block(site)
            self._held_guards.begin(site, guard)
        except BaseException:
            self._discard(site, guard)
            raise
        return guard

    @cleanup_on_error(GuardedBlockMethods._abandon_block, taken=True)
    def __exit__(
        self,
        taken: list[Any],
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        return acquired(self._held_guards.exit(taken)).__exit__(kind, error, traceback)


class GuardedBlockOnLoop(contextlib.AsyncContextDecorator):
    def __call__(self, function: _AsyncFunction) -> _AsyncFunction:
        kind = self._demand.kind
        _refuse_generator(function, kind)
        if not inspect.iscoroutinefunction(function):
            raise TypeError(f"a function that is not async needs the {kind} of a Client: use client.sync.{kind}(...)")
        self._mark_used()
        return super().__call__(function)

    async def __aenter__(self) -> AsyncGuard:
        site = Site()
        guard = await self._lock(self._timeout)
        try:
            self._held_guards.begin(site, guard)
            return await guard.__aenter__()
        except BaseException:
            self._discard(site, guard)
            raise

    @cleanup_on_error(GuardedBlockMethods._abandon_block, taken=True)
    def __aexit__(
        self,
        taken: list[Any],
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> Returns[None]:
        return acquired(self._held_guards.exit(taken)).__aexit__(kind, error, traceback)
