"""Watches and scans, which return their results in parts."""

from __future__ import annotations

import collections
import itertools
import time
from collections.abc import AsyncIterator, Callable, Iterator
from types import TracebackType
from typing import Any, Self

from . import _background, _log, _native, _signal_safe
from ._errors import Closed, Compacted, Forked, KeysteadError
from ._modes import Blocking, OnLoop, Returns, awaited
from ._native import Event, KeyValue, Reset
from ._values import Duration, Lag, Notice


class WatchMethods:
    """A running watch. It reconnects by itself after failures.

    Iterating returns notices: `Events` (the changes of one revision), `Progress`, `Disconnected`, `Resumed`, `Reset`
    (pages of all current keys, when history was compacted or the cluster restored) and `Diff`. `events()` returns
    single changes instead. Several threads or tasks may read from one watch; each notice goes to one of them.
    """

    def __init__(self, native: Any) -> None:
        self._native = native
        self._cancelled = False
        # The changes that `events` has received and not yielded. They outlast a loop that ends early.
        self._unread: collections.deque[Event | Reset] = collections.deque()

    def cancel(self) -> None:
        """Cancels the watch and drops the notices that were not read. Never blocks."""
        self._cancelled = True
        self._native.cancel()
        self._unread.clear()

    def request_progress(self) -> Returns[int]:
        """Requests a `Progress` notice, without waiting for it, and returns the store's current revision. The notice
        follows all changes up to that revision; `events` and `on_event` skip it. Another thread or task may be reading.
        """
        return self._run(self._native.request_progress())

    def lag(self) -> Lag:
        """How far the watch is behind the server: a `Lag`."""
        lag = self._native.lag()
        return Lag(0, float("inf"), 0, False) if lag is None else Lag(*lag)

    def __repr__(self):
        lag = self.lag()
        return (
            f"<{type(self).__name__} at revision {lag.revision}, {'connected' if lag.connected else 'not connected'}>"
        )

    def _has_failed(self, error: KeysteadError) -> bool:
        """Ends a watch whose callback gets no more changes. Returns false if the application itself caused that."""
        self.cancel()
        if isinstance(error, Closed | Forked):
            return False
        _log.failure("a watch has ended, so its callback gets no more changes", error)
        return True

    def _receive(self, reserved: Any) -> bool:
        """Moves the changes of a reservation to `_unread`, in one native call. Returns false after the last one."""
        if reserved is not None:
            notices = itertools.chain.from_iterable(map(type(reserved).batch, [reserved]))
            self._unread.extend(itertools.chain.from_iterable(map(_native.changes, notices)))
        return reserved is not None

    def _unread_change(self) -> Event | None:
        try:
            change = _signal_safe.result(self._unread.popleft)
        except IndexError:
            return None
        if change.__class__ is Reset:
            raise Compacted(
                f"the changes before revision {change.revision} are no longer available ({change.cause}); "
                "iterate over the watch itself to get the current keys"
            )
        return change


def _time_limits(timeout: Duration | None) -> Iterator[float | None]:
    """The time that is left for each read of one wait. Notices without changes, such as `Progress`, do not extend it."""
    if timeout is None:
        return itertools.repeat(None)
    seconds = _native.seconds(timeout)
    deadline = time.monotonic() + seconds
    return itertools.chain([seconds], iter(lambda: max(0.0, deadline - time.monotonic()), None))


class Watch(WatchMethods, Blocking):
    __doc__ = WatchMethods.__doc__

    def next(self, timeout: Duration | None = None) -> Notice | None:
        """Waits for the next notice. Returns None when the watch has ended. Interrupting it loses no notice.

        Raises the error that ended the watch, once. Raises `DeadlineExceeded` if there was no notice within `timeout`
        seconds.
        """
        if (notice := _signal_safe.result(self._native.prefetched)) is not None:
            return notice
        return self._run(self._native.next_batch(1000, timeout), _signal_safe.first)

    def next_batch(
        self, max_events: int = 1000, timeout: Duration | None = None, *, most: int | None = None
    ) -> list[Notice] | None:
        """Like `next`, but returns all notices that have arrived, up to `max_events` changes or slightly more: a list.
        `most` is an alias that overrides `max_events`.
        """
        return self._run(self._native.next_batch(max_events if most is None else most, timeout), _signal_safe.batch)

    def events(self, timeout: Duration | None = None) -> Iterator[Event]:
        """Iterates over single changes, each an `Event`. With `state_first` it begins with a put for each existing
        key. If the loop ends early, the next call of `events` continues with the next change.

        Raises `Compacted` if changes are missing. Iterating over the watch itself returns a `Reset` in that case.
        Raises `DeadlineExceeded` if it has waited `timeout` seconds for one change; the watch continues.
        """
        limits = _time_limits(timeout)
        while self._unread or self._run(self._native.next_batch(1000, next(limits)), self._receive):
            if (change := self._unread_change()) is not None:
                yield change
                if timeout is not None:
                    limits = _time_limits(timeout)

    def on_event(
        self, callback: Callable[[Event], object], *, on_error: Callable[[KeysteadError], object] | None = None
    ) -> Self:
        """Calls `callback` with each of the `events`, in order and on a thread of its own, until the watch is cancelled.
        Returns this watch, which the application need not keep.

        An exception of `callback` is logged, and the next change is delivered. An error that ends the watch is logged
        and passed to `on_error`. With `state_first=True` and `on_gap="diff"`, a compaction is no such error.
        """
        for each in [callback] if on_error is None else [callback, on_error]:
            _background.check_callback(each, may_be_async=False)

        def deliver() -> None:
            try:
                for event in self.events():
                    if self._cancelled:
                        return
                    _background.call(callback, event)
            except KeysteadError as error:
                if self._has_failed(error) and on_error is not None:
                    _background.call(on_error, error)

        _background.on_thread("keystead-watch", deliver, missed="the callback of a watch")
        return self

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Notice:
        if (notice := self.next()) is None:
            raise StopIteration
        return notice

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.cancel()


