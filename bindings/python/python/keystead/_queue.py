"""Work queues, with the same keys as Go's `recipes.Queue`."""

from __future__ import annotations

import functools
import sys
from typing import Any

from . import _signal_safe
from ._acquirer import Acquirer, AsyncAcquirer, BlockingAcquirer
from ._blocks import Site
from ._guard import AsyncGuard, Guard
from ._holding import Demand
from ._modes import Blocking, OnLoop, Opens, Returns
from ._pickling import PickledAsCall
from ._session import Session, native_session
from ._values import Data, Duration


class ClaimedItemMethods:
    """An item that this consumer has claimed. It stays in the queue, hidden from other consumers, until `ack`.

    It is also a guard, with all methods of `Guard`. The item returns to its place in the queue if the claim is lost,
    after `unlock`, and at the end of a `with` block that has not called `ack` or `retry`.
    """

    def __init__(self, native: Any, demand: Any, site: Any) -> None:
        native.set_delivered()
        super().__init__(native, demand, site)

    @property
    def value(self) -> bytes:
        """The item, as bytes."""
        return self._native.item

    @property
    def id(self) -> str:
        """The id of the item, which is the same in every delivery."""
        return self._native.item_id

    @property
    def deliveries(self) -> int:
        """How often the item has been delivered, including this time and to consumers that crashed."""
        return self._native.deliveries

    def ack(self) -> Returns[None]:
        """Acknowledges the item, which removes it from the queue and ends the claim. Raises `LockLost` if the claim
        had ended before, so that another consumer may process the item too.
        """
        self._before_release()
        return self._finish(self._native.ack())

    def retry(self, delay: Duration = 0) -> Returns[None]:
        """Ends the claim after a failed attempt. The item returns to its place after at least `delay` seconds, or moves
        to the dead-letter queue if this was the last of `max_attempts`. Raises `LockLost` as `ack` does.
        """
        call = self._native.retry(delay)
        self._before_release()
        return self._finish(call)


class ClaimedItem(ClaimedItemMethods, Guard):
    __doc__ = ClaimedItemMethods.__doc__


class AsyncClaimedItem(ClaimedItemMethods, AsyncGuard):
    __doc__ = ClaimedItemMethods.__doc__
    _Blocking = ClaimedItem


class QueueMethods(Acquirer, PickledAsCall):
    """A queue by name. Items leave it in the order of their arrival, and each goes to one consumer at a time."""

    def __init__(self, native: Any, key_space: Any) -> None:
        self._native = native
        self._demand = Demand("claim on an item of the queue", key_space, native.name, capacity=sys.maxsize)

    def __repr__(self):
        return f"<{type(self).__name__} {self._native.name!r}>"

    def enqueue(self, item: Data) -> Returns[None]:
        """Adds an item to the end of the queue. If a call fails with an unknown outcome, repeating it may add the
        item twice.
        """
        return self._run(self._native.enqueue(item))

    def length(self) -> Returns[int]:
        """Counts the items, including those that are claimed or wait for a retry."""
        return self._run(self._native.length())

    def claim(
        self,
        timeout: Duration | None = None,
        *,
        ttl: Duration | None = None,
        session: Session | None = None,
        max_attempts: int | None = None,
        dead_letter: Data | None = None,
    ) -> Opens[ClaimedItem]:
        """Claims the first available item, and waits if there is none. This is at-least-once delivery: the item returns
        to the queue unless it is acknowledged. `ttl` and `session` are as in `Client.lock`.

        After `max_attempts` deliveries an item moves to the queue named `dead_letter`, which by default is
        `queues/#dead/jobs` for `queues/jobs`.

        Raises `DeadlineExceeded` if no item was available for `timeout` seconds; 0 does not wait. Raises `Unavailable`
        if the cluster did not respond.
        """
        claim = functools.partial(self._native.claim, native_session(session), ttl, max_attempts, dead_letter)
        return self._acquire(claim, self._demand, timeout, Site())

    def dequeue(self, timeout: Duration | None = None) -> Returns[bytes]:
        """Removes the first available item and returns it as bytes, and waits if there is none. The item is lost if
        this process dies before it has processed it: see `claim`. A timeout, a cancellation or an interrupt loses no
        item if the client stays open and reaches the cluster again. `claim` has no such condition.

        Raises `DeadlineExceeded` if no item was available for `timeout` seconds; 0 does not wait. Raises `Unavailable`
        if the cluster did not respond.
        """
        return self._run(self._native.dequeue(timeout), _signal_safe.first)


class Queue(QueueMethods, BlockingAcquirer, Blocking):
    __doc__ = QueueMethods.__doc__
    _Guard = ClaimedItem


class AsyncQueue(QueueMethods, AsyncAcquirer, OnLoop):
    __doc__ = QueueMethods.__doc__
    _Guard = AsyncClaimedItem
