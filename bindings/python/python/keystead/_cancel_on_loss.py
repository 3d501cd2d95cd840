"""The body of an `async with`: cancels it when its lock or session is lost, and warns if it leaves a thread behind."""

import traceback
from collections.abc import Callable
from typing import Any

from ._modes import OnLoop

# The modules of `asyncio.to_thread` and of Django's `sync_to_async`.
_START_THREADS = {"asyncio.threads", "asgiref.sync"}
# Shorter than any pause that costs a healthy session its lease.
_CHECK_SECS = 0.5


class CancelledOnLoss:
    """Runs during the body of an `async with` and cancels the body when its lock or session is lost."""

    __slots__ = ("_body", "_given_up", "_lost", "_native", "_requests", "_timer", "_watcher")

    def __init__(self, native: Any, given_up: Callable[[], bool]) -> None:
        """`native` is the guard, the session or the job's run. `given_up` returns true if the body itself released the
        lock or closed the session.
        """
        import asyncio

        self._lost = False
        self._native, self._given_up = native, given_up
        self._body = asyncio.current_task()
        self._requests = self._body.cancelling()
        self._watcher = asyncio.ensure_future(self._watch(native.lost(None)))
        self._timer = self._body.get_loop().call_later(_CHECK_SECS, self._check)

    async def _watch(self, lost):
        await OnLoop._run(lost)
        self._cancel()

    def _check(self) -> None:
        """After a pause, the loop runs all due timers before the tasks that they wake. So this one cancels the body
        before its next step, whereas `_watch` needs several rounds of the loop.
        """
        if self._native.state[0] == "lost":
            self._cancel()
        elif not self._watcher.done():
            self._timer = self._body.get_loop().call_later(_CHECK_SECS, self._check)

    def _cancel(self) -> None:
        if not self._lost and not self._given_up():
            self._lost = True
            self._body.cancel()

    def end(self, error):
        """Ends the watching after the body has ended with `error`. Returns true if only this object cancelled the
        body.
        """
        import asyncio

        self._watcher.cancel()
        self._timer.cancel()
        if not self._lost:
            return False
        cancelled_by_others = self._body.uncancel() > self._requests
        return not cancelled_by_others and (error is None or isinstance(error, asyncio.CancelledError))


def warn_of_abandoned_thread(error, held, place):
    """Warns if `error` cancelled a body while that waited for a thread. `held` names what its block releases."""
    import asyncio

    if not isinstance(error, asyncio.CancelledError):
        return
    modules = [frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__)]
    if "keystead._guard" not in modules and not _START_THREADS.isdisjoint(modules):
        place.warn(f"the block was cancelled, so {held} ends while its thread may still work; use `run_in_thread`")
