"""Starts background work so that it outlives the thread that starts it, also under gevent and eventlet.

A green thread runs only while the thread that spawned it runs its hub, and only the main thread is sure to do that. So
background work is green on the main thread, and gets a native thread everywhere else.
"""

import _thread
import os
import sys
import threading
import time
from collections.abc import Callable

from . import _green

_JOIN_POLL_SECS = 0.005

# Under gevent, `threading.main_thread()` stands for a green thread, so only native ids can be compared.
_main_id = threading.main_thread().native_id


def spawner() -> _green.Library | None:
    """The library that has replaced Python's threads with green ones, if the caller may spawn background work with it."""
    return _green.patcher() if _is_main() else None


def _is_main() -> bool:
    # On Linux the main thread has the id of its process, also after a fork that Python does not report.
    return threading.get_native_id() in (_main_id, os.getpid())


def native_lock() -> threading.Lock:
    """A lock that blocks the whole thread, even if `threading` was patched."""
    library = _green.patcher()
    lock: threading.Lock = library.original("allocate_lock")() if library else _thread.allocate_lock()
    return lock


class _NativeThread:
    """Stands in for a native `Thread` after `threading` was patched."""

    def __init__(self, library: _green.Library, name: str, work: Callable[[], None]) -> None:
        self._id: int | None = None
        self._is_alive = True
        library.prepare_hubs()
        library.original("start_new_thread")(self._run, (library, name, work))

    def _run(self, library: _green.Library, name: str, work: Callable[[], None]) -> None:
        try:
            self._id = threading.get_native_id()
            threading.current_thread().name = name
            library.run_with_hub(work)
        finally:
            self._is_alive = False

    def is_alive(self) -> bool:
        return self._is_alive

    def join(self) -> None:
        """Returns at once on the thread itself. It polls, because a native lock would block the caller's hub."""
        while self._is_alive and self._id != threading.get_native_id():
            time.sleep(_JOIN_POLL_SECS)


Thread = threading.Thread | _NativeThread


def start_native(name: str, work: Callable[[], None]) -> Thread:
    """Runs `work` on a native daemon thread, so it may block without yielding."""
    if library := _green.patcher():
        return _NativeThread(library, name, work)
    return _start_thread(name, work)


def start(name: str, work: Callable[[], None]) -> Thread:
    """Runs `work` on a daemon thread. Under gevent, that is green if the caller is on the main thread.

    Under eventlet it is always green, because `work` may wait for an `Event`, which no other native thread could set.
    """
    if _green.patcher() is _green.Gevent and not _is_main():
        return start_native(name, work)
    return _start_thread(name, work)


def _start_thread(name: str, work: Callable[[], None]) -> threading.Thread:
    thread = threading.Thread(target=work, name=name, daemon=True)
    thread.start()
    return thread


def _in_child() -> None:
    global _main_id
    _main_id = threading.get_native_id()


# Later, the thread that starts background work could meet the application's first hub on another thread.
if _library := _green.patcher():
    _library.prepare_hubs()

if sys.platform != "win32":
    # Unlike the handlers of `_forks.py`, this always runs on the thread that has forked.
    os.register_at_fork(after_in_child=_in_child)
