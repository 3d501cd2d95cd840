"""Runs the native call that acquires a lock, a permit, a leadership or a queue item, and returns its guard.

A wait without a timeout first looks up what its thread or event loop holds of the same lock. Only if there is something
does it read the stack, to check that the caller would not wait for itself.
"""

import contextlib
import functools
from collections.abc import Callable
from typing import Any

from . import _native
from ._blocks import Site
from ._deadlock import suspect_deadlock, warn_of_blocked_loop
from ._errors import DeadlineExceeded, KeysteadError, LockTimeout
from ._event_loop import running_loop
from ._holding import Demand, Holding, holdings_of
from ._modes import Awaited, Opening, complete, wait
from ._values import Duration

# Returns the native call for a timeout.
Request = Callable[[Duration | None], _native.Call]


class Acquirer:
    """An object whose methods return guards of the class `_Guard`. `site` is where the application has called."""

    _Guard: type[Holding]

    def _acquire(self, request: Request, demand: Demand, timeout: Duration | None, site: Site) -> Any:
        """Waits for `demand` and returns its guard. Raises `LockTimeout` after `timeout`."""
        raise NotImplementedError

    def _run_for_guard(self, call: _native.Call, demand: Demand, site: Site) -> Any:
        """Runs one call, and returns its guard or None. Releases the lock if it cannot deliver the guard."""
        raise NotImplementedError


class BlockingAcquirer(Acquirer):
    """Blocks the calling thread."""

    def _acquire(self, request: Request, demand: Demand, timeout: Duration | None, site: Site) -> Any:
        if timeout is None:
            if holdings_of(site.scheduler_id, demand) and (guard := self._check_deadlock(request, demand, site)):
                return guard
            if site.is_on_loop:
                with contextlib.suppress(DeadlineExceeded):
                    return self._run_for_guard(request(0), demand, site)
                warn_of_blocked_loop(demand, site)
        return self._run_for_guard(request(timeout), demand, site)

    def _run_for_guard(self, call: _native.Call, demand: Demand, site: Site) -> Any:
        if (native := wait(call)) is None:
            return None
        try:
            return self._Guard(native, demand, site)
        except BaseException:
            native.release_in_background()
            raise

    def _check_deadlock(self, request: Request, demand: Demand, site: Site) -> Any:
        """Reports that the caller would wait for itself. Returns the guard of a nested read that need not wait."""
        if (deadlock := suspect_deadlock(demand, blocking=True)) is None:
            return None
        if deadlock.behind_writer:
            with contextlib.suppress(LockTimeout):
                return self._run_for_guard(request(0), demand, site)
        try:
            for probe in deadlock.probes():
                wait(probe)
        except KeysteadError:
            return None
        deadlock.report()
        return None


class AsyncAcquirer(Acquirer):
    """Returns coroutines."""

    def _acquire(self, request: Request, demand: Demand, timeout: Duration | None, site: Site) -> Any:
        call, wrap = request(timeout), functools.partial(self._Guard, demand=demand, site=site)
        if timeout is None:
            return Opening(_await_unless_deadlocked(call, wrap, request, demand))
        return Opening(await_guard(call, wrap))

    def _run_for_guard(self, call: _native.Call, demand: Demand, site: Site) -> Any:
        return Awaited(await_guard(call, functools.partial(self._Guard, demand=demand, site=site)))


# Turns the native half of a guard into the guard.
_Wrap = Callable[[_native.Guard], Holding]


async def await_guard(call: _native.Call, wrap: _Wrap) -> Any:
    """Runs one call, and returns its guard or None. Releases the lock if it cannot deliver the guard."""
    if (native := await complete(call)) is None:
        return None
    try:
        return wrap(native)
    except BaseException:
        native.release_in_background()
        raise


async def _await_unless_deadlocked(call: _native.Call, wrap: _Wrap, request: Request, demand: Demand) -> Any:
    # Checked here, because the call may run in another task than the one that created it.
    if holdings_of(id(running_loop()), demand) and (guard := await _check_deadlock(wrap, request, demand)):
        return guard
    return await await_guard(call, wrap)


async def _check_deadlock(wrap: _Wrap, request: Request, demand: Demand) -> Any:
    """Like `BlockingAcquirer._check_deadlock`, for a task."""
    if (deadlock := suspect_deadlock(demand, blocking=False)) is None:
        return None
    if deadlock.behind_writer:
        with contextlib.suppress(LockTimeout):
            return await await_guard(request(0), wrap)
    try:
        for probe in deadlock.probes():
            await complete(probe)
    except KeysteadError:
        return None
    deadlock.report()
    return None


# Python prints it when a call was never awaited.
await_guard.__qualname__ = _await_unless_deadlocked.__qualname__ = "keystead call"
