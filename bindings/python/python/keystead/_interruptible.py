"""Blocking calls that another thread can cancel."""

import concurrent.futures
import selectors
from typing import Any

from . import _green, _native
from ._errors import Closed


class Interruptible:
    """Runs the calls of one thread, until any thread calls `interrupt`."""

    def __init__(self) -> None:
        self._queue = _native.Loop()
        self._forks = _native.forks()
        self._interrupted = False

    def wait(self, call: _native.Call) -> Any:
        """Runs a call and returns its result. Raises `Closed` after `interrupt`."""
        future: concurrent.futures.Future[Any] = concurrent.futures.Future()
        token = self._queue.submit(call, future)
        while not future.done():
            if self._interrupted:
                self._queue.cancel(token)
                raise Closed("the call was interrupted")
            self._wait_readable()
            # A green thread survives a fork, and must not take the parent's results.
            if self._forks != _native.forks():
                raise Closed("the call belongs to the parent process")
            self._queue.drain()
        return future.result()

    def interrupt(self) -> None:
        """Cancels the running call, and all later ones."""
        self._interrupted = True
        self._queue.wake()

    def _wait_readable(self) -> None:
        if green := _green.patcher():
            green.wait_readable(self._queue.fileno(), daemon=False)
        else:
            with selectors.DefaultSelector() as selector:
                selector.register(self._queue.fileno(), selectors.EVENT_READ)
                selector.select()
