"""Threads and tasks that run the application's callbacks. None of them fails without a log record."""

import contextlib
import inspect
from collections.abc import Callable, Coroutine, Iterator
from typing import TYPE_CHECKING, Any

from . import _forks, _log, _native, _threads
from ._errors import Closed, Forked
from ._event_loop import is_own_cancellation, running_loop

if TYPE_CHECKING:
    import asyncio

# An event loop keeps only weak references to its tasks.
_tasks: set["asyncio.Task[None]"] = set()
# What a forked child may believe to be running.
_missed: dict[object, str] = {}


def on_thread(
    name: str, work: Callable[[], None], *, missed: str | None = None, native: bool = False
) -> _threads.Thread:
    """Runs `work` on a thread that does not keep the process alive. Unless it is `native`, it may be green.

    A child that is forked meanwhile warns that `missed` does not run there.
    """
    # With `run` as its key, `run` would refer to itself, and keep `work` alive until a garbage collection.
    key = object()

    def run() -> None:
        with logging_failure(f"the thread {name} has stopped"), contextlib.suppress(Closed, Forked):
            work()
        _missed.pop(key, None)

    if missed is not None:
        _missed[key] = missed
    return _threads.start_native(name, run) if native else _threads.start(name, run)


def in_task(name: str, work: Callable[[], Coroutine[Any, Any, None]]) -> "asyncio.Task[None]":
    """Runs `work` in a task of the running event loop."""

    async def run() -> None:
        with logging_failure(f"the task {name} has stopped"), contextlib.suppress(Closed, Forked):
            await work()

    task = running_loop().create_task(run(), name=name)
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)
    return task


def check_callback(callback: Any, *, may_be_async: bool) -> None:
    """Raises `TypeError` now for a callback that would fail, or do nothing, in the background."""
    if not callable(callback):
        raise TypeError(f"expected a callable, not {type(callback).__name__}")
    if inspect.iscoroutinefunction(callback) and not may_be_async:
        raise TypeError("an async function needs an event loop: use `client.aio`")


def call(callback: Callable[..., object], *args: object) -> None:
    """Calls a function of the application, and logs its exception."""
    with logging_failure(_raised(callback)):
        callback(*args)


async def call_on_loop(callback: Callable[..., object], *args: object) -> None:
    """Like `call`, for a function that may be async."""
    with logging_failure(_raised(callback)):
        if inspect.isawaitable(result := callback(*args)):
            await result


def _raised(callback: object) -> str:
    return f"the callback {getattr(callback, '__qualname__', type(callback).__name__)} raised an exception"


@contextlib.contextmanager
def logging_failure(message: str) -> Iterator[None]:
    """Logs the exception of a block and continues. Only Ctrl-C, an exit and the end of the task itself pass."""
    try:
        yield
    except (KeyboardInterrupt, GeneratorExit):
        raise
    except SystemExit as error:
        # On a thread it would end only that thread, without a word.
        _log.failure(message, error)
        raise
    except BaseException as error:
        # The timeouts of gevent and eventlet are no `Exception`, nor is the cancellation of something that was awaited.
        if is_own_cancellation(error):
            raise
        _log.failure(message, error)


def _in_child() -> None:
    for what in set(_missed.values()):
        _native.warn(f"{what} runs only in the parent process; start it after the fork if this process needs it")
    _missed.clear()


_forks.in_child(_in_child)
