"""Records which thread or event loop holds which lock, so that `_deadlock.py` can look that up."""

import weakref
from collections.abc import Hashable
from typing import Any, NamedTuple

from . import _native
from ._blocks import Site
from ._drop_warning import WarnsOnDrop


class Demand(NamedTuple):
    """How much of a lock one holder takes. The first three fields identify the lock."""

    kind: str
    key_space: Hashable
    name: bytes
    units: int = 1
    capacity: int = 1
    is_read: bool = False

    def __str__(self) -> str:
        return f"the {self.kind} {self.name.decode(errors='backslashreplace')!r}"


class Holding(WarnsOnDrop):
    """The base class of all guards: the function at `_site` holds `_demand`."""

    # That function must also release the lock.
    _is_in_block = False
    # A `with` statement releases it.
    _is_scoped = False

    def __init__(self, native: _native.Guard, demand: Demand, site: Site) -> None:
        self._native = native
        self._demand = demand
        self._site = site
        self._register()
        self._place = site.place

    def _begin_block(self, site: Site, *, scoped: bool) -> None:
        """Notes that the function at `site` must release the lock."""
        self._is_in_block, self._is_scoped = True, scoped
        if site is not self._site:
            self._bucket.discard(self._reference)
            self._site = site
            self._register()

    def _end_block(self, error: BaseException | None) -> Any:
        """Releases the lock after a `with` block, whose body has raised `error`. In asyncio returns a coroutine."""
        raise NotImplementedError

    def _release(self) -> Any:
        """Releases the lock. Waits for the response, or in asyncio returns the coroutine that does."""
        raise NotImplementedError

    def _register(self) -> None:
        self._bucket = _holdings[hash((self._demand[:3], self._site.scheduler_id)) % _BUCKETS]
        self._reference: weakref.ref[Holding] = weakref.ref(self, self._bucket.discard)
        self._bucket.add(self._reference)

    def _withdraw(self) -> None:
        """Notes that the holder has given the lock up."""
        self._place = None
        self._bucket.discard(self._reference)


# A hash table of all holdings, by the lock and the thread or event loop. Its buckets always exist, so each change
# is one atomic operation on a set. With 10,000 holdings, a lookup still costs less than a request.
_BUCKETS = 256
_holdings: list[set[weakref.ref[Holding]]] = [set() for _ in range(_BUCKETS)]


def holdings_of(scheduler_id: int, demand: Demand) -> list[Holding]:
    """What a thread or an event loop holds of the lock of `demand`."""
    if not (bucket := _holdings[hash((demand[:3], scheduler_id)) % _BUCKETS]):
        return []
    # Another thread may withdraw a holding. Without the GIL, copying a set is atomic and iterating over it is not.
    alive = filter(None, [reference() for reference in bucket.copy()])
    return [each for each in alive if id(each._site.scheduler()) == scheduler_id and each._demand[:3] == demand[:3]]