class AsyncWatch(WatchMethods, OnLoop):
    __doc__ = WatchMethods.__doc__

    @awaited
    async def next(self, timeout: Duration | None = None) -> Notice | None:
        """Waits for the next notice. Returns None when the watch has ended. Cancelling it loses no notice.

        Raises the error that ended the watch, once. Raises `DeadlineExceeded` if there was no notice within `timeout`
        seconds.
        """
        if (notice := _signal_safe.result(self._native.prefetched)) is not None:
            return notice
        return await self._run(self._native.next_batch(1000, timeout), _signal_safe.first)

    @awaited
    async def next_batch(
        self, max_events: int = 1000, timeout: Duration | None = None, *, most: int | None = None
    ) -> list[Notice] | None:
        """Like `next`, but returns all notices that have arrived, up to `max_events` changes or slightly more: a list.
        `most` is an alias that overrides `max_events`.
        """
        return await self._run(
            self._native.next_batch(max_events if most is None else most, timeout), _signal_safe.batch
        )

    async def events(self, timeout: Duration | None = None) -> AsyncIterator[Event]:
        """Iterates over single changes, each an `Event`. With `state_first` it begins with a put for each existing
        key. If the loop ends early, the next call of `events` continues with the next change.

        Raises `Compacted` if changes are missing. Iterating over the watch itself returns a `Reset` in that case.
        Raises `DeadlineExceeded` if it has waited `timeout` seconds for one change; the watch continues.
        """
        limits = _time_limits(timeout)
        while self._unread or await self._run(self._native.next_batch(1000, next(limits)), self._receive):
            if (change := self._unread_change()) is not None:
                yield change
                if timeout is not None:
                    limits = _time_limits(timeout)

    def on_event(
        self, callback: Callable[[Event], object], *, on_error: Callable[[KeysteadError], object] | None = None
    ) -> Self:
        """Calls `callback` with each of the `events`, in order and in a task of its own, until the watch is cancelled.
        Returns this watch, which the application need not keep.

        An exception of `callback` is logged, and the next change is delivered. An error that ends the watch is logged
        and passed to `on_error`. With `state_first=True` and `on_gap="diff"`, a compaction is no such error.
        Both functions may be async.
        """
        for each in [callback] if on_error is None else [callback, on_error]:
            _background.check_callback(each, may_be_async=True)

        async def deliver() -> None:
            try:
                async for event in self.events():
                    if self._cancelled:
                        return
                    await _background.call_on_loop(callback, event)
            except KeysteadError as error:
                if self._has_failed(error) and on_error is not None:
                    await _background.call_on_loop(on_error, error)

        _background.in_task("keystead-watch", deliver)
        return self

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Notice:
        if (notice := await self.next()) is None:
            raise StopAsyncIteration
        return notice

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.cancel()


_first_page = _signal_safe.first_as(iter)


class Scan(Blocking):
    """The keys of a scan, in order and all at one revision. It reads nothing until the first key is requested."""

    def __init__(self, native: Any) -> None:
        self._native = native
        self._page = iter(())

    def pages(self) -> Iterator[list[KeyValue]]:
        """Iterates over the remaining keys in pages, each a list of `KeyValue`."""
        if rest := [*self._page]:
            yield rest
        while (page := self._run(self._native.next_batch(), _signal_safe.first)) is not None:
            yield page

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> KeyValue:
        while True:
            for kv in self._page:
                return kv
            if (page := self._run(self._native.next_batch(), _first_page)) is None:
                raise StopIteration
            self._page = page


class AsyncScan(OnLoop):
    __doc__ = Scan.__doc__

    def __init__(self, native: Any) -> None:
        self._native = native
        self._page = iter(())

    async def pages(self) -> AsyncIterator[list[KeyValue]]:
        """Iterates over the remaining keys in pages, each a list of `KeyValue`."""
        if rest := [*self._page]:
            yield rest
        while (page := await self._run(self._native.next_batch(), _signal_safe.first)) is not None:
            yield page

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> KeyValue:
        while True:
            for kv in self._page:
                return kv
            if (page := await self._run(self._native.next_batch(), _first_page)) is None:
                raise StopAsyncIteration
            self._page = page
