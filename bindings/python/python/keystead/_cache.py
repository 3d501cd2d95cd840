"""A cache: a copy of a key range in memory that is kept up to date."""

from __future__ import annotations

from collections.abc import ItemsView, Iterator, Mapping, ValuesView
from types import TracebackType
from typing import Any, Self, TypeVar, overload

from . import _signal_safe
from ._errors import KeysteadError, Unavailable
from ._modes import Blocking, OnLoop, Returns, awaited
from ._native import KeyValue
from ._reopen_after_fork import ReopenedAfterFork
from ._snapshot import CacheSnapshot, ItemsAtOneRevision, ValuesAtOneRevision
from ._values import CacheNotice, Data, Duration, Lag

_T = TypeVar("_T")


# With `Any`, type checkers accept a `str` on the left of `in`.
class CacheMethods(ReopenedAfterFork, Mapping[bytes | Any, KeyValue]):
    """A copy of a key range in memory: a mapping from keys, `str` or `bytes`, to `KeyValue`.

    All keys are of one revision at any moment. Reading sends nothing and returns the keys as they were
    `lag().staleness` seconds ago. Call `sync()` to be sure that earlier writes are included.

    `snapshot()`, `dict(cache.items())` and each loop over `items()` or `values()` see one revision. `dict(cache)`,
    `{**cache}` and `for key in cache: cache[key]` look up each key separately, so they may see half a transaction, or
    raise `KeyError` for a key that was just deleted.

    As a context manager it closes at the end of the block. It also closes when it is garbage-collected. In a forked
    child, its first use waits until the keys are loaded again.
    """

    def __getitem__(self, key: Data) -> KeyValue:
        if (found := self._native.get(key)) is None:
            raise KeyError(key)
        return found

    def __contains__(self, key: object) -> bool:
        return self._native.get(key) is not None

    def __len__(self) -> int:
        return self._native.len()

    def __iter__(self) -> Iterator[bytes]:
        return iter([kv.key for kv in self._all()])

    def items(self) -> ItemsView[bytes, KeyValue]:
        """A view of the keys with their `KeyValue`s. Each loop over it sees one revision."""
        return ItemsAtOneRevision(self)

    def values(self) -> ValuesView[KeyValue]:
        """A view of the `KeyValue`s. Each loop over it sees one revision."""
        return ValuesAtOneRevision(self)

    def snapshot(self, *, prefix: Data | None = None) -> CacheSnapshot:
        """Copies all keys, or those with `prefix`, at one revision: a mapping that never changes. Sends no request."""
        return CacheSnapshot(*(self._native.all() if prefix is None else self.range(prefix=prefix)))

    def _all(self):
        return self._native.all()[1]

    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> tuple[int, list[KeyValue]]:
        """Reads some of the keys from memory, all at one revision: (revision, list of `KeyValue`)."""
        return self._native.range(key, end, prefix, from_key)

    def lag(self) -> Lag:
        """How far the cache is behind the server: a `Lag`."""
        return Lag(*self._native.lag())

    @property
    def error(self) -> KeysteadError | None:
        """Why the keys may be stale, such as `Unavailable` or `PermissionDenied`. None while they are current. The
        cache retries by itself. Sends no request.
        """
        return self._native.error()

    def sync(self) -> Returns[int]:
        """Waits until the cache contains every write that finished before this call. Returns the revision."""
        return self._run(self._native.sync())

    def reach(self, revision: int) -> Returns[None]:
        """Waits until the cache contains every write up to `revision`."""
        return self._run(self._native.reach(revision))

    def subscribe(self) -> CacheSubscription:
        """Returns a subscription to iterate over: first all keys, then every change."""
        return self._Subscription(self._native.subscribe())

    def close(self) -> None:
        """Closes the cache and its subscriptions and frees the memory. Later calls raise `Closed`. Closing it again
        does nothing. Never blocks.
        """
        self._close()

    def __repr__(self):
        try:
            kept = f"of {len(self)} keys"
        except Unavailable:
            kept = "that is not loaded"
        except KeysteadError:
            kept = "that is closed"
        return f"<{type(self).__name__} {kept}>"

    def __hash__(self) -> int:
        return object.__hash__(self)

    def __eq__(self, other: object) -> bool:
        return self is other


class Cache(CacheMethods, Blocking):
    __doc__ = CacheMethods.__doc__

    @overload
    def get(self, key: Data, default: None = None, *, linearizable: bool = False) -> KeyValue | None: ...
    @overload
    def get(self, key: Data, default: _T, *, linearizable: bool = False) -> KeyValue | _T: ...
    def get(self, key: Data, default: object = None, *, linearizable: bool = False) -> object:
        """Reads one key from memory, or returns `default`. With `linearizable=True` the result includes every write
        that finished before this call, which takes one request to the server.
        """
        found = self._run(self._native.get_linearizable(key)) if linearizable else self._native.get(key)
        return default if found is None else found

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


class AsyncCache(CacheMethods, OnLoop):
    __doc__ = CacheMethods.__doc__

    @overload
    def get(self, key: Data, default: None = None) -> KeyValue | None: ...
    @overload
    def get(self, key: Data, default: _T) -> KeyValue | _T: ...
    def get(self, key: Data, default: object = None) -> object:
        """Reads one key from memory, or returns `default`."""
        found = self._native.get(key)
        return default if found is None else found

    def get_linearizable(self, key: Data) -> Returns[KeyValue | None]:
        """Reads one key, or returns None. The result includes every write that finished before this call, which
        takes one request to the server.
        """
        return self._run(self._native.get_linearizable(key))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


class SubscriptionMethods:
    """The changes of a cache. Iterating returns `CacheNotice`s: first all keys, then every change.

    A reader that is too slow to receive every change gets all keys again. As a context manager it is cancelled at the
    end of the block.
    """

    def __init__(self, native: Any) -> None:
        self._native = native

    def cancel(self) -> None:
        """Cancels the subscription, which then returns nothing more. Never blocks."""
        self._native.cancel()

    def _prefetched(self) -> CacheNotice | None:
        for notice in map(_notice, iter(self._native.prefetched, None)):
            return notice
        return None


_notice = _signal_safe.record(CacheNotice)
_first = _signal_safe.first_as(_notice)


class CacheSubscription(SubscriptionMethods, Blocking):
    __doc__ = SubscriptionMethods.__doc__

    def next(self, timeout: Duration | None = None) -> CacheNotice | None:
        """Waits for the next `CacheNotice`. Returns None after `cancel`. Raises `DeadlineExceeded` after `timeout`
        seconds.
        """
        if (notice := self._prefetched()) is not None:
            return notice
        return self._run(self._native.next_batch(1000, timeout), _first)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> CacheNotice:
        if (notice := self.next()) is None:
            raise StopIteration
        return notice

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.cancel()


class AsyncCacheSubscription(SubscriptionMethods, OnLoop):
    __doc__ = SubscriptionMethods.__doc__

    @awaited
    async def next(self, timeout: Duration | None = None) -> CacheNotice | None:
        """Waits for the next `CacheNotice`. Returns None after `cancel`. Raises `DeadlineExceeded` after `timeout`
        seconds.
        """
        if (notice := self._prefetched()) is not None:
            return notice
        return await self._run(self._native.next_batch(1000, timeout), _first)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> CacheNotice:
        if (notice := await self.next()) is None:
            raise StopAsyncIteration
        return notice

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.cancel()


Cache._Subscription = CacheSubscription
AsyncCache._Subscription = AsyncCacheSubscription
