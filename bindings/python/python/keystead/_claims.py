"""Notices when the holder of a lock asks for it again and would wait for itself, or blocks the event loop of the holder."""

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


class Claim:
    """Records that a function of the application holds a lock. `in_block` is true if that function must also release
    it, and `scoped` if a `with` statement does. A claim ends with its guard.
    """

    __slots__ = ("__weakref__", "_peers", "_reference", "in_block", "native", "scoped", "site", "units")

    def __init__(
        self, demand: Demand, native: Any, site: Site, *, in_block: bool = False, scoped: bool = False
    ) -> None:
        self.units, self.native, self.site, self.in_block, self.scoped = demand.units, native, site, in_block, scoped
        self._peers = _claims.setdefault(_key(demand, site.scheduler), set())
        self._reference = weakref.ref(self, self._peers.discard)
        self._peers.add(self._reference)

    def withdraw(self) -> None:
        self._peers.discard(self._reference)


# The claims of each thread or event loop on each lock. The claims keep their set alive.
_claims: weakref.WeakValueDictionary[Hashable, set[weakref.ref[Claim]]] = weakref.WeakValueDictionary()


def _key(demand: Demand, scheduler: int) -> Hashable:
    return demand.kind, demand.key_space, demand.name, scheduler


class Suspicion:
    """The caller seems to wait for itself, or for a task that it blocks. A nested read does so only `behind_writer`."""

    def __init__(self, demand: Demand, site: Site, own: list[Claim], *, behind_writer: bool = False) -> None:
        self._demand, self._site, self._own, self.behind_writer = demand, site, own, behind_writer

    def probes(self) -> list[Call]:
        """Calls that fail unless the caller still holds the lock. Another client may have deleted its key."""
        return [claim.native.txn([], [], []) for claim in self._own]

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
        if _exclude([claim for claim in self._own if claim.in_block], demand):
            raise Deadlock(text)
        warnings.warn_explicit(f"{text} unless another thread or task releases it", RuntimeWarning, *self._site.place)


def suspect(demand: Demand, *, blocking: bool) -> Suspicion | None:
    """Checks whether the caller's own claims keep a lock from it. A `blocking` caller also keeps the other tasks of its
    event loop from ending their blocks. Sends no request.
    """
    # Another thread may withdraw a claim. Without the GIL, copying a set is atomic and iterating over it is not.
    claims = [claim for reference in _claims.get(_key(demand, scheduler()), set()).copy() if (claim := reference())]
    if not claims:
        return None
    site = Site()

    def waits_for_caller(claim: Claim) -> bool:
        return site.follows(claim.site) if claim.site.runner == site.runner else blocking and claim.scoped

    own = [claim for claim in claims if waits_for_caller(claim) and claim.native.state[0] != "lost"]
    if _exclude(own, demand):
        return Suspicion(demand, site, own)
    if own and demand.is_read:
        # The read would wait for a writer, which needs the whole lock.
        return Suspicion(demand._replace(units=demand.capacity), site, own, behind_writer=True)
    return None


def warn_of_blocked_loop(demand: Demand) -> None:
    """Warns before a blocking call waits for a lock on an event loop. Its holder, or an earlier waiter, may need the loop."""
    text = f"this call blocks the event loop until {demand} is free, for ever if its holder needs the loop; use `client.aio`"
    Site().place.warn(text)


def _exclude(claims: list[Claim], demand: Demand) -> bool:
    return sum(claim.units for claim in claims) + demand.units > demand.capacity
