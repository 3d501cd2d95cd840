"""Lets a forked child use the caches and resolvers of its parent."""

from collections.abc import Callable
from typing import Any

from . import _green
from ._errors import Closed
from ._modes import wait
from ._native import Call, forks


class ReopenedAfterFork:
    """A copy of keys in memory. A forked child loads a copy of its own when it first uses this object."""

    def __init__(self, native: Any, opening: Callable[[Any], Call]) -> None:
        # In a child, `opening` gets the copy of the parent.
        self._copy, self._opening = native, opening
        self._forks = forks()
        self._closed = False
        self._loading: dict[int, Any] = {}

    @property
    def _native(self) -> Any:
        if self._forks != forks():
            self._reopen()
        return self._copy

    def _reopen(self) -> None:
        # Each process has its own lock, because a thread of the parent may have held that one.
        with self._loading.setdefault(forks(), _green.new_lock()):
            if self._forks == forks():
                return
            if self._closed:
                raise Closed(f"the {type(self).__name__} was closed")
            self._copy = wait(self._opening(self._copy))
            self._forks = forks()
            if self._closed:
                self._copy.close()

    def _close(self) -> None:
        self._closed = True
        self._copy.close()
