"""Notices when the holder of a lock asks for it again and would wait for itself."""

import warnings
import weakref
from collections.abc import Hashable
from typing import Any, NamedTuple

from ._blocks import Site
from ._errors import Deadlock
from ._native import Call


class Demand(NamedTuple):
    """How much of a lock one holder takes."""

    kind: str
    key_space: Hashable
    name: bytes
    units: int = 1
    capacity: int = 1


class Claim:
    """Records that a function of the program holds a lock. `in_block` is true if that function must also release it."""

    __slots__ = ("_peers", "in_block", "native", "site", "units")

    def __init__(self, demand: Demand, native: Any, site: Site, *, in_block: bool) -> None:
        self.units, self.native, self.site, self.in_block = demand.units, native, site, in_block
        self._peers = _claims.setdefault(_key(demand, site), set())
        self._peers.add(self)

    def withdraw(self) -> None:
        self._peers.discard(self)


# The claims of each thread or task on each lock. The claims keep their set alive.
_claims: weakref.WeakValueDictionary[Hashable, set[Claim]] = weakref.WeakValueDictionary()


def _key(demand: Demand, site: Site) -> Hashable:
    return demand.kind, demand.key_space, demand.name, site.runner


class Suspicion:
    """The caller seems to wait for itself."""

    def __init__(self, demand: Demand, site: Site, own: list[Claim]) -> None:
        self._demand, self._site, self._own = demand, site, own

    def probes(self) -> list[Call]:
        """Calls that fail unless the caller still holds the lock. Another client may have deleted its key."""
        return [claim.native.txn([], [], []) for claim in self._own]

    def report(self) -> None:
        """Raises `Deadlock`. Only warns about a guard outside a block, which the caller may have handed to another thread."""
        demand, taken = self._demand, self._own[0].site.place
        name = demand.name.decode(errors="backslashreplace")
        text = f"the caller already holds the {demand.kind} {name!r}, taken at {taken.file}:{taken.line}, and would wait for itself"
        if _exclude([claim for claim in self._own if claim.in_block], demand):
            raise Deadlock(text)
        warnings.warn_explicit(f"{text} unless another thread or task releases it", RuntimeWarning, *self._site.place)


def suspect(demand: Demand) -> Suspicion | None:
    """Checks whether the caller's own claims keep a lock from it. Sends nothing."""
    site = Site()
    # Another thread may withdraw a claim. Without the GIL, copying a set is atomic and iterating over it is not.
    claims = _claims.get(_key(demand, site), set()).copy()
    own = [claim for claim in claims if claim.native.state[0] != "lost" and site.follows(claim.site)]
    return Suspicion(demand, site, own) if _exclude(own, demand) else None


def _exclude(claims: list[Claim], demand: Demand) -> bool:
    return sum(claim.units for claim in claims) + demand.units > demand.capacity
