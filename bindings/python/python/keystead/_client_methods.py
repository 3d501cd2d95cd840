"""The methods that the client for threads and the client for asyncio share."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from typing import Any, Literal, Self, TypeVar

from . import _log, _native
from ._admin import Auth, Cluster, Maintenance
from ._blocks import Site
from ._cache import Cache
from ._check import Check, native_options
from ._election import Election
from ._foreign_names import LOCK_KEYWORDS, SuggestsOwnNames, suggests
from ._guard import Guard
from ._job import ClientJobs
from ._kv import KvMethods
from ._live_config import LiveConfig
from ._lock import Lock
from ._modes import Opens, Returns
from ._native import Header
from ._pickling import Origin, PickledAsOrigin, pickled_as_call
from ._queue import Queue
from ._recipes import Barrier, RwLock, Semaphore
from ._registry import Registration, Resolver, metadata_text, tag_list
from ._session import Lease, Session, native_session
from ._values import ConnectionStatus, Data, Duration, HasLease, LockQueue, Service, TimeToLive, locks, services
from ._watch import Watch

_T = TypeVar("_T")


class ClientMethods(KvMethods, ClientJobs, PickledAsOrigin, SuggestsOwnNames):
    """A client of one Keystead or etcd cluster.

    Keys, values and names are `bytes`, or `str`, which is encoded as UTF-8; results are always `bytes`. Durations are
    seconds as a number, a `timedelta`, or a text such as "10s", "500ms" or "1h30m". A call that takes a range of keys
    accepts exactly one of: `key`; `key` and `end`, which is the first key outside the range; `prefix`, where "" means
    every key; or `from_key`, which means this key and every later one.

    The client may be used by any number of threads or tasks. In a forked child it opens a new connection. It is
    pickled as its options, which include the password.

    Every call may raise a `KeysteadError`. Arguments of a wrong type or range raise `TypeError` or `ValueError` before
    anything is sent.

    >>> with keystead.Client("http://127.0.0.1:2379") as client:
    ...     client.put("greeting", "hello")

    >>> async with keystead.AsyncClient("http://127.0.0.1:2379") as client:
    ...     await client.put("greeting", "hello")
    """

    def __init__(self, native):
        self._native = native

    # Watches.

    def watch(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        start_revision: int = 0,
        state_first: bool = False,
        prev_kv: bool = False,
        no_put: bool = False,
        no_delete: bool = False,
        progress: bool = False,
        buffer_bytes: int = 0,
        on_gap: Literal["reset", "diff", "fail"] = "reset",
        max_keys: int = 100_000,
        most_keys: int | None = None,
    ) -> Opens[Watch]:
        """Watches keys, from now on or from `start_revision`. Every write that starts after this call has returned
        is reported.

        `state_first=True` reports the existing keys first. `buffer_bytes` (4 MiB by default) limits the memory for
        unread notices; a slow reader loses nothing and does not slow down others. `on_gap` selects what happens when
        history is missing because it was compacted or the cluster was restored: "reset" reports all keys again; "diff"
        reports only the differences, which needs `state_first=True` and remembers up to `max_keys` keys; "fail" ends
        the watch with `Compacted`. `most_keys` is an alias that overrides `max_keys`.

        >>> with client.watch(prefix="config/") as watch:
        ...     client.put("config/color", "green")
        ...     for event in watch.events():
        ...         print(event.kind, event.key, event.value)
        ...         break
        put b'config/color' b'green'

        >>> async with client.watch(prefix="config/") as watch:
        ...     await client.put("config/color", "green")
        ...     async for event in watch.events():
        ...         print(event.kind, event.key, event.value)
        ...         break
        put b'config/color' b'green'
        """
        call = self._native.watch(
            key,
            end,
            prefix,
            from_key,
            start_revision,
            state_first,
            prev_kv,
            no_put,
            no_delete,
            progress,
            buffer_bytes,
            on_gap,
            max_keys if most_keys is None else most_keys,
        )
        return self._open(call, self._Watch)

    # Leases and sessions.

    def session(self, ttl: Duration = 10) -> Opens[Session]:
        """Grants a lease of `ttl`, at least one second, and keeps it alive. Returns a session, which is a context
        manager.

        >>> with client.session("10s") as session:
        ...     session.put("workers/1", "deleted when this process exits")

        >>> async with client.session("10s") as session:
        ...     await session.put("workers/1", "deleted when this process exits")
        """
        return self._open(self._native.session(ttl), functools.partial(self._Session, place=Site().place))

    def lease(self, ttl: Duration, *, id: int = 0) -> Returns[Lease]:
        """Grants a lease of `ttl`, at least one second. The client does not renew it by itself.

        The server chooses its id unless `id` specifies one. Raises `FailedPrecondition` if that lease exists.

        >>> client.put("invitation", "for a minute", lease=client.lease("1m"))

        >>> await client.put("invitation", "for a minute", lease=await client.lease("1m"))
        """
        return self._run(self._native.grant_with_id(ttl, id), lambda granted: self._Lease(self._native, *granted))

    def keep_alive(self, lease: int | HasLease) -> Returns[float]:
        """Renews a lease once, and returns its remaining seconds. Takes a lease or a lease id. Raises `LeaseNotFound`."""
        return self._run(self._native.keep_alive_once(lease))

    def time_to_live(self, lease: int | HasLease, *, keys: bool = False) -> Returns[TimeToLive]:
        """Reads the remaining time of a lease and, with `keys=True`, the keys that are attached to it: a `TimeToLive`.
        Takes a lease, a session, a `KeyValue` or a lease id.
        """
        return self._run(self._native.time_to_live(lease, keys), TimeToLive._make)

    def revoke(self, lease: int | HasLease) -> Returns[Header]:
        """Revokes a lease and deletes the keys that are attached to it. Takes a lease, a session or a lease id.
        Raises `LeaseNotFound`.
        """
        return self._run(self._native.revoke(lease))

    def leases(self) -> Returns[list[int]]:
        """The ids of all leases: a list."""
        return self._run(self._native.leases())

    # Locks, elections and recipes.

    @pickled_as_call
    @suggests(LOCK_KEYWORDS)
    def lock(
        self,
        name: Data,
        *,
        timeout: Duration | None = None,
        ttl: Duration | None = None,
        session: Session | None = None,
    ) -> Lock:
        """A lock. Sends nothing until it is entered as a context manager, which returns a guard. It is also a
        decorator, and has `acquire` and `release`.

        Raises `LockTimeout` if the lock is not free within `timeout`. The lock belongs to `session`, or to a session
        that the client shares between all locks with the same `ttl` (10 s by default). If the holder dies, the lock
        becomes free after the `ttl`.

        >>> with client.lock("locks/report", timeout="5s") as guard:
        ...     guard.put("report", "written by the lock holder")

        >>> async with client.lock("locks/report", timeout="5s") as guard:
        ...     await guard.put("report", "written by the lock holder")
        """
        if timeout is not None:
            timeout = _native.seconds(timeout)
        return self._Lock(self._native.lock(name, native_session(session), ttl), self, timeout)

    def try_lock(
        self, name: Data, *, ttl: Duration | None = None, session: Session | None = None
    ) -> Returns[Guard | None]:
        """Takes a lock if it is free. Returns its guard, or None.

        >>> if guard := client.try_lock("locks/report"):
        ...     with guard:
        ...         guard.put("report", "written by the lock holder")

        >>> if guard := await client.try_lock("locks/report"):
        ...     async with guard:
        ...         await guard.put("report", "written by the lock holder")
        """
        return self.lock(name, ttl=ttl, session=session).try_lock()

    def locks(self, prefix: Data = "") -> Returns[list[LockQueue]]:
        """The held locks whose names begin with `prefix`, with their holders and waiting clients: a list of `LockQueue`.

        >>> for lock in client.locks("locks/"):
        ...     print(lock.name, "is held by", lock.holders[0].process)

        >>> for lock in await client.locks("locks/"):
        ...     print(lock.name, "is held by", lock.holders[0].process)
        """
        return self._run(self._native.locks(prefix), locks)

    @pickled_as_call
    def rwlock(self, name: Data, *, ttl: Duration | None = None, session: Session | None = None) -> RwLock:
        """A reader-writer lock. Sends no request yet. `ttl` and `session` are as in `lock`.

        >>> with client.rwlock("locks/table").write(timeout="5s") as guard:
        ...     guard.put("table", "written by the lock holder")

        >>> async with client.rwlock("locks/table").write(timeout="5s") as guard:
        ...     await guard.put("table", "written by the lock holder")
        """
        return self._RwLock(self._native.rwlock(name, native_session(session), ttl), self._native.key_space)

    @pickled_as_call
    def semaphore(
        self,
        name: Data,
        permits: int,
        *,
        timeout: Duration | None = None,
        ttl: Duration | None = None,
        session: Session | None = None,
    ) -> Semaphore:
        """A semaphore. Sends nothing until it is entered as a context manager, which takes a permit and returns its
        guard. It is also a decorator. `timeout`, `ttl` and `session` are as in `lock`.

        >>> with client.semaphore("downloads", 3, timeout="1m"):
        ...     print("one of three")

        >>> async with client.semaphore("downloads", 3, timeout="1m"):
        ...     print("one of three")
        """
        if timeout is not None:
            timeout = _native.seconds(timeout)
        native = self._native.semaphore(name, permits, native_session(session), ttl)
        return self._Semaphore(native, self._native.key_space, permits, timeout)

    @pickled_as_call
    def barrier(self, name: Data) -> Barrier:
        """A barrier. Sends no request yet.

        >>> client.barrier("deployment").wait(timeout="10m")

        >>> await client.barrier("deployment").wait(timeout="10m")
        """
        return self._Barrier(self._native.barrier(name))

    @pickled_as_call
    def queue(self, name: Data) -> Queue:
        """A queue. Sends no request yet.

        >>> client.queue("jobs").enqueue("job 1")
        >>> with client.queue("jobs").claim(timeout="10s") as item:
        ...     print(item.value)
        ...     item.ack()
        b'job 1'

        >>> await client.queue("jobs").enqueue("job 1")
        >>> async with client.queue("jobs").claim(timeout="10s") as item:
        ...     print(item.value)
        ...     await item.ack()
        b'job 1'
        """
        return self._Queue(self._native.queue(name), self._native.key_space)

    @pickled_as_call
    def election(self, name: Data, *, ttl: Duration | None = None, session: Session | None = None) -> Election:
        """An election. Sends no request yet. `ttl` and `session` are as in `lock`.

        >>> with client.election("elections/scheduler").campaign("10.0.0.1:8080") as leadership:
        ...     leadership.put("plan", "written by the leader")

        >>> async with client.election("elections/scheduler").campaign("10.0.0.1:8080") as leadership:
        ...     await leadership.put("plan", "written by the leader")
        """
        return self._Election(self._native.election(name, native_session(session), ttl), self._native)

    # Services and caches.

    def register(
        self,
        service: Data,
        address: str,
        *,
        metadata: Any = None,
        tags: str | Iterable[str] = (),
        ttl: Duration | None = None,
        check: Check | str | Callable[[], object] | None = None,
    ) -> Opens[Registration]:
        """Registers an address of a service. Returns a registration, which is a context manager.

        If this process dies, the registration disappears after `ttl` (10 s by default). `metadata` is any value that
        can be written as JSON; resolvers read its "weight" and "zone". `tags` are added to its "tags". Several
        processes may register the same address.

        With a `check`, the address is registered only while that passes. It is a URL, a function, or a `Check` with
        options. This call waits for its first run; if that fails, the registration begins in the state "failing".
        `Client` runs a function on a thread of its own. `AsyncClient` runs an async function on the event loop, and
        starts a plain one on a thread from there, so both fail while the loop is blocked.

        >>> with client.register("services/api", "10.0.0.1:80", metadata={"zone": "a"}):
        ...     print("clients that resolve services/api find this address")

        >>> async with client.register("services/api", "10.0.0.1:80", metadata={"zone": "a"}):
        ...     print("clients that resolve services/api find this address")
        """
        given = service, address, metadata_text(metadata), tag_list(tags), ttl
        wrap = functools.partial(self._Registration, client=self._native, place=Site().place)
        if check is None:
            return self._open(self._native.register(*given), wrap)
        check = check if isinstance(check, Check) else Check(check)
        call, runner = self._native.register_checked(*given, **native_options(check))
        if runner is None:
            return self._open(call, wrap)
        return self._Registration._open_checked(call, wrap, runner, check.probe)

    def resolve(
        self,
        service: Data,
        *,
        tags: str | Iterable[str] = (),
        exact: bool = False,
        zone: str | None = None,
        avoid_for: Duration | None = None,
    ) -> Opens[Resolver]:
        """Follows the healthy addresses of a service. Returns a resolver, which is a context manager and already knows
        every address that was registered before this call.

        Like Go's resolver, it includes the services below this one, such as "api/admin" for "api"; `exact=True` leaves
        them out. `pick` prefers the addresses whose metadata has this `zone`, and avoids an address for `avoid_for`
        (10 s) after `report_failure`. With one or more `tags`, it has only the addresses that have them all.

        >>> with client.resolve("services/api") as api:
        ...     if endpoint := api.pick():
        ...         print("ask", endpoint.address)

        >>> async with client.resolve("services/api") as api:
        ...     if endpoint := api.pick():
        ...         print("ask", endpoint.address)
        """
        call = self._native.resolve(service, exact, zone, avoid_for, tag_list(tags))
        return self._open(call, functools.partial(self._Resolver, opening=self._native.resolve_after_fork))

    def services(self, prefix: Data = "") -> Returns[list[Service]]:
        """The services whose names begin with `prefix`, with their healthy and failing addresses: a list of `Service`.

        >>> for service in client.services("services/"):
        ...     for entry in service.failing:
        ...         print(service.name, entry.endpoint.address, entry.failure.reason)

        >>> for service in await client.services("services/"):
        ...     for entry in service.failing:
        ...         print(service.name, entry.endpoint.address, entry.failure.reason)
        """
        return self._run(self._native.services(prefix), services)

    def cache(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        max_bytes: int = 0,
        most_bytes: int | None = None,
    ) -> Opens[Cache]:
        """Keeps a copy of a key range in memory, in at most `max_bytes` (256 MiB by default). Returns a cache that
        holds all keys already: a mapping and a context manager. `most_bytes` is an alias that overrides `max_bytes`.

        >>> client.put("config/color", "green")
        >>> with client.cache(prefix="config/") as config:
        ...     print(config["config/color"].value)
        b'green'

        >>> await client.put("config/color", "green")
        >>> async with client.cache(prefix="config/") as config:
        ...     print(config["config/color"].value)
        b'green'

        Raises `TooLarge`.
        """
        max_bytes = max_bytes if most_bytes is None else most_bytes
        opening = functools.partial(self._native.cache, key, end, prefix, from_key, max_bytes)
        return self._open(opening(), functools.partial(self._Cache, opening=lambda _: opening()))

    def config(
        self,
        key: Data,
        parse: Callable[[bytes], _T],
        *,
        default: _T = ...,
        on_change: Callable[[_T], object] | None = None,
    ) -> Opens[LiveConfig[_T]]:
        """Follows one key as a typed value. Returns a live configuration, whose `current` is the last good value.

        `parse` gets the bytes of each new value once, and rejects it by raising an exception. After the first, it runs on
        a thread. As parsers, `str` decodes UTF-8, and `bool` accepts true, yes, on, 1, false, no, off and 0 in any case.

        `default` is the value until the key has a valid one. It covers an outage only if the client starts offline.

        `on_change` gets each value that replaces the first or a later one. `Client` calls it on the parser's thread, so
        it must not block. `AsyncClient` calls it on the event loop, where it may be async, and skips to the latest value
        if it is slow.

        >>> client.put("config/workers", "4")
        >>> with client.config("config/workers", int) as workers:
        ...     print(workers.current)
        4

        >>> await client.put("config/workers", "4")
        >>> async with client.config("config/workers", int) as workers:
        ...     print(workers.current)
        4

        Without a default, raises `NotFound` if the key does not exist, `InvalidArgument` if `parse` rejects its value,
        and `Unavailable` if the client starts offline.
        """
        opening = functools.partial(self._native.cache, key, None, None, None, 0)
        return self._open(*self._LiveConfig._prepare(key, parse, default, on_change, opening))

    # The client itself.

    @property
    def maintenance(self) -> Maintenance:
        """Maintenance of a member: status, defragmentation, alarms, snapshots."""
        return self._Maintenance(self._native)

    @property
    def cluster(self) -> Cluster:
        """Cluster membership."""
        return self._Cluster(self._native)

    @property
    def auth(self) -> Auth:
        """Users, roles and permissions."""
        return self._Auth(self._native)

    @property
    def endpoints(self) -> list[str]:
        """The endpoints that the client was created with: a list."""
        return self._native.endpoints

    @property
    def closed(self) -> bool:
        """Whether the client was closed."""
        return self._native.closed

    def namespace(self, prefix: Data) -> Self:
        """The same client, limited to the keys that start with `prefix` within its current namespace. Closing either
        closes both.
        """
        return self._derived("namespace", prefix)

    def with_options(self, *, deadline: Duration | None = None, requires_leader: bool | None = None) -> Self:
        """The same client with another `deadline` or `requires_leader` for its calls. Closing either closes both."""
        return self._derived("with_options", deadline, requires_leader)

    def at(self, endpoint: str) -> Returns[Self]:
        """A client of one endpoint only, for calls to a certain member. It connects with its first call."""
        return self._run(
            self._native.at(endpoint), lambda native: self._view(native, self._origin.then("at", endpoint))
        )

    def ready(self, timeout: Duration) -> Returns[None]:
        """Checks that the cluster serves this client now, for a readiness probe. It makes one authenticated request
        that needs a quorum, but no permission.

        Raises the cause, such as `Unavailable` or `Unauthenticated`, after `timeout` seconds at most.
        """
        return self._run(self._native.ready(timeout))

    def connection_status(self) -> ConnectionStatus:
        """What the client last knew of the cluster, with counts for metrics. It never waits.

        An idle or disconnected client asks the cluster in the background, and a later call reports the result. For a
        readiness probe, use `ready`.
        """
        connected, since, cause, endpoint, counts = self._native.connection_status()
        return ConnectionStatus(connected, datetime.fromtimestamp(since, UTC), cause, endpoint, *counts)

    def sync_endpoints(self) -> Returns[list[str]]:
        """Reads the members' client URLs from the cluster and uses them as endpoints from now on. Returns them as a
        list.
        """
        return self._run(self._native.sync_endpoints())

    def _opening(self, endpoints, **options):
        """Creates the native call that opens this client."""
        _log.start()
        if isinstance(endpoints, str):
            endpoints = [endpoints]
        elif isinstance(endpoints, bytes):
            raise TypeError("expected endpoints as str, such as 'http://127.0.0.1:2379', not bytes")
        elif endpoints is not None:
            endpoints = list(endpoints)
        self._origin = Origin.of(endpoints, options)
        return _native.Client.open(endpoints, **options)

    def __repr__(self):
        return f"<{type(self).__name__} of {', '.join(self._native.endpoints)}>"
