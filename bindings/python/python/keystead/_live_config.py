"""A live configuration: the parsed value of one key, which a cache keeps current."""

from __future__ import annotations

import _thread
import contextlib
import time
import weakref
from collections.abc import Callable
from types import TracebackType
from typing import Any, Generic, Self, TypeVar

from . import _background, _forks, _log, _parsers
from ._config_follower import NAME, Follower
from ._errors import KeysteadError
from ._event_loop import current_loop
from ._modes import Blocking, OnLoop, wait
from ._native import Call
from ._values import Data

_T = TypeVar("_T")

# A child may be about to exec, or to close all descriptors as a daemon does, so it connects by itself only after this.
_SETTLE_AFTER_FORK_SECS = 1.0


class LiveConfigMethods(Generic[_T]):
    """The parsed value of one key, which follows every change. An invalid or deleted value is logged once, and the
    last good one stays.

    It closes with its client, and as a context manager at the end of the block. Without a callback, it also closes
    when it is garbage-collected. In a forked child, its first use waits up to half a second for the current value.
    """

    def __init__(self, follower: Follower, callback: Callable[[Any], object] | None) -> None:
        self._follower, self._callback = follower, callback
        if callback is None:
            weakref.finalize(self, follower.close).atexit = False

    @classmethod
    def _prepare(
        cls, key: Data, parse: Any, default: Any, callback: Any, opening: Callable[[], Call]
    ) -> tuple[Call, Callable[[Any], Self]]:
        """Returns the call that opens the cache, and the function that turns its result into a configuration."""
        _background.check_callback(parse, may_be_async=False)
        if callback is not None:
            _background.check_callback(callback, may_be_async=issubclass(cls, OnLoop))
        call = opening()

        def start(native: Any) -> Self:
            config = cls(Follower(key, _parsers.for_bytes(parse), default, lambda: wait(opening())), callback)
            config._start_callback()
            config._follower.start(native)
            return config

        return call, start

    @property
    def current(self) -> _T:
        """The last good value, also during an outage and after `close`. Sends no request."""
        return self._here().state[0]

    @property
    def error(self) -> KeysteadError | None:
        """Why `current` may differ from the stored value, or None: `InvalidArgument` with the parser's exception as
        its `__cause__`, `NotFound`, or the error of a cache, such as `Unavailable`. It is `DeadlineExceeded` while the
        parser or the callback has blocked for 10 s, and `Closed` once the updates have ended. Sends no request.
        """
        return self._here().error()

    def close(self) -> None:
        """Ends the updates. Closing it again does nothing. Never blocks."""
        self._follower.close()

    def _here(self) -> Follower:
        if self._follower.is_inherited():
            self._follower.resume(self._start_callback)
            self._follower.wait_until_loaded()
        return self._follower

    def __repr__(self):
        return f"<{type(self).__name__}: {self._follower.name}>"


class LiveConfig(LiveConfigMethods[_T], Blocking):
    __doc__ = LiveConfigMethods.__doc__

    def _start_callback(self) -> None:
        if (callback := self._callback) is not None:
            self._follower.on_change = lambda value: _background.call(callback, value)
            self._follower.on_end = lambda: _with_callback.discard(self)
            _with_callback.add(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


class AsyncLiveConfig(LiveConfigMethods[_T], OnLoop):
    __doc__ = LiveConfigMethods.__doc__

    def _start_callback(self) -> None:
        if self._callback is None:
            return
        if (loop := current_loop()) is None:
            self._follower.on_change = self._follower.on_end = lambda *_: None
            _log.warning(f"the callback of {self._follower.name} runs only in the parent: this child has no event loop")
            return

        import asyncio

        values: list[Any] = []
        woken = asyncio.Event()

        def post(value: Any) -> None:
            # A slow callback skips to the latest value, so nothing piles up.
            values[:] = [value]
            woken.set()

        def from_thread(function: Callable[..., object], *args: object) -> None:
            # The value also follows its key after the loop has been closed.
            with contextlib.suppress(RuntimeError):
                loop.call_soon_threadsafe(function, *args)

        async def deliver() -> None:
            while await woken.wait():
                woken.clear()
                await _background.call_on_loop(self._callback, values.pop())

        task = _background.in_task(NAME, deliver)
        self._follower.on_change = lambda value: from_thread(post, value)
        self._follower.on_end = lambda: from_thread(task.cancel)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


# An application may rely on the callback alone, and never read these in a forked child.
_with_callback: set[LiveConfig[Any]] = set()


def _resume_callbacks() -> None:
    time.sleep(_SETTLE_AFTER_FORK_SECS)
    for config in list(_with_callback):
        config._follower.resume(config._start_callback)


def _in_child() -> None:
    if _with_callback:
        # Unlike `Thread.start`, this does not wait, which would run other green threads in the middle of the fork.
        _thread.start_new_thread(_resume_callbacks, ())


_forks.in_child(_in_child)
