"""Waits for native calls under gevent and eventlet, where a blocked thread would stop all its green threads.

Neither library is imported unless the application uses it. A thread without a hub has no green threads, and blocks.
"""

import os
import sys
import threading
import weakref
from collections.abc import Callable
from typing import Any

from . import _forks, _native
from ._cleanup import cleanup_on_error
from ._errors import Closed, Forked

# Each signal may end a reader. If this many end in a row without a result, they fail by themselves.
_MAX_FAILED_READERS = 100


class Gevent:
    """What the client needs of gevent."""

    @staticmethod
    def hub() -> Any:
        # The public `get_hub` would create one.
        get = getattr(sys.modules.get("gevent._hub_local"), "get_hub_if_exists", None)
        return get and get()

    @staticmethod
    def in_hub(hub: Any) -> bool:
        return sys.modules["greenlet"].getcurrent() is hub

    @staticmethod
    def patched_threads() -> bool:
        return "gevent.monkey" in sys.modules and bool(sys.modules["gevent.monkey"].is_module_patched("threading"))

    @staticmethod
    def original(name: str) -> Any:
        """A function of the module `_thread`, as it was before the patch."""
        return sys.modules["gevent.monkey"].get_original("_thread", name)

    @staticmethod
    def prepare_hubs() -> None:
        """Loads the settings for which the first hub would import a module.

        Two native threads deadlock if they do that at once: the patched lock of an import needs a hub to wait.
        """
        for setting in ("loop", "format_context"):
            getattr(sys.modules["gevent"].config, setting)

    @staticmethod
    def run_with_hub(work: Callable[[], None]) -> None:
        """Gives a new native thread a hub for `work`, and frees that at the end."""
        hub = sys.modules["gevent"].get_hub()
        try:
            # Without an active watcher, a wait for a lock of another thread would raise `LoopExit`.
            with hub.loop.async_() as watcher:
                watcher.start(lambda: None)
                work()
        finally:
            _calls.pop(hub, None)
            hub.destroy()
            # Its suspended greenlet would keep the frames of this thread alive.
            if not hub.dead:
                hub.throw()

    @staticmethod
    def spawn(work: Callable[[], None]) -> Any:
        return sys.modules["gevent"].spawn(work)

    @staticmethod
    def semaphore(value: int) -> Any:
        from gevent.lock import Semaphore  # type: ignore[import-untyped]

        return Semaphore(value)

    @staticmethod
    def wait_readable(descriptor: int, *, daemon: bool) -> None:
        hub = sys.modules["gevent"].get_hub()
        with hub.loop.io(descriptor, 1, ref=not daemon) as readable:
            hub.wait(readable)


class Eventlet:
    """What the client needs of eventlet."""

    @staticmethod
    def hub() -> Any:
        # The public `get_hub` would create one.
        return getattr(getattr(sys.modules.get("eventlet.hubs"), "_threadlocal", None), "hub", None)

    @staticmethod
    def in_hub(hub: Any) -> bool:
        return sys.modules["greenlet"].getcurrent() is hub.greenlet

    @staticmethod
    def patched_threads() -> bool:
        return "eventlet.patcher" in sys.modules and bool(sys.modules["eventlet.patcher"].is_monkey_patched("thread"))

    @staticmethod
    def original(name: str) -> Any:
        return getattr(sys.modules["eventlet.patcher"].original("_thread"), name)

    @staticmethod
    def prepare_hubs() -> None:
        """Does nothing, because eventlet leaves the locks of imports native."""

    @staticmethod
    def run_with_hub(work: Callable[[], None]) -> None:
        # eventlet creates one on demand.
        work()

    @staticmethod
    def spawn(work: Callable[[], None]) -> Any:
        return sys.modules["eventlet"].spawn_n(work)

    @staticmethod
    def semaphore(value: int) -> Any:
        return sys.modules["eventlet"].Semaphore(value)

    @staticmethod
    def wait_readable(descriptor: int, *, daemon: bool) -> None:
        # All waits of eventlet are daemons.
        sys.modules["eventlet.hubs"].trampoline(descriptor, read=True)


Library = type[Gevent] | type[Eventlet]
LIBRARIES: tuple[Library, ...] = (Gevent, Eventlet)


def wait(call: _native.Call) -> Any:
    """Runs a call and returns its result. Other green threads run meanwhile."""
    # A finalizer may make a call while the interpreter frees the hub.
    for library in () if sys.is_finalizing() else LIBRARIES:
        # The hub cannot yield. It runs callbacks, and at times signal handlers and finalizers.
        if (hub := library.hub()) is not None and not library.in_hub(hub):
            if (calls := _calls.get(hub)) is None:
                calls = _calls[hub] = _Calls(library)
            return calls.wait(call)
    return call.wait()


