"""Warns of `if client.lock(name):`, which runs its body without the lock."""

import weakref
from typing import Any

from ._blocks import Site


class WarnsIfOnlyTested:
    """A lock object. `if lock:` may also test for None, so the warning waits until the object is dropped unused."""

    _is_used = False
    _warning: "weakref.finalize[Any, Any] | None" = None

    def __bool__(self) -> bool:
        if not self._is_used and self._warning is None:
            text = f"{self!r} was tested but never acquired; it is always true, so use `with` or a `try_` method"
            self._warning = weakref.finalize(self, Site().place.warn, text)
        return True

    def _mark_used(self) -> None:
        self._is_used = True
        if self._warning is not None:
            self._warning.detach()
