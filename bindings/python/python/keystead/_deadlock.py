"""Detects self-deadlock: the holder of a lock requests it again, or a caller blocks the holder's event loop."""

import warnings

from ._blocks import Site
from ._errors import Deadlock
from ._holding import Demand, Holding, holdings_of
from ._native import Call


class SuspectedDeadlock:
    """The caller seems to wait for itself, or for a task that it blocks. A nested read does so only `behind_writer`."""

    def __init__(self, demand: Demand, site: Site, own: list[Holding], *, behind_writer: bool = False) -> None:
        self._demand, self._site, self._own, self.behind_writer = demand, site, own, behind_writer

    def probes(self) -> list[Call]:
        """Calls that fail unless the caller still holds the lock. Another client may have deleted its key."""
        return [holding._native.txn([], [], []) for holding in self._own]

    def report(self) -> None:
        """Raises `Deadlock`. Only warns about a guard outside a block, which the caller may have handed to another thread."""
        demand, holder = self._demand, self._own[0]._site
        held = f"{demand}, taken at {holder.place.file}:{holder.place.line}"
        if holder.runner == self._site.runner:
            text = f"the caller already holds {held}, and would wait for itself"
            text += " behind a queued writer" if self.behind_writer else ""
        else:
            text = (
                f"another task of this event loop holds {held}, and this blocking call would stop it; use `client.aio`"
            )
        if _exclude([holding for holding in self._own if holding._is_in_block], demand):
            raise Deadlock(text)
        warnings.warn_explicit(f"{text} unless another thread or task releases it", RuntimeWarning, *self._site.place)


def suspect_deadlock(demand: Demand, *, blocking: bool) -> SuspectedDeadlock | None:
    """Checks whether the caller's own holdings keep a lock from it. A `blocking` caller also keeps the other tasks of
    its event loop from ending their blocks. Sends no request.
    """
    site = Site(whole_stack=True)
    holdings = holdings_of(site.scheduler_id, demand)

    def waits_for_caller(holding: Holding) -> bool:
        return site.follows(holding._site) if holding._site.runner == site.runner else blocking and holding._is_scoped

    own = [holding for holding in holdings if waits_for_caller(holding) and holding._native.state[0] != "lost"]
    if _exclude(own, demand):
        return SuspectedDeadlock(demand, site, own)
    if own and demand.is_read:
        # The read would wait for a writer, which needs the whole lock.
        return SuspectedDeadlock(demand._replace(units=demand.capacity), site, own, behind_writer=True)
    return None


def warn_of_blocked_loop(demand: Demand, site: Site) -> None:
    """Warns before a blocking call waits for a lock on an event loop. Its holder, or an earlier waiter, may need the loop."""
    text = f"this call blocks the event loop until {demand} is free, for ever if its holder needs the loop; use `client.aio`"
    site.place.warn(text)


def _exclude(holdings: list[Holding], demand: Demand) -> bool:
    return sum(holding._demand.units for holding in holdings) + demand.units > demand.capacity
