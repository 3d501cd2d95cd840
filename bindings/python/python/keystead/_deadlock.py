"""Detects self-deadlock: the holder of a lock requests it again, or a caller blocks the holder's event loop."""

import warnings
import weakref
from collections.abc import Hashable
from typing import Any, NamedTuple

from ._blocks import Site, scheduler
from ._errors import Deadlock
from ._native import Call


class Demand(NamedTuple):
    """How much of a lock one holder takes."""

    kind: str
    key_space: Hashable
    name: bytes
    units: int = 1
    capacity: int = 1
    is_read: bool = False

    def __str__(self) -> str:
        return f"the {self.kind} {self.name.decode(errors='backslashreplace')!r}"


class Holding:
    """Records that a function of the application holds a lock. `in_block` is true if that function must also release
    it, and `scoped` if a `with` statement does. A holding ends with its guard.
    """

    __slots__ = ("__weakref__", "_peers", "_reference", "in_block", "native", "scoped", "site", "units")

    def __init__(
        self, demand: Demand, native: Any, site: Site, *, in_block: bool = False, scoped: bool = False
    ) -> None:
        self.units, self.native, self.site, self.in_block, self.scoped = demand.units, native, site, in_block, scoped
        self._peers = _holdings.setdefault(_key(demand, site.scheduler), set())
        self._reference = weakref.ref(self, self._peers.discard)
        self._peers.add(self._reference)

    def withdraw(self) -> None:
        self._peers.discard(self._reference)


# The holdings of each thread or event loop on each lock. The holdings keep their set alive.
_holdings: weakref.WeakValueDictionary[Hashable, set[weakref.ref[Holding]]] = weakref.WeakValueDictionary()


def _key(demand: Demand, scheduler: int) -> Hashable:
    return demand.kind, demand.key_space, demand.name, scheduler


class SuspectedDeadlock:
    """The caller seems to wait for itself, or for a task that it blocks. A nested read does so only `behind_writer`."""

    def __init__(self, demand: Demand, site: Site, own: list[Holding], *, behind_writer: bool = False) -> None:
        self._demand, self._site, self._own, self.behind_writer = demand, site, own, behind_writer

    def probes(self) -> list[Call]:
        """Calls that fail unless the caller still holds the lock. Another client may have deleted its key."""
        return [holding.native.txn([], [], []) for holding in self._own]

    def report(self) -> None:
        """Raises `Deadlock`. Only warns about a guard outside a block, which the caller may have handed to another thread."""
        demand, holder = self._demand, self._own[0].site
        held = f"{demand}, taken at {holder.place.file}:{holder.place.line}"
        if holder.runner == self._site.runner:
            text = f"the caller already holds {held}, and would wait for itself"
            text += " behind a queued writer" if self.behind_writer else ""
        else:
            text = (
                f"another task of this event loop holds {held}, and this blocking call would stop it; use `client.aio`"
            )
        if _exclude([holding for holding in self._own if holding.in_block], demand):
            raise Deadlock(text)
        warnings.warn_explicit(f"{text} unless another thread or task releases it", RuntimeWarning, *self._site.place)


def detect_deadlock(demand: Demand, *, blocking: bool) -> SuspectedDeadlock | None:
    """Checks whether the caller's own holdings keep a lock from it. A `blocking` caller also keeps the other tasks of
    its event loop from ending their blocks. Sends no request.
    """
    # Another thread may withdraw a holding. Without the GIL, copying a set is atomic and iterating over it is not.
    holdings = [each for reference in _holdings.get(_key(demand, scheduler()), set()).copy() if (each := reference())]
    if not holdings:
        return None
    site = Site()

    def waits_for_caller(holding: Holding) -> bool:
        return site.follows(holding.site) if holding.site.runner == site.runner else blocking and holding.scoped

    own = [holding for holding in holdings if waits_for_caller(holding) and holding.native.state[0] != "lost"]
    if _exclude(own, demand):
        return SuspectedDeadlock(demand, site, own)
    if own and demand.is_read:
        # The read would wait for a writer, which needs the whole lock.
        return SuspectedDeadlock(demand._replace(units=demand.capacity), site, own, behind_writer=True)
    return None


def warn_of_blocked_loop(demand: Demand) -> None:
    """Warns before a blocking call waits for a lock on an event loop. Its holder, or an earlier waiter, may need the loop."""
    text = f"this call blocks the event loop until {demand} is free, for ever if its holder needs the loop; use `client.aio`"
    Site().place.warn(text)


def _exclude(holdings: list[Holding], demand: Demand) -> bool:
    return sum(holding.units for holding in holdings) + demand.units > demand.capacity
