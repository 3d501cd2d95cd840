# bindings/generate writes this file from the annotations in _cache.py.

from collections.abc import Callable, Coroutine, ItemsView, Iterator, Mapping, ValuesView
from types import TracebackType
from typing import Any, Self, TypeVar, overload

from ._errors import KeysteadError
from ._native import Call, KeyValue
from ._snapshot import CacheSnapshot
from ._values import CacheNotice, Data, Duration, Lag

_T = TypeVar("_T")

class Cache(Mapping[bytes | Any, KeyValue]):
    """A copy of a key range in memory: a mapping from keys, `str` or `bytes`, to `KeyValue`.

    All keys are of one revision at any moment. Reading sends nothing and returns the keys as they were
    `lag().staleness` seconds ago. Call `sync()` to be sure that earlier writes are included.

    `snapshot()`, `dict(cache.items())` and each loop over `items()` or `values()` see one revision. `dict(cache)`,
    `{**cache}` and `for key in cache: cache[key]` look up each key separately, so they may see half a transaction, or
    raise `KeyError` for a key that was just deleted.

    As a context manager it closes at the end of the block. It also closes when it is garbage-collected. In a forked
    child, its first use waits until the keys are loaded again.
    """
    def __init__(self, native: Any, opening: Callable[[Any], Call]) -> None: ...
    def __getitem__(self, key: Data) -> KeyValue: ...
    def __contains__(self, key: object) -> bool: ...
    def __len__(self) -> int: ...
    def __iter__(self) -> Iterator[bytes]: ...
    def items(self) -> ItemsView[bytes, KeyValue]:
        """A view of the keys with their `KeyValue`s. Each loop over it sees one revision."""
    def values(self) -> ValuesView[KeyValue]:
        """A view of the `KeyValue`s. Each loop over it sees one revision."""
    def snapshot(self, *, prefix: Data | None = None) -> CacheSnapshot:
        """Copies all keys, or those with `prefix`, at one revision: a mapping that never changes. Sends no request."""
    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> tuple[int, list[KeyValue]]:
        """Reads some of the keys from memory, all at one revision: (revision, list of `KeyValue`)."""
    def lag(self) -> Lag:
        """How far the cache is behind the server: a `Lag`."""
    @property
    def error(self) -> KeysteadError | None:
        """Why the keys may be stale, such as `Unavailable` or `PermissionDenied`. None while they are current. The
        cache retries by itself. Sends no request.
        """
    def sync(self) -> int:
        """Waits until the cache contains every write that finished before this call. Returns the revision."""
    def reach(self, revision: int) -> None:
        """Waits until the cache contains every write up to `revision`."""
    def subscribe(self) -> CacheSubscription:
        """Returns a subscription to iterate over: first all keys, then every change."""
    def close(self) -> None:
        """Closes the cache and its subscriptions and frees the memory. Later calls raise `Closed`. Closing it again
        does nothing. Never blocks.
        """
    def __hash__(self) -> int: ...
    def __eq__(self, other: object) -> bool: ...
    @overload
    def get(self, key: Data, default: None = None, *, linearizable: bool = False) -> KeyValue | None:
        """Reads one key from memory, or returns `default`. With `linearizable=True` the result includes every write
        that finished before this call, which takes one request to the server.
        """
    @overload
    def get(self, key: Data, default: _T, *, linearizable: bool = False) -> KeyValue | _T:
        """Reads one key from memory, or returns `default`. With `linearizable=True` the result includes every write
        that finished before this call, which takes one request to the server.
        """
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncCache(Mapping[bytes | Any, KeyValue]):
    """A copy of a key range in memory: a mapping from keys, `str` or `bytes`, to `KeyValue`.

    All keys are of one revision at any moment. Reading sends nothing and returns the keys as they were
    `lag().staleness` seconds ago. Call `sync()` to be sure that earlier writes are included.

    `snapshot()`, `dict(cache.items())` and each loop over `items()` or `values()` see one revision. `dict(cache)`,
    `{**cache}` and `for key in cache: cache[key]` look up each key separately, so they may see half a transaction, or
    raise `KeyError` for a key that was just deleted.

    As a context manager it closes at the end of the block. It also closes when it is garbage-collected. In a forked
    child, its first use waits until the keys are loaded again.
    """
    def __init__(self, native: Any, opening: Callable[[Any], Call]) -> None: ...
    def __getitem__(self, key: Data) -> KeyValue: ...
    def __contains__(self, key: object) -> bool: ...
    def __len__(self) -> int: ...
    def __iter__(self) -> Iterator[bytes]: ...
    def items(self) -> ItemsView[bytes, KeyValue]:
        """A view of the keys with their `KeyValue`s. Each loop over it sees one revision."""
    def values(self) -> ValuesView[KeyValue]:
        """A view of the `KeyValue`s. Each loop over it sees one revision."""
    def snapshot(self, *, prefix: Data | None = None) -> CacheSnapshot:
        """Copies all keys, or those with `prefix`, at one revision: a mapping that never changes. Sends no request."""
    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> tuple[int, list[KeyValue]]:
        """Reads some of the keys from memory, all at one revision: (revision, list of `KeyValue`)."""
    def lag(self) -> Lag:
        """How far the cache is behind the server: a `Lag`."""
    @property
    def error(self) -> KeysteadError | None:
        """Why the keys may be stale, such as `Unavailable` or `PermissionDenied`. None while they are current. The
        cache retries by itself. Sends no request.
        """
    def sync(self) -> Coroutine[Any, Any, int]:
        """Waits until the cache contains every write that finished before this call. Returns the revision."""
    def reach(self, revision: int) -> Coroutine[Any, Any, None]:
        """Waits until the cache contains every write up to `revision`."""
    def subscribe(self) -> AsyncCacheSubscription:
        """Returns a subscription to iterate over: first all keys, then every change."""
    def close(self) -> None:
        """Closes the cache and its subscriptions and frees the memory. Later calls raise `Closed`. Closing it again
        does nothing. Never blocks.
        """
    def __hash__(self) -> int: ...
    def __eq__(self, other: object) -> bool: ...
    @overload
    def get(self, key: Data, default: None = None) -> KeyValue | None:
        """Reads one key from memory, or returns `default`."""
    @overload
    def get(self, key: Data, default: _T) -> KeyValue | _T:
        """Reads one key from memory, or returns `default`."""
    def get_linearizable(self, key: Data) -> Coroutine[Any, Any, KeyValue | None]:
        """Reads one key, or returns None. The result includes every write that finished before this call, which
        takes one request to the server.
        """
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class CacheSubscription:
    """The changes of a cache. Iterating returns `CacheNotice`s: first all keys, then every change.

    A reader that is too slow to receive every change gets all keys again. As a context manager it is cancelled at the
    end of the block.
    """
    def __init__(self, native: Any) -> None: ...
    def cancel(self) -> None:
        """Cancels the subscription, which then returns nothing more. Never blocks."""
    def next(self, timeout: Duration | None = None) -> CacheNotice | None:
        """Waits for the next `CacheNotice`. Returns None after `cancel`. Raises `DeadlineExceeded` after `timeout`
        seconds.
        """
    def __iter__(self) -> Self: ...
    def __next__(self) -> CacheNotice: ...
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncCacheSubscription:
    """The changes of a cache. Iterating returns `CacheNotice`s: first all keys, then every change.

    A reader that is too slow to receive every change gets all keys again. As a context manager it is cancelled at the
    end of the block.
    """
    def __init__(self, native: Any) -> None: ...
    def cancel(self) -> None:
        """Cancels the subscription, which then returns nothing more. Never blocks."""
    async def next(self, timeout: Duration | None = None) -> CacheNotice | None:
        """Waits for the next `CacheNotice`. Returns None after `cancel`. Raises `DeadlineExceeded` after `timeout`
        seconds.
        """
    def __aiter__(self) -> Self: ...
    async def __anext__(self) -> CacheNotice: ...
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...
