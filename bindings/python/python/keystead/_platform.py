"""What the package does differently on Windows, whose default event loop has no `add_reader`."""

import contextlib
import selectors
import threading
import weakref
from typing import TYPE_CHECKING

from . import _native

if TYPE_CHECKING:
    import asyncio

# How often a relay checks whether its event loop was closed. asyncio does not announce that.
_CLOSED_CHECK_SECS = 1.0


def drain_when_readable(loop: "asyncio.AbstractEventLoop", queue: _native.Loop) -> None:
    """Makes `loop` drain `queue` whenever it has results. Does not keep `loop` alive."""
    try:
        loop.add_reader(queue.fileno(), queue.drain)
    except NotImplementedError:
        threading.Thread(target=_Relay(loop, queue).run, name="keystead-relay", daemon=True).start()


class _Relay:
    """Waits for a queue's descriptor in place of an event loop, and wakes the loop once for all results."""

    def __init__(self, loop: "asyncio.AbstractEventLoop", queue: _native.Loop) -> None:
        self._loop = weakref.ref(loop)
        self._queue = queue
        # The descriptor stays readable until the loop has drained the queue.
        self._drained = threading.Event()
        self._drained.set()

    def run(self) -> None:
        with selectors.DefaultSelector() as selector:
            selector.register(self._queue.fileno(), selectors.EVENT_READ)
            while self._is_open():
                if self._drained.wait(_CLOSED_CHECK_SECS) and selector.select(_CLOSED_CHECK_SECS):
                    self._drained.clear()
                    self._wake()

    def _is_open(self) -> bool:
        loop = self._loop()
        return loop is not None and not loop.is_closed()

    def _wake(self) -> None:
        if (loop := self._loop()) is not None:
            # The loop may have been closed just now.
            with contextlib.suppress(RuntimeError):
                loop.call_soon_threadsafe(self._drain)

    def _drain(self) -> None:
        try:
            self._queue.drain()
        finally:
            self._drained.set()
