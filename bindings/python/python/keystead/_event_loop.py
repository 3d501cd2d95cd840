"""Finds the event loop of asyncio, and explains its absence.

asyncio is slow to import, and a blocking application does not need it. So this package imports it only inside
functions that run on an event loop. Code that may run without one asks this module.
"""

import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import asyncio


def current_loop() -> "asyncio.AbstractEventLoop | None":
    """The event loop of asyncio that runs the caller, if there is one."""
    # The function is also missing while another thread imports asyncio.
    find = getattr(sys.modules.get("asyncio"), "_get_running_loop", None)
    return None if find is None else find()


def running_loop() -> "asyncio.AbstractEventLoop":
    """Like `current_loop`, for a caller that needs one."""
    if (loop := current_loop()) is None:
        raise RuntimeError(
            "AsyncClient needs a running event loop of asyncio, and this thread has none; "
            "under trio or curio, call the methods of `client.sync` on a worker thread"
        )
    return loop


def current_task() -> "asyncio.Task[Any] | None":
    """The task of asyncio that runs the caller, if there is one."""
    if (loop := current_loop()) is None:
        return None
    import asyncio

    return asyncio.current_task(loop)


def is_own_cancellation(error: BaseException) -> bool:
    """Whether `error` cancels the caller's task, and not merely something that the task has awaited."""
    if (task := current_task()) is None:
        return False
    import asyncio

    return isinstance(error, asyncio.CancelledError) and task.cancelling() > 0
