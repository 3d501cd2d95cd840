# bindings/generate writes this file from the annotations in _stm.py.

from collections.abc import Coroutine
from typing import Any

from ._values import Data, HasLease

class Stm:
    """The reads and writes of a function that runs with `Client.stm`. Reads see earlier writes of the same run. The
    writes are committed when the function returns; after that this object cannot be used.
    """
    def __init__(self, native: Any) -> None: ...
    def get(self, key: Data) -> bytes | None:
        """Reads the value of a key. Returns None if the key does not exist."""
    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> list[tuple[bytes, bytes]]:
        """Reads a range of keys: a list of (key, value) pairs. A key that another client adds to the range before
        the commit is a conflict, too.
        """
    def put(self, key: Data, value: Data, *, lease: int | HasLease | None = None) -> None:
        """Writes a key at the commit. `lease` is a lease, a session or a lease id. Never blocks."""
    def delete(self, key: Data) -> None:
        """Deletes a key at the commit, if it exists. Never blocks."""

class AsyncStm:
    """The reads and writes of a function that runs with `Client.stm`. Reads see earlier writes of the same run. The
    writes are committed when the function returns; after that this object cannot be used.
    """
    def __init__(self, native: Any) -> None: ...
    def get(self, key: Data) -> Coroutine[Any, Any, bytes | None]:
        """Reads the value of a key. Returns None if the key does not exist."""
    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Coroutine[Any, Any, list[tuple[bytes, bytes]]]:
        """Reads a range of keys: a list of (key, value) pairs. A key that another client adds to the range before
        the commit is a conflict, too.
        """
    def put(self, key: Data, value: Data, *, lease: int | HasLease | None = None) -> None:
        """Writes a key at the commit. `lease` is a lease, a session or a lease id. Never blocks."""
    def delete(self, key: Data) -> None:
        """Deletes a key at the commit, if it exists. Never blocks."""
