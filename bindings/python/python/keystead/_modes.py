"""The two ways to run a native call: blocking a thread, or in an event loop. Classes with the shared methods combine
with one of them.

`_run` runs a call. `_open` runs a call whose result is a context manager; in asyncio its result can be awaited or
entered. `_finish` runs a call that releases something: it continues in the background if its caller is interrupted or
cancelled. `_acquirer.py` runs the calls that return a guard.

A shared method is annotated with the classes for threads, and with `Returns` or `Opens` if it waits. From that,
`bindings/generate` writes the stubs of both classes.
"""

import functools
import inspect
import sys
import types
import weakref
from collections.abc import Callable, Coroutine
from typing import Any, Generic, NoReturn, TypeVar

from . import _forks, _green, _log, _native, _platform
from ._cleanup import cleanup_on_error
from ._drop_warning import WarnsOnDrop
from ._event_loop import running_loop

_T = TypeVar("_T")

_AWAIT_IS_MISSING = "`await` is missing: this is a call that has not run, not its result"


class Returns(Generic[_T]):
    """Annotates a method that waits. With threads it returns `_T`; in asyncio it returns a coroutine with that result."""


class Opens(Generic[_T]):
    """Like `Returns`, for a result that is a context manager. In asyncio the method returns an `Opening`."""


def _begin() -> None:
    """Prepares this process for a call."""
    _forks.notice()
    if not _log.started:
        _log.start()


def wait(call: _native.Call) -> Any:
    """Runs a call and returns its result. Blocks the calling thread, or only the green thread if it is one."""
    _begin()
    return _green.wait(call) if "greenlet" in sys.modules else call.wait()


class Blocking:
    """Blocks the calling thread. Other threads run meanwhile, and signals can interrupt it."""

    @staticmethod
    def _run(call, wrap=None):
        response = wait(call)
        return response if wrap is None else wrap(response)

    _open = _run

    @staticmethod
    def _finish(call):
        return wait(call.detach())


class OnLoop:
    """Completes a future of the running event loop."""

    @staticmethod
    def _run(call, wrap=None):
        return Awaited(complete(call, wrap))

    @staticmethod
    def _open(call, wrap):
        return Opening(complete(call, wrap))

    @staticmethod
    def _finish(call):
        return Awaited(_finish(call))


async def complete(call: _native.Call, wrap: Callable[[Any], Any] | None = None) -> Any:
    """Runs a call on the running event loop, and returns its result."""
    _begin()
    loop = running_loop()
    queue = _queue(loop)
    future, tokens = loop.create_future(), []
    try:
        # One native call, so that no signal handler can separate the call from its token.
        tokens.extend(map(queue.submit, [call], [future]))
        response = await future
    except BaseException:
        # The traceback keeps this frame, and must not keep a lock that arrived together with the cancellation.
        del future
        if tokens:
            queue.cancel(tokens[0])
        raise
    return response if wrap is None else wrap(response)


async def _finish(call):
    # Inside a cancelled scope of anyio every `await` is cancelled, also that of `__aexit__`.
    return await complete(call.detach())


# Python prints it when a call was never awaited.
complete.__qualname__ = _finish.__qualname__ = "keystead call"


class Awaited(Coroutine):
    """A call that must be awaited. It is a coroutine without a truth value: the result of `try_lock` may be None, but
    its call would always be true.
    """

    __slots__ = ("_running",)

    def __init__(self, running):
        self._running = running

    def send(self, value):
        return self._running.send(value)

    def throw(self, *error):
        return self._running.throw(*error)

    def close(self):
        self._running.close()

    def __await__(self):
        return self._running.__await__()

    def __bool__(self):
        raise TypeError(_AWAIT_IS_MISSING)

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(f"no attribute {name!r}; {_AWAIT_IS_MISSING}")


class Opening(Awaited):
    """A call whose result is a context manager: `await` it, or enter it with `async with`. It is a coroutine, so it
    can also become a task.
    """

    __slots__ = ("_opened",)

    def _release_in_background(self, *_):
        if isinstance(self._opened, WarnsOnDrop):
            self._opened._release_in_background()

    async def __aenter__(self):
        self._opened = await self
        try:
            return await self._opened.__aenter__()
        except BaseException:
            self._release_in_background()
            raise

    @cleanup_on_error(_release_in_background)
    def __aexit__(self, kind, error, traceback):
        return self._opened.__aexit__(kind, error, traceback)


def awaited(method):
    """Makes an `async` method return an `Awaited`, too. It still counts as a coroutine function."""

    @functools.wraps(method)
    def call(*given, **options):
        return Awaited(method(*given, **options))

    if sys.version_info >= (3, 12):
        return inspect.markcoroutinefunction(call)
    if type(call) is not types.FunctionType:
        # A compiler such as Nuitka has made it, and its code cannot be replaced.
        return method
    # Python 3.11 has its marker in asyncio, which is slow to import. This flag changes only what `inspect` reports: an
    # instruction creates a coroutine, and `call` does not have it.
    call.__code__ = call.__code__.replace(co_flags=call.__code__.co_flags | inspect.CO_COROUTINE)
    return call


# The results queue of each event loop of this process, by the loop's id, because a loop may be unhashable.
_queues = {}
# Queues of the parent process. Keeping them here prevents a forked child from freeing them.
_of_parent = []


def _queue(loop):
    entry = _queues.get(id(loop))
    if entry is not None and entry[0]() is loop:
        return entry[1]
    queue = _native.Loop()
    _platform.drain_when_readable(loop, queue)
    number = id(loop)

    def forget(reference):
        if (known := _queues.get(number)) is not None and known[0] is reference:
            del _queues[number]

    _queues[number] = (weakref.ref(loop, forget), queue)
    return queue


def _in_child():
    global _queues
    _of_parent.append(_queues)
    _queues = {}


_forks.in_child(_in_child)
