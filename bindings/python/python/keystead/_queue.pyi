# bindings/generate writes this file from the annotations in _queue.py.

from collections.abc import Coroutine
from typing import Any

from ._guard import AsyncGuard, Guard
from ._modes import Opening
from ._session import AsyncSession, Session
from ._values import Data, Duration

class ClaimedItem(Guard):
    """An item that this consumer has claimed. It stays in the queue, hidden from other consumers, until `ack`.

    It is also a guard, with all methods of `Guard`. The item returns to its place in the queue if the claim is lost,
    after `unlock`, and at the end of a `with` block that has not called `ack` or `retry`.
    """
    def __init__(self, native: Any, demand: Any, site: Any) -> None: ...
    @property
    def value(self) -> bytes:
        """The item, as bytes."""
    @property
    def id(self) -> str:
        """The id of the item, which is the same in every delivery."""
    @property
    def deliveries(self) -> int:
        """How often the item has been delivered, including this time and to consumers that crashed."""
    def ack(self) -> None:
        """Acknowledges the item, which removes it from the queue and ends the claim. Raises `LockLost` if the claim
        had ended before, so that another consumer may process the item too.
        """
    def retry(self, delay: Duration = 0) -> None:
        """Ends the claim after a failed attempt. The item returns to its place after at least `delay` seconds, or moves
        to the dead-letter queue if this was the last of `max_attempts`. Raises `LockLost` as `ack` does.
        """

class AsyncClaimedItem(AsyncGuard):
    """An item that this consumer has claimed. It stays in the queue, hidden from other consumers, until `ack`.

    It is also a guard, with all methods of `Guard`. The item returns to its place in the queue if the claim is lost,
    after `unlock`, and at the end of a `with` block that has not called `ack` or `retry`.
    """
    def __init__(self, native: Any, demand: Any, site: Any) -> None: ...
    @property
    def value(self) -> bytes:
        """The item, as bytes."""
    @property
    def id(self) -> str:
        """The id of the item, which is the same in every delivery."""
    @property
    def deliveries(self) -> int:
        """How often the item has been delivered, including this time and to consumers that crashed."""
    def ack(self) -> Coroutine[Any, Any, None]:
        """Acknowledges the item, which removes it from the queue and ends the claim. Raises `LockLost` if the claim
        had ended before, so that another consumer may process the item too.
        """
    def retry(self, delay: Duration = 0) -> Coroutine[Any, Any, None]:
        """Ends the claim after a failed attempt. The item returns to its place after at least `delay` seconds, or moves
        to the dead-letter queue if this was the last of `max_attempts`. Raises `LockLost` as `ack` does.
        """

class Queue:
    """A queue by name. Items leave it in the order of their arrival, and each goes to one consumer at a time."""
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(self, native: Any, key_space: Any) -> None: ...
    def enqueue(self, item: Data) -> None:
        """Adds an item to the end of the queue. If a call fails with an unknown outcome, repeating it may add the
        item twice.
        """
    def length(self) -> int:
        """Counts the items, including those that are claimed or wait for a retry."""
    def claim(
        self,
        timeout: Duration | None = None,
        *,
        ttl: Duration | None = None,
        session: Session | None = None,
        max_attempts: int | None = None,
        dead_letter: Data | None = None,
    ) -> ClaimedItem:
        """Claims the first available item, and waits if there is none. This is at-least-once delivery: the item returns
        to the queue unless it is acknowledged. `ttl` and `session` are as in `Client.lock`.

        After `max_attempts` deliveries an item moves to the queue named `dead_letter`, which by default is
        `queues/#dead/jobs` for `queues/jobs`.

        Raises `DeadlineExceeded` if no item was available for `timeout` seconds; 0 does not wait. Raises `Unavailable`
        if the cluster did not respond.
        """
    def dequeue(self, timeout: Duration | None = None) -> bytes:
        """Removes the first available item and returns it as bytes, and waits if there is none. The item is lost if
        this process dies before it has processed it: see `claim`. A timeout, a cancellation or an interrupt loses no
        item if the client stays open and reaches the cluster again. `claim` has no such condition.

        Raises `DeadlineExceeded` if no item was available for `timeout` seconds; 0 does not wait. Raises `Unavailable`
        if the cluster did not respond.
        """

class AsyncQueue:
    """A queue by name. Items leave it in the order of their arrival, and each goes to one consumer at a time."""
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(self, native: Any, key_space: Any) -> None: ...
    def enqueue(self, item: Data) -> Coroutine[Any, Any, None]:
        """Adds an item to the end of the queue. If a call fails with an unknown outcome, repeating it may add the
        item twice.
        """
    def length(self) -> Coroutine[Any, Any, int]:
        """Counts the items, including those that are claimed or wait for a retry."""
    def claim(
        self,
        timeout: Duration | None = None,
        *,
        ttl: Duration | None = None,
        session: AsyncSession | None = None,
        max_attempts: int | None = None,
        dead_letter: Data | None = None,
    ) -> Opening[AsyncClaimedItem]:
        """Claims the first available item, and waits if there is none. This is at-least-once delivery: the item returns
        to the queue unless it is acknowledged. `ttl` and `session` are as in `Client.lock`.

        After `max_attempts` deliveries an item moves to the queue named `dead_letter`, which by default is
        `queues/#dead/jobs` for `queues/jobs`.

        Raises `DeadlineExceeded` if no item was available for `timeout` seconds; 0 does not wait. Raises `Unavailable`
        if the cluster did not respond.
        """
    def dequeue(self, timeout: Duration | None = None) -> Coroutine[Any, Any, bytes]:
        """Removes the first available item and returns it as bytes, and waits if there is none. The item is lost if
        this process dies before it has processed it: see `claim`. A timeout, a cancellation or an interrupt loses no
        item if the client stays open and reaches the cluster again. `claim` has no such condition.

        Raises `DeadlineExceeded` if no item was available for `timeout` seconds; 0 does not wait. Raises `Unavailable`
        if the cluster did not respond.
        """
