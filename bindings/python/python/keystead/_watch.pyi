# bindings/generate writes this file from the annotations in _watch.py.

from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from types import TracebackType
from typing import Any, Self

from ._errors import KeysteadError
from ._native import Event, KeyValue
from ._values import Duration, Lag, Notice

class Watch:
    """A running watch. It reconnects by itself after failures.

    Iterating returns notices: `Events` (the changes of one revision), `Progress`, `Disconnected`, `Resumed`, `Reset`
    (pages of all current keys, when history was compacted or the cluster restored) and `Diff`. `events()` returns
    single changes instead. Several threads or tasks may read from one watch; each notice goes to one of them.
    """
    def __init__(self, native: Any) -> None: ...
    def cancel(self) -> None:
        """Cancels the watch and drops the notices that were not read. Never blocks."""
    def request_progress(self) -> int:
        """Requests a `Progress` notice, without waiting for it, and returns the store's current revision. The notice
        follows all changes up to that revision; `events` and `on_event` skip it. Another thread or task may be reading.
        """
    def lag(self) -> Lag:
        """How far the watch is behind the server: a `Lag`."""
    def next(self, timeout: Duration | None = None) -> Notice | None:
        """Waits for the next notice. Returns None when the watch has ended. Interrupting it loses no notice.

        Raises the error that ended the watch, once. Raises `DeadlineExceeded` if there was no notice within `timeout`
        seconds.
        """
    def next_batch(
        self, max_events: int = 1000, timeout: Duration | None = None, *, most: int | None = None
    ) -> list[Notice] | None:
        """Like `next`, but returns all notices that have arrived, up to `max_events` changes or slightly more: a list.
        `most` is an alias that overrides `max_events`.
        """
    def events(self, timeout: Duration | None = None) -> Iterator[Event]:
        """Iterates over single changes, each an `Event`. With `state_first` it begins with a put for each existing
        key. If the loop ends early, the next call of `events` continues with the next change.

        Raises `Compacted` if changes are missing. Iterating over the watch itself returns a `Reset` in that case.
        Raises `DeadlineExceeded` if it has waited `timeout` seconds for one change; the watch continues.
        """
    def on_event(
        self, callback: Callable[[Event], object], *, on_error: Callable[[KeysteadError], object] | None = None
    ) -> Self:
        """Calls `callback` with each of the `events`, in order and on a thread of its own, until the watch is cancelled.
        Returns this watch, which the application need not keep.

        An exception of `callback` is logged, and the next change is delivered. An error that ends the watch is logged
        and passed to `on_error`. With `state_first=True` and `on_gap="diff"`, a compaction is no such error.
        """
    def __iter__(self) -> Self: ...
    def __next__(self) -> Notice: ...
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncWatch:
    """A running watch. It reconnects by itself after failures.

    Iterating returns notices: `Events` (the changes of one revision), `Progress`, `Disconnected`, `Resumed`, `Reset`
    (pages of all current keys, when history was compacted or the cluster restored) and `Diff`. `events()` returns
    single changes instead. Several threads or tasks may read from one watch; each notice goes to one of them.
    """
    def __init__(self, native: Any) -> None: ...
    def cancel(self) -> None:
        """Cancels the watch and drops the notices that were not read. Never blocks."""
    def request_progress(self) -> Coroutine[Any, Any, int]:
        """Requests a `Progress` notice, without waiting for it, and returns the store's current revision. The notice
        follows all changes up to that revision; `events` and `on_event` skip it. Another thread or task may be reading.
        """
    def lag(self) -> Lag:
        """How far the watch is behind the server: a `Lag`."""
    async def next(self, timeout: Duration | None = None) -> Notice | None:
        """Waits for the next notice. Returns None when the watch has ended. Cancelling it loses no notice.

        Raises the error that ended the watch, once. Raises `DeadlineExceeded` if there was no notice within `timeout`
        seconds.
        """
    async def next_batch(
        self, max_events: int = 1000, timeout: Duration | None = None, *, most: int | None = None
    ) -> list[Notice] | None:
        """Like `next`, but returns all notices that have arrived, up to `max_events` changes or slightly more: a list.
        `most` is an alias that overrides `max_events`.
        """
    def events(self, timeout: Duration | None = None) -> AsyncIterator[Event]:
        """Iterates over single changes, each an `Event`. With `state_first` it begins with a put for each existing
        key. If the loop ends early, the next call of `events` continues with the next change.

        Raises `Compacted` if changes are missing. Iterating over the watch itself returns a `Reset` in that case.
        Raises `DeadlineExceeded` if it has waited `timeout` seconds for one change; the watch continues.
        """
    def on_event(
        self, callback: Callable[[Event], object], *, on_error: Callable[[KeysteadError], object] | None = None
    ) -> Self:
        """Calls `callback` with each of the `events`, in order and in a task of its own, until the watch is cancelled.
        Returns this watch, which the application need not keep.

        An exception of `callback` is logged, and the next change is delivered. An error that ends the watch is logged
        and passed to `on_error`. With `state_first=True` and `on_gap="diff"`, a compaction is no such error.
        Both functions may be async.
        """
    def __aiter__(self) -> Self: ...
    async def __anext__(self) -> Notice: ...
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class Scan:
    """The keys of a scan, in order and all at one revision. It reads nothing until the first key is requested."""
    def __init__(self, native: Any) -> None: ...
    def pages(self) -> Iterator[list[KeyValue]]:
        """Iterates over the remaining keys in pages, each a list of `KeyValue`."""
    def __iter__(self) -> Self: ...
    def __next__(self) -> KeyValue: ...

class AsyncScan:
    """The keys of a scan, in order and all at one revision. It reads nothing until the first key is requested."""
    def __init__(self, native: Any) -> None: ...
    def pages(self) -> AsyncIterator[list[KeyValue]]:
        """Iterates over the remaining keys in pages, each a list of `KeyValue`."""
    def __aiter__(self) -> Self: ...
    async def __anext__(self) -> KeyValue: ...
