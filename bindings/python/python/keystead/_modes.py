"""The two ways to run a native call: blocking a thread, or in an event loop. Classes with the shared methods combine
with one of them.

`_run` runs a call. `_open` runs a call whose result is a context manager; in asyncio its result can be awaited or
entered. `_acquiring` is `_open` for a lock; given a demand, it first checks that the caller does not wait for itself.
`_finish` runs a call that releases something: it continues in the background if its task or green thread is cancelled.

A shared method is annotated with the classes for threads, and with `Returns` or `Opens` if it waits. From that,
`bindings/generate` writes the stubs of both classes.
"""

import asyncio
import functools
import inspect
import sys
import weakref
from collections.abc import Coroutine
from typing import Generic, NoReturn, TypeVar

from . import _green, _log, _native, _platform
from ._claims import suspect
from ._errors import KeysteadError

_T = TypeVar("_T")

_AWAIT_IS_MISSING = "`await` is missing: this is a call that has not run, not its result"


class Returns(Generic[_T]):
    """Annotates a method that waits. With threads it returns `_T`; in asyncio it returns a coroutine with that result."""


class Opens(Generic[_T]):
    """Like `Returns`, for a result that is a context manager. In asyncio the method returns an `Opening`."""


def wait(call, cancellable=True):
    """Runs a call and returns its result. Blocks the calling thread, or only the green thread if it is one."""
    if not _log.started:
        _log.start()
    return _green.wait(call, cancellable) if "greenlet" in sys.modules else call.wait()


class Blocking:
    """Blocks the calling thread. Other threads run meanwhile, and signals can interrupt it."""

    @staticmethod
    def _run(call, wrap=None):
        answer = wait(call)
        return answer if wrap is None else wrap(answer)

    _open = _run

    @staticmethod
    def _acquiring(call, wrap, demand):
        if demand is not None and (suspicion := suspect(demand)):
            try:
                for probe in suspicion.probes():
                    wait(probe)
            except KeysteadError:
                pass
            else:
                suspicion.report()
        return wrap(wait(call))

    @staticmethod
    def _finish(call):
        return wait(call, cancellable=False)


class OnLoop:
    """Completes a future of the running event loop."""

    @staticmethod
    def _run(call, wrap=None):
        return Awaited(_complete(call, wrap))

    @staticmethod
    def _open(call, wrap):
        return Opening(_complete(call, wrap))

    @staticmethod
    def _acquiring(call, wrap, demand):
        return Opening(_complete(call, wrap, demand))

    @staticmethod
    def _finish(call):
        # Inside a cancelled scope of anyio every `await` is cancelled, also that of `__aexit__`.
        return Awaited(_complete(call, None, cancellable=False))


async def _complete(call, wrap, demand=None, cancellable=True):
    if not _log.started:
        _log.start()
    # Checked here, because the call may run in another task than the one that created it.
    if demand is not None and (suspicion := suspect(demand)):
        try:
            for probe in suspicion.probes():
                await _complete(probe, None)
        except KeysteadError:
            pass
        else:
            suspicion.report()
    loop = asyncio.get_running_loop()
    queue = _queue(loop)
    future = loop.create_future()
    token = queue.submit(call, future)
    try:
        answer = await future
    except asyncio.CancelledError:
        if cancellable:
            queue.cancel(token)
        # The traceback keeps this frame, and must not keep a lock that arrived together with the cancellation.
        del future
        raise
    return answer if wrap is None else wrap(answer)


# Python prints it when a call was never awaited.
_complete.__qualname__ = "keystead call"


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

    async def __aenter__(self):
        self._opened = await self
        return await self._opened.__aenter__()

    async def __aexit__(self, kind, error, traceback):
        return await self._opened.__aexit__(kind, error, traceback)


def awaited(method):
    """Makes an `async` method return an `Awaited`, too. It still counts as a coroutine function."""

    @functools.wraps(method)
    def call(*given, **options):
        return Awaited(method(*given, **options))

    if sys.version_info >= (3, 12):
        return inspect.markcoroutinefunction(call)
    call._is_coroutine = asyncio.coroutines._is_coroutine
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


_platform.in_forked_child(_in_child)
