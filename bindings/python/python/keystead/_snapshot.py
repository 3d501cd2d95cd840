"""Reads of several keys of a cache at one revision."""

from collections.abc import ItemsView, Iterable, Iterator, Mapping, ValuesView
from typing import Any

from ._native import KeyValue
from ._values import Data


class CacheSnapshot(Mapping[bytes | Any, KeyValue]):
    """Keys of a cache at one revision: a mapping from keys, `str` or `bytes`, to `KeyValue` that never changes."""

    revision: int
    """The revision of the keys."""

    def __init__(self, revision: int, kvs: Iterable[KeyValue]) -> None:
        self.revision = revision
        self._kvs = {kv.key: kv for kv in kvs}

    def __getitem__(self, key: Data) -> KeyValue:
        if not isinstance(key, str | bytes | bytearray):
            raise TypeError(f"expected str or bytes, not {type(key).__name__}")
        if (found := self._kvs.get(key.encode() if isinstance(key, str) else bytes(key))) is None:
            raise KeyError(key)
        return found

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._kvs)

    def __len__(self) -> int:
        return len(self._kvs)

    def __repr__(self) -> str:
        return f"<CacheSnapshot of {len(self)} keys at revision {self.revision}>"


class ItemsAtOneRevision(ItemsView[bytes, KeyValue]):
    """The items of a cache. The inherited loop would look up each key when it gets there."""

    _mapping: Any

    def __iter__(self) -> Iterator[tuple[bytes, KeyValue]]:
        return ((kv.key, kv) for kv in self._mapping._all())


class ValuesAtOneRevision(ValuesView[KeyValue]):
    """The values of a cache."""

    _mapping: Any

    def __iter__(self) -> Iterator[KeyValue]:
        return iter(self._mapping._all())

    def __contains__(self, value: object) -> bool:
        return value in self._mapping._all()
