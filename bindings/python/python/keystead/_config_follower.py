"""The state of a live configuration, and the thread that updates it.

Both clients use a thread, so the value outlives the event loop that opened it. A forked child starts a thread of its own.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable
from typing import Any, NoReturn

from . import _background, _forks, _log, _pickling, _threads
from ._cache import CacheSubscription
from ._errors import Closed, DeadlineExceeded, InvalidArgument, KeysteadError, NotFound, Unavailable
from ._native import forks
from ._values import CacheNotice, Data

NAME = "keystead-config"
# How long a forked child waits for the current value before it uses its parent's, as a resolver does.
_LOAD_AFTER_FORK_SECS = 0.5
_LOAD_POLL_SECS = 0.002
# After this long in the parser or the callback, `error` reports that the updates are held up.
_BLOCKED_SECS = 10.0
# Between a child's attempts to load the key, so that a missing permission does not keep the cluster busy.
_RETRY_SECS = 5.0


class Follower:
    """Follows one key. Its thread must not keep the public object alive, unless that has a callback."""

    def __init__(self, key: Data, parse: Callable[[bytes], Any], default: Any, reopen: Callable[[], Any]) -> None:
        """`default` is `...` if there is none. `reopen` returns a new native cache of the key."""
        text = key if isinstance(key, str) else bytes(key).decode(errors="replace")
        self.name = f'the configuration "{text}"'
        self._parse, self._open_cache = parse, reopen
        self.on_change: Callable[[Any], None] = lambda _: None
        self.on_end: Callable[[], None] = lambda: None
        # The value, and why it is not the stored one. They are replaced together.
        self.state: tuple[Any, KeysteadError | None] = default, None
        self.closed = False
        # The last value that was read, or None for a missing key.
        self._stored: object = ...
        self._cache: Any = None
        # Why a forked child has no cache.
        self._failure: KeysteadError | None = None
        self._forks = forks()
        # Which call of `resume` came first in each process, and the last process that has tried to load the key.
        self._resumers: dict[int, object] = {}
        self._loaded_in: int | None = None
        self._has_ended: Callable[[], bool] = lambda: False
        # When the thread began to process the current change.
        self._busy_since: float | None = None

    def start(self, native: Any) -> None:
        """Takes the first value from a new cache, and follows it."""
        changes = self._subscribe(native)
        try:
            self._load(native, changes)
        except BaseException:
            self.close()
            self.on_end()
            raise
        self._run_in_background(lambda: self._follow(changes))

    def _subscribe(self, native: Any) -> CacheSubscription:
        self._cache = native
        return CacheSubscription(native.subscribe())

    def _load(self, native: Any, changes: CacheSubscription) -> None:
        has_default = self.state[0] is not ...
        try:
            native.len()
        except Unavailable as cause:
            if has_default:
                return
            raise Unavailable(f"{self.name} has no default, and the cluster is unavailable") from cause
        try:
            # The first notice is in memory already.
            self._apply(next(changes))
        except (NotFound, InvalidArgument) as rejection:
            if not has_default:
                raise
            self._reject(rejection)

    def _follow(self, changes: CacheSubscription) -> None:
        process = forks()
        # `error` reports why the cache has ended.
        with contextlib.suppress(KeysteadError):
            for notice in changes:
                self._busy_since = time.monotonic()
                try:
                    is_new = self._apply(notice)
                except (NotFound, InvalidArgument) as rejection:
                    is_new = False
                    self._reject(rejection)
                self._loaded_in = process
                if is_new and not self.closed:
                    # A failure has been logged.
                    with contextlib.suppress(*_failures()):
                        self.on_change(self.state[0])
                self._busy_since = None
        # A green thread survives a fork, and its end is not that of the child's configuration.
        if process == forks():
            self.on_end()

    def _apply(self, notice: CacheNotice) -> bool:
        """Parses the value, and returns true, unless it has not changed."""
        values = [kv.value for kv in notice.kvs] + [it.value if it.kind == "put" else None for it in notice.events]
        stored = values[-1] if values else None
        if stored == self._stored:
            return False
        try:
            self.state = self._parsed(stored), None
        finally:
            # Set last, so that a child that is forked during the parse repeats it.
            self._stored = stored
        return True

    def _parsed(self, stored: bytes | None) -> Any:
        if stored is None:
            raise NotFound(f"{self.name} does not exist")
        try:
            return self._parse(stored)
        except _failures() as cause:
            # Only the cause has the parser's message, which may quote a secret.
            raise InvalidArgument(f"{self.name} is invalid: {type(cause).__name__}") from cause

    def _reject(self, rejection: KeysteadError) -> None:
        _log.warning(f"{rejection}; keeping the current value")
        # A traceback would keep the variables of all callers alive, such as their guards.
        for error in filter(None, (rejection, rejection.__cause__)):
            error.__traceback__ = None
        self.state = self.state[0], rejection

    def error(self) -> KeysteadError | None:
        if self.closed:
            return Closed(f"{self.name} was closed")
        return (self._failure if self._cache is None else self._cache.error()) or self._stall() or self.state[1]

    def _stall(self) -> KeysteadError | None:
        """Why the thread does not take the cache's changes."""
        if self._has_ended():
            return Closed(f"{self.name} is no longer updated: its thread was killed, or ended by an exception")
        if (since := self._busy_since) is not None and (busy := time.monotonic() - since) > _BLOCKED_SECS:
            return DeadlineExceeded(f"{self.name} is not updated: its parser or callback has blocked for {busy:.0f} s")
        return None

    def is_inherited(self) -> bool:
        return self._forks != forks() and not self.closed

    def resume(self, prepare: Callable[[], None]) -> None:
        """Begins to follow the key in a forked child, unless another thread has. Calls `prepare` before."""
        claim = object()
        if not self.is_inherited() or self._resumers.setdefault(forks(), claim) is not claim:
            return
        try:
            _forks.notice()
            prepare()
            self._cache, self._failure = None, Unavailable(f"{self.name} has not been loaded since the fork")
            self._run_in_background(self._reopen)
        except BaseException:
            del self._resumers[forks()]
            raise

    def wait_until_loaded(self) -> None:
        """Waits briefly for the current value after `resume`."""
        # It polls, because a patched `Event` does not reliably wake another native thread.
        limit = time.monotonic() + _LOAD_AFTER_FORK_SECS
        while self._loaded_in != forks() and self.is_inherited() and time.monotonic() < limit:
            time.sleep(_LOAD_POLL_SECS)
        self._forks = forks()

    def _run_in_background(self, work: Callable[[], None]) -> None:
        # In a forked child, these are still about the parent's thread.
        self._has_ended, self._busy_since = lambda: False, None
        self._has_ended = _in_background(work)

    def _reopen(self) -> None:
        process = forks()
        while process == forks() and not self.closed and not isinstance(self._failure, Closed):
            try:
                changes = self._subscribe(self._open_cache())
            except KeysteadError as failure:
                if not isinstance(failure, Closed) and failure.args != getattr(self._failure, "args", ()):
                    _log.warning(f"cannot load {self.name} after the fork; retrying: {failure}")
                self._failure, self._loaded_in = failure, process
                time.sleep(_RETRY_SECS)
            else:
                # `close` may have missed the new cache.
                if self.closed:
                    self.close()
                self._follow(changes)
                return

    def close(self) -> None:
        self.closed = True
        if self._cache is not None:
            self._cache.close()

    def __reduce__(self) -> NoReturn:
        _pickling.refuse("a live configuration", self)


def _failures() -> tuple[type[BaseException], ...]:
    """What a parser or callback may raise without ending the updates.

    On the follower's thread, `sys.exit` would only freeze the value. Elsewhere it may come from a signal handler.
    """
    return (Exception, SystemExit) if threading.current_thread().name == NAME else (Exception,)


def _in_background(work: Callable[[], None]) -> Callable[[], bool]:
    """Starts `work`, and returns a function that reports whether it has ended in any way."""
    if green := _threads.spawner():
        # A patched `Thread` would print a KeyError when it ends in a forked child. A fork may also precede the start.
        process = forks()
        spawned = green.spawn(lambda: work() if process == forks() else None)
        return lambda: spawned.dead

    thread = _background.on_thread(NAME, work, native=True)
    return lambda: not thread.is_alive()
