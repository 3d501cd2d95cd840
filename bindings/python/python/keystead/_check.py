"""Health checks, and the loops that run a check's function. The I/O thread keeps the time and waits for the response,
so a check also fails if its loop never gets a turn.
"""

import concurrent.futures
import contextlib
import dataclasses
import inspect
import os
import threading
import traceback
from collections.abc import Callable
from typing import Any

from . import _log, _threads
from ._errors import Closed, Forked
from ._event_loop import is_own_cancellation, running_loop
from ._modes import OnLoop, wait
from ._values import Duration

_THREAD_NAME = "keystead-check"


@dataclasses.dataclass(frozen=True)
class Check:
    """A health check with its options, for `register`.

    `probe` is a URL or a function without arguments. "http://" and "https://" pass with a status from 200 to 399,
    "tcp://HOST:PORT" if the port accepts a connection, "grpc://HOST:PORT[/SERVICE]" and "grpcs://" if gRPC's health
    service says SERVING. A function fails if it raises an exception or returns a false value other than None.

    The check runs once in each `interval` (2 s), and fails if it takes longer than `timeout` (2 s). The endpoint leaves
    the registry after `failure_threshold` (3) failures in a row, and returns after `success_threshold` (1) passes. The
    other options are for a URL with TLS, and mean the same as in `Client`.

    >>> keystead.Check("http://127.0.0.1:8000/health", interval="5s", failure_threshold=2)
    """

    probe: str | Callable[[], object]
    _: dataclasses.KW_ONLY
    interval: Duration | None = None
    timeout: Duration | None = None
    failure_threshold: int | None = None
    success_threshold: int | None = None
    ca: str | os.PathLike[str] | None = None
    cert: str | os.PathLike[str] | None = None
    key: str | os.PathLike[str] | None = None
    server_name: str | None = None
    insecure_skip_verify: bool = False

    def __post_init__(self) -> None:
        if not isinstance(self.probe, str) and not callable(self.probe):
            raise TypeError(f"expected a URL or a function as the check, not {type(self.probe).__name__}")


def native_options(check: Check) -> dict[str, Any]:
    """The keywords of the native `register_checked`."""
    options = {field.name: getattr(check, field.name) for field in dataclasses.fields(check) if field.name != "probe"}
    return options | {"url": check.probe if isinstance(check.probe, str) else None}


def start_thread(runner: Any, function: Callable[[], object]) -> None:
    """Runs a plain function whenever it is due. Under gevent and eventlet the thread is green, so a blocked hub fails."""
    if inspect.iscoroutinefunction(function):
        raise TypeError("an async check needs an event loop: register it with `await client.aio.register(...)`")
    if green := _threads.spawner():
        green.spawn(lambda: _run_green(runner, function))
    else:
        # A daemon thread does not keep the process alive while the function hangs.
        _threads.start_native(_THREAD_NAME, lambda: _run_blocking(runner, function))


def _run_blocking(runner: Any, function: Callable[[], object]) -> None:
    while runner.wait():
        runner.respond(_reason(_call(function)))


def _run_green(runner: Any, function: Callable[[], object]) -> None:
    # A green thread survives a fork. The check stays with the parent.
    with contextlib.suppress(Closed, Forked):
        while wait(runner.next()) is not None:
            result = _call(function)
            # Signal handlers raise these in the green thread that happens to run.
            if isinstance(result, KeyboardInterrupt | SystemExit):
                raise result
            runner.respond(_reason(result))


class CheckTask:
    """Runs a function whenever it is due, from a task of the running event loop, so a blocked loop fails."""

    def __init__(self, runner: Any, function: Callable[[], object]) -> None:
        # Kept beyond the task: without a runner, the check would fail between `cancel` and the withdrawal.
        self._runner = runner
        self._task = running_loop().create_task(_run_on_loop(runner, function), name=_THREAD_NAME)

    def cancel(self) -> None:
        """Ends the task. Any thread may call it."""
        # The loop may be closed.
        with contextlib.suppress(RuntimeError):
            self._task.get_loop().call_soon_threadsafe(self._task.cancel)


async def _run_on_loop(runner: Any, function: Callable[[], object]) -> None:
    with contextlib.suppress(Closed, Forked):
        while (timeout := await OnLoop._run(runner.next())) is not None:
            result = _call(function) if inspect.iscoroutinefunction(function) else await _call_on_thread(function)
            runner.respond(_reason(await _await(result, timeout) if inspect.isawaitable(result) else result))


async def _call_on_thread(function: Callable[[], object]) -> object:
    import asyncio

    # Not the loop's executor: `asyncio.run` and the interpreter's exit would wait for a function that hangs there.
    result: concurrent.futures.Future[object] = concurrent.futures.Future()
    result.set_running_or_notify_cancel()
    try:
        threading.Thread(target=lambda: result.set_result(_call(function)), name=_THREAD_NAME, daemon=True).start()
    except RuntimeError as refused:
        return refused
    try:
        return await asyncio.wrap_future(result)
    except asyncio.CancelledError:
        result.add_done_callback(_discard)
        raise


def _discard(done: concurrent.futures.Future[object]) -> None:
    # Python would warn that the coroutine was never awaited.
    if inspect.iscoroutine(result := done.result()):
        result.close()


async def _await(running: Any, timeout: float) -> object:
    """Returns the result of an async function, or its exception. Cancels it at the timeout."""
    import asyncio

    try:
        async with asyncio.timeout(timeout):
            return await running
    except asyncio.CancelledError as error:
        if is_own_cancellation(error):
            raise
        return error
    except Exception as error:
        return error


def _call(function: Callable[[], object]) -> object:
    """Returns the result of a function, or its exception. The timeouts of gevent and eventlet are no `Exception`."""
    try:
        return function()
    except BaseException as error:
        return error


def _reason(result: object) -> str | None:
    """Why a result or an exception fails the check. None if it passes."""
    if isinstance(result, BaseException):
        # A slow check is no mistake in its code.
        if not isinstance(result, TimeoutError):
            _log.mistake("a health check raised an exception", result)
        return "".join(traceback.format_exception_only(result)).strip()
    if inspect.iscoroutine(result):
        result.close()
        return "the check returned a coroutine, which was not awaited"
    try:
        return None if result is None or result else f"the check returned {result!r}"
    except Exception as error:
        return _reason(error)
