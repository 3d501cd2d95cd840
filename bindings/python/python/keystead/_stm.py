"""One run of a function in a software transaction."""

from __future__ import annotations

from typing import Any

from ._modes import Blocking, OnLoop, Returns
from ._values import Data, HasLease


class StmMethods:
    """The reads and writes of a function that runs with `Client.stm`. Reads see earlier writes of the same run. The
    writes are committed when the function returns; after that this object cannot be used.
    """

    def __init__(self, native: Any) -> None:
        self._native = native

    def get(self, key: Data) -> Returns[bytes | None]:
        """Reads the value of a key. Returns None if the key does not exist."""
        return self._run(self._native.get(key))

    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Returns[list[tuple[bytes, bytes]]]:
        """Reads a range of keys: a list of (key, value) pairs. A key that another client adds to the range before
        the commit is a conflict, too.
        """
        return self._run(self._native.range(key, end, prefix, from_key))

    def put(self, key: Data, value: Data, *, lease: int | HasLease | None = None) -> None:
        """Writes a key at the commit. `lease` is a lease, a session or a lease id. Never blocks."""
        self._native.put(key, value, lease)

    def delete(self, key: Data) -> None:
        """Deletes a key at the commit, if it exists. Never blocks."""
        self._native.delete(key)


class Stm(StmMethods, Blocking):
    __doc__ = StmMethods.__doc__


class AsyncStm(StmMethods, OnLoop):
    __doc__ = StmMethods.__doc__