def patcher() -> Library | None:
    """The library that has replaced Python's threads with green ones, if any."""
    return next((library for library in LIBRARIES if library.patched_threads()), None)


def new_lock() -> Any:
    """A lock that may be held while a call waits."""
    for library in LIBRARIES:
        if library.hub() is not None:
            return library.semaphore(1)
    return threading.Lock()


def leave_to_parent(descriptor: int) -> None:
    """Replaces a descriptor in a forked child with a readable one, which ends its reader.

    eventlet shares its epoll instance with the parent. A reader that ended on the parent's descriptor would remove
    that from it, and the parent's reader would never wake again.
    """
    readable, writable = os.pipe()
    os.close(writable)
    os.dup2(readable, descriptor, inheritable=False)
    os.close(readable)


class _Future:
    """The result of a call, with the methods of an asyncio future that the native queue uses."""

    def __init__(self, ended: Any, waiting: set["_Future"]) -> None:
        self.ended = ended
        self.response: Any = None
        self.error: BaseException | None = None
        self._waiting = waiting

    def done(self) -> bool:
        return self not in self._waiting

    def set_result(self, response: Any) -> None:
        self.response = response
        self.ended.release()
        self._waiting.discard(self)

    def set_exception(self, error: BaseException) -> None:
        self.error = error
        self.set_result(None)


class _Calls:
    """The running calls of one hub. While there are some, a green thread reads their results from one descriptor."""

    def __init__(self, library: Library) -> None:
        self._library = library
        self._queue = _native.Loop()
        self._waiting: set[_Future] = set()
        # A green thread is false once it has ended, and with eventlet also until it has begun.
        self._reader: Any = None
        self._failed_readers = 0
        self._pid = os.getpid()

    def wait(self, call: _native.Call) -> Any:
        future = _Future(self._library.semaphore(0), self._waiting)
        tokens: list[int] = []
        try:
            self._waiting.add(future)
            # One native call, so that no signal handler can separate the call from its token.
            tokens.extend(map(self._queue.submit, [call], [future]))
            while future in self._waiting:
                if self._failed_readers > _MAX_FAILED_READERS:
                    self._failed_readers = 0
                    raise Closed("the hub cannot wait for the client's descriptor; the application may have closed it")
                if not self._reader:
                    self._reader = self._library.spawn(self._read)
                future.ended.acquire()
            if future.error is not None:
                raise future.error
            return future.response
        finally:
            # A traceback keeps this frame, and must not keep a lock that arrived together with a timeout.
            future.response = future.error = None
            if future in self._waiting:
                self._waiting.discard(future)
                if tokens and self._pid == os.getpid():
                    self._queue.cancel(tokens[0])
                    # Lets the reader end if this was the last call.
                    self._queue.wake()

    def leave_to_parent(self) -> None:
        leave_to_parent(self._queue.fileno())

    def _replace_reader(self) -> None:
        """Wakes the waiting calls, the first of which spawns another reader."""
        if self._reader is sys.modules["greenlet"].getcurrent():
            for future in list(self._waiting):
                future.ended.release()
            self._failed_readers += 1
            self._reader = None

    # The exception of a signal handler can end this green thread at any instruction, also before a `try`.
    @cleanup_on_error(_replace_reader)
    def _read(self) -> None:
        # eventlet allows only one reader of a descriptor, so one that was replaced or never recorded must end.
        if self._reader is not sys.modules["greenlet"].getcurrent():
            return
        while self._waiting and self._pid == os.getpid():
            self._library.wait_readable(self._queue.fileno(), daemon=False)
            if self._pid == os.getpid():
                self._queue.drain()
                self._failed_readers = 0
        # Unlike threads, green threads survive a fork. Their calls stay with the parent.
        for future in list(self._waiting):
            future.set_exception(Forked("the call belongs to the parent process"))
        self._reader = None


_calls: weakref.WeakKeyDictionary[Any, _Calls] = weakref.WeakKeyDictionary()
# The calls of the parent process. Keeping them here prevents a forked child from freeing them.
_of_parent: list[_Calls] = []


def _in_child() -> None:
    for calls in _calls.values():
        calls.leave_to_parent()
    _of_parent.extend(_calls.values())
    _calls.clear()


_forks.in_child(_in_child)
