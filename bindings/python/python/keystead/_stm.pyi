# bindings/generate writes this file from the annotations in _stm.py.

from collections.abc import Coroutine
from typing import Any

from ._values import Data, HasLease

class Stm:
    def __init__(self, native: Any) -> None: ...
    def get(self, key: Data) -> bytes | None: ...
    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> list[tuple[bytes, bytes]]: ...
    def put(self, key: Data, value: Data, *, lease: int | HasLease | None = None) -> None: ...
    def delete(self, key: Data) -> None: ...

class AsyncStm:
    def __init__(self, native: Any) -> None: ...
    def get(self, key: Data) -> Coroutine[Any, Any, bytes | None]: ...
    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> Coroutine[Any, Any, list[tuple[bytes, bytes]]]: ...
    def put(self, key: Data, value: Data, *, lease: int | HasLease | None = None) -> None: ...
    def delete(self, key: Data) -> None: ...
