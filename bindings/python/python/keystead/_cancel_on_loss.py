"""The body of an `async with`: cancels it when its lock or session is lost, and warns if it leaves a thread behind."""

import traceback

from ._modes import OnLoop

# The modules of `asyncio.to_thread` and of Django's `sync_to_async`.
_START_THREADS = {"asyncio.threads", "asgiref.sync"}


class CancelledOnLoss:
    """Runs during the body of an `async with` and cancels the body when its lock or session is lost."""

    __slots__ = ("_body", "_given_up", "_lost", "_requests", "_watcher")

    def __init__(self, lost, given_up):
        """`lost` is the native call that waits for the loss. `given_up` returns true if the body itself released the
        lock or closed the session.
        """
        import asyncio

        self._lost = False
        self._given_up = given_up
        self._body = asyncio.current_task()
        self._requests = self._body.cancelling()
        self._watcher = asyncio.ensure_future(self._watch(lost))

    async def _watch(self, lost):
        await OnLoop._run(lost)
        if not self._given_up():
            self._lost = True
            self._body.cancel()

    def end(self, error):
        """Ends the watching after the body has ended with `error`. Returns true if only this object cancelled the
        body.
        """
        import asyncio

        self._watcher.cancel()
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
