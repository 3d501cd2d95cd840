# bindings/generate writes this file from the annotations in _client.py.

from collections.abc import Awaitable, Callable, Coroutine, Iterable, Sequence
from datetime import tzinfo
from os import PathLike
from types import TracebackType
from typing import Any, Literal, Self, TypeVar

from ._admin import AsyncAuth, AsyncCluster, AsyncMaintenance, Auth, Cluster, Maintenance
from ._cache import AsyncCache, Cache
from ._check import Check
from ._election import AsyncElection, Election
from ._guard import AsyncGuard, Guard
from ._job import AsyncJob, Job
from ._live_config import AsyncLiveConfig, LiveConfig
from ._lock import AsyncLock, Lock
from ._modes import Opening
from ._native import Compare, DeleteResult, Header, KeyValue, Op, PutResult, RangeResult, TxnResult
from ._queue import AsyncQueue, Queue
from ._recipes import AsyncBarrier, AsyncRwLock, AsyncSemaphore, Barrier, RwLock, Semaphore
from ._registry import AsyncRegistration, AsyncResolver, Registration, Resolver
from ._session import AsyncLease, AsyncSession, Lease, Session
from ._stm import AsyncStm, Stm
from ._tick import Tick
from ._values import ConnectionStatus, Data, Duration, FilePath, HasLease, JobStatus, LockQueue, Service, TimeToLive
from ._watch import AsyncScan, AsyncWatch, Scan, Watch

_T = TypeVar("_T")
_NewValue = TypeVar("_NewValue", bound=Data | None)

class Client:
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
    """
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __copy__(self) -> Self: ...
    def job(
        self,
        name: Data | Callable[..., Data],
        *,
        cron: str | None = None,
        zone: str | tzinfo | None = None,
        every: Duration | None = None,
        tick: Tick | Callable[[], Tick] | None = None,
        retry: bool = False,
        ttl: Duration | None = None,
    ) -> Job:
        """A job that all hosts start and one of them runs. It is a context manager and a decorator.

        The block gets a `JobRun`, or None if there is nothing to do. The job fails if the block raises an exception.
        With `retry=True`, a run that failed, or whose process died, may be repeated. `ttl` is how long a run outlives a
        process that was killed or cut off, by default 10 s.

        With `cron`, each scheduled time runs once. `zone` is its time zone, by default this host's. With `every`
        instead, a period begins with a run and the server measures it. `tick` specifies the time to run for: a `Tick`,
        or a function that returns one at each start. A start that is long after its cron tick logs a warning.
        With `keystead.apscheduler.trigger` or `keystead.celery.schedule`, the scheduler uses the job's own schedule.

        A start waits for earlier runs and through an outage: for the time between this tick and the next, plus 70 s.
        Then it raises `DeadlineExceeded` or `Unavailable`, and the tick is skipped.

        `name` may be a function, which gets the arguments of the decorated function. Each name is a job of its own.

        >>> with client.job("report", cron="0 3 * * *", zone="Europe/Berlin") as run:
        ...     if run:
        ...         run.output = "42 rows"
        """
    def jobs(self, prefix: Data = "") -> list[JobStatus]:
        """The jobs whose names begin with `prefix`, with the results of their last runs: a list of `JobStatus`."""
    def get(self, key: Data) -> KeyValue | None:
        """Reads one key, linearizably. Returns a `KeyValue`, or None if the key does not exist.

        >>> client.put("greeting", "hello")
        >>> client.get("greeting").value
        b'hello'
        """
    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        limit: int = 0,
        revision: int = 0,
        sort_by: Literal["key", "version", "create_revision", "mod_revision", "value"] | None = None,
        descending: bool = False,
        serializable: bool = False,
        keys_only: bool = False,
        count_only: bool = False,
        min_mod_revision: int = 0,
        max_mod_revision: int = 0,
        min_create_revision: int = 0,
        max_create_revision: int = 0,
    ) -> RangeResult:
        """Reads keys at one revision; 0 means the newest. Returns a `RangeResult`, which can be iterated over.

        `limit` 0 means all keys. `sort_by` is "key", "version", "create_revision", "mod_revision" or "value".
        `serializable=True` reads from the connected member without asking the others, so the result may be out of date.
        Raises `Compacted`, `FutureRevision`.
        """
    def scan(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        revision: int = 0,
        page: int = 0,
        keys_only: bool = False,
        serializable: bool = False,
    ) -> Scan:
        """Reads a range of any size, in pages of `page` keys (500 by default), all at one revision. Iterate over the
        result.

        >>> for kv in client.scan(prefix="users/"):
        ...     print(kv.key)
        """
    def put(
        self,
        key: Data,
        value: Data | None = None,
        *,
        lease: int | HasLease | None = None,
        prev_kv: bool = False,
        ignore_value: bool = False,
        ignore_lease: bool = False,
        if_mod_revision: int | None = None,
        if_value: Data | None = None,
        if_missing: bool = False,
        if_present: bool = False,
        ttl: Duration | None = None,
    ) -> PutResult:
        """Writes one key. Returns a `PutResult`.

        `lease` is a lease, a session or a lease id that the key is attached to. Without it the key is attached to none.
        With `ttl`, at least one second, the key gets a new lease and is deleted after that time; this takes two requests.
        That lease remains until it expires, so pass one `lease` instead if you write a key often.

        A condition makes the write conditional; if it does not hold, the call raises `CompareFailed`, whose `current`
        is the current key. The conditions are: the last write was at `if_mod_revision` (0: the key does not exist), the
        value is `if_value`, `if_missing`, `if_present`.

        >>> client.put("owner", "me", if_missing=True)

        Raises `LeaseNotFound`, `NoSpace`, `TooLarge`.
        """
    def delete(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        prev_kv: bool = False,
        if_mod_revision: int | None = None,
        if_value: Data | None = None,
    ) -> DeleteResult:
        """Deletes keys. Returns a `DeleteResult`, whose `deleted` counts them. A key that does not exist is no error.

        A condition works as in `put` and needs a single key.
        """
    def txn(
        self, when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = (), *, once: bool = False
    ) -> TxnResult:
        """Runs the operations of `then` if every compare of `when` holds, otherwise those of `otherwise`, all at one
        revision.

        Returns a `TxnResult`. It has no truth value; use its `succeeded`.

        >>> from keystead import Get, Key, Put
        >>> done = client.txn(
        ...     when=[Key("owner").missing()],
        ...     then=[Put("owner", "me")],
        ...     otherwise=[Get("owner")],
        ... )
        >>> done.succeeded
        True

        With `once=True` it runs exactly once, even if connections break: the client sends it again until its outcome is
        known. That costs one more write of a small key. `results` is None if the response with the results was lost.
        """
    def compact(self, revision: int, *, physical: bool = False) -> Header:
        """Compacts the history before a revision. With `physical=True` it waits until the space is free. Raises
        `Compacted`, `FutureRevision`.
        """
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
        max_keys: int = 100000,
        most_keys: int | None = None,
    ) -> Watch:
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
        """
    def session(self, ttl: Duration = 10) -> Session:
        """Grants a lease of `ttl`, at least one second, and keeps it alive. Returns a session, which is a context
        manager.

        >>> with client.session("10s") as session:
        ...     session.put("workers/1", "deleted when this process exits")
        """
    def lease(self, ttl: Duration, *, id: int = 0) -> Lease:
        """Grants a lease of `ttl`, at least one second. The client does not renew it by itself.

        The server chooses its id unless `id` specifies one. Raises `FailedPrecondition` if that lease exists.

        >>> client.put("invitation", "for a minute", lease=client.lease("1m"))
        """
    def keep_alive(self, lease: int | HasLease) -> float:
        """Renews a lease once, and returns its remaining seconds. Takes a lease or a lease id. Raises `LeaseNotFound`."""
    def time_to_live(self, lease: int | HasLease, *, keys: bool = False) -> TimeToLive:
        """Reads the remaining time of a lease and, with `keys=True`, the keys that are attached to it: a `TimeToLive`.
        Takes a lease, a session, a `KeyValue` or a lease id.
        """
    def revoke(self, lease: int | HasLease) -> Header:
        """Revokes a lease and deletes the keys that are attached to it. Takes a lease, a session or a lease id.
        Raises `LeaseNotFound`.
        """
    def leases(self) -> list[int]:
        """The ids of all leases: a list."""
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
        """
    def try_lock(self, name: Data, *, ttl: Duration | None = None, session: Session | None = None) -> Guard | None:
        """Takes a lock if it is free. Returns its guard, or None.

        >>> if guard := client.try_lock("locks/report"):
        ...     with guard:
        ...         guard.put("report", "written by the lock holder")
        """
    def locks(self, prefix: Data = "") -> list[LockQueue]:
        """The held locks whose names begin with `prefix`, with their holders and waiting clients: a list of `LockQueue`.

        >>> for lock in client.locks("locks/"):
        ...     print(lock.name, "is held by", lock.holders[0].process)
        """
    def rwlock(self, name: Data, *, ttl: Duration | None = None, session: Session | None = None) -> RwLock:
        """A reader-writer lock. Sends no request yet. `ttl` and `session` are as in `lock`.

        >>> with client.rwlock("locks/table").write(timeout="5s") as guard:
        ...     guard.put("table", "written by the lock holder")
        """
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
        """
    def barrier(self, name: Data) -> Barrier:
        """A barrier. Sends no request yet.

        >>> client.barrier("deployment").wait(timeout="10m")
        """
    def queue(self, name: Data) -> Queue:
        """A queue. Sends no request yet.

        >>> client.queue("jobs").enqueue("job 1")
        >>> with client.queue("jobs").claim(timeout="10s") as item:
        ...     print(item.value)
        ...     item.ack()
        b'job 1'
        """
    def election(self, name: Data, *, ttl: Duration | None = None, session: Session | None = None) -> Election:
        """An election. Sends no request yet. `ttl` and `session` are as in `lock`.

        >>> with client.election("elections/scheduler").campaign("10.0.0.1:8080") as leadership:
        ...     leadership.put("plan", "written by the leader")
        """
    def register(
        self,
        service: Data,
        address: str,
        *,
        metadata: Any = None,
        tags: str | Iterable[str] = (),
        ttl: Duration | None = None,
        check: Check | str | Callable[[], object] | None = None,
    ) -> Registration:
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
        """
    def resolve(
        self,
        service: Data,
        *,
        tags: str | Iterable[str] = (),
        exact: bool = False,
        zone: str | None = None,
        avoid_for: Duration | None = None,
    ) -> Resolver:
        """Follows the healthy addresses of a service. Returns a resolver, which is a context manager and already knows
        every address that was registered before this call.

        Like Go's resolver, it includes the services below this one, such as "api/admin" for "api"; `exact=True` leaves
        them out. `pick` prefers the addresses whose metadata has this `zone`, and avoids an address for `avoid_for`
        (10 s) after `report_failure`. With one or more `tags`, it has only the addresses that have them all.

        >>> with client.resolve("services/api") as api:
        ...     if endpoint := api.pick():
        ...         print("ask", endpoint.address)
        """
    def services(self, prefix: Data = "") -> list[Service]:
        """The services whose names begin with `prefix`, with their healthy and failing addresses: a list of `Service`.

        >>> for service in client.services("services/"):
        ...     for entry in service.failing:
        ...         print(service.name, entry.endpoint.address, entry.failure.reason)
        """
    def cache(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        max_bytes: int = 0,
        most_bytes: int | None = None,
    ) -> Cache:
        """Keeps a copy of a key range in memory, in at most `max_bytes` (256 MiB by default). Returns a cache that
        holds all keys already: a mapping and a context manager. `most_bytes` is an alias that overrides `max_bytes`.

        >>> client.put("config/color", "green")
        >>> with client.cache(prefix="config/") as config:
        ...     print(config["config/color"].value)
        b'green'

        Raises `TooLarge`.
        """
    def config(
        self,
        key: Data,
        parse: Callable[[bytes], _T],
        *,
        default: _T = ...,
        on_change: Callable[[_T], object] | None = None,
    ) -> LiveConfig[_T]:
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

        Without a default, raises `NotFound` if the key does not exist, `InvalidArgument` if `parse` rejects its value,
        and `Unavailable` if the client starts offline.
        """
    @property
    def maintenance(self) -> Maintenance:
        """Maintenance of a member: status, defragmentation, alarms, snapshots."""
    @property
    def cluster(self) -> Cluster:
        """Cluster membership."""
    @property
    def auth(self) -> Auth:
        """Users, roles and permissions."""
    @property
    def endpoints(self) -> list[str]:
        """The endpoints that the client was created with: a list."""
    @property
    def closed(self) -> bool:
        """Whether the client was closed."""
    def namespace(self, prefix: Data) -> Self:
        """The same client, limited to the keys that start with `prefix` within its current namespace. Closing either
        closes both.
        """
    def with_options(self, *, deadline: Duration | None = None, requires_leader: bool | None = None) -> Self:
        """The same client with another `deadline` or `requires_leader` for its calls. Closing either closes both."""
    def at(self, endpoint: str) -> Self:
        """A client of one endpoint only, for calls to a certain member. It connects with its first call."""
    def ready(self, timeout: Duration) -> None:
        """Checks that the cluster serves this client now, for a readiness probe. It makes one authenticated request
        that needs a quorum, but no permission.

        Raises the cause, such as `Unavailable` or `Unauthenticated`, after `timeout` seconds at most.
        """
    def connection_status(self) -> ConnectionStatus:
        """What the client last knew of the cluster, with counts for metrics. It never waits.

        An idle or disconnected client asks the cluster in the background, and a later call reports the result. For a
        readiness probe, use `ready`.
        """
    def sync_endpoints(self) -> list[str]:
        """Reads the members' client URLs from the cluster and uses them as endpoints from now on. Returns them as a
        list.
        """
    def __init__(
        self,
        endpoints: str | Iterable[str] | None = None,
        *,
        user: str | None = None,
        password: str | None = None,
        ca: FilePath | None = None,
        cert: FilePath | None = None,
        key: FilePath | None = None,
        server_name: str | None = None,
        insecure_skip_verify: bool | None = None,
        namespace: Data | None = None,
        deadline: Duration | None = None,
        requires_leader: bool | None = None,
        dial_timeout: Duration | None = None,
        sync_interval: Duration | None = None,
        nameservers: Sequence[str] | None = None,
        profile: str | PathLike[str] | None = None,
        from_env: bool = False,
        lazy: bool = False,
        offline_start: bool = False,
        spare_connection: bool = True,
    ) -> None:
        """Connects to one of the endpoints, chosen at random. With `lazy=True` it connects with its first call.

        `endpoints` is a list or a text with commas of "https://host:port", "http://host:port", "host:port",
        "unix:///path" or "srv://domain"; by default "http://127.0.0.1:2379". `ca`, `cert` and `key` are paths of PEM
        files, which are read again for every new connection. `namespace` is prepended to every key. `deadline` (10 s)
        limits a call, including its retries. `requires_leader` (true) makes members without a leader refuse calls.
        `dial_timeout` (2 s) is how long an endpoint may take to connect. `sync_interval` is how often the client
        reads new endpoints from the members. `profile` is a directory with endpoints and certificates, which supplies
        the options that are not given here. Without it and with `from_env=True`, KEYSTEAD_PROFILE and the environment
        variables of etcdctl, such as ETCDCTL_ENDPOINTS, supply them.

        With `offline_start=True`, the client and its registrations, resolvers, caches, candidates and watches also
        start while the cluster is down. Reading a resolver or a cache raises `Unavailable` until it is loaded.

        A client with a session keeps a spare connection to a second member. `spare_connection=False` turns that off,
        for a proxy with a connection limit.

        Raises `Unavailable` if no endpoint responded, `InvalidArgument` if an endpoint is not a valid URL.
        """
    def update(
        self, key: Data, decide: Callable[[KeyValue | None], Data | None], *, lease: int | HasLease | None = None
    ) -> Header:
        """Reads a key, computes its new value and writes it back.

        `decide` gets the `KeyValue`, or None if the key does not exist, and returns the new value, or None to delete
        the key. If another client changes the key meanwhile, `decide` runs again with the new state, after a growing
        delay. `lease` attaches the key to a lease; without it the key keeps its lease.

        >>> client.update("visits", lambda now: str(1 + int(now.value if now else 0)))

        Raises `CompareFailed` if other clients changed the key first until the deadline.
        """
    def update_and_get(
        self, key: Data, decide: Callable[[KeyValue | None], _NewValue], *, lease: int | HasLease | None = None
    ) -> _NewValue:
        """Like `update`, but returns the result of `decide` that was written.

        >>> client.update_and_get("visits", lambda now: str(1 + int(now.value if now else 0)))
        '1'
        """
    def stm(
        self,
        work: Callable[[Stm], _T],
        *,
        isolation: Literal[
            "serializable_snapshot", "serializable", "repeatable_reads", "read_committed"
        ] = "serializable_snapshot",
    ) -> _T:
        """Runs `work` as an atomic transaction: it reads and writes keys as if it were the only client.

        `work` gets a `Stm` for its reads and writes, which are committed together when it returns; `stm` then returns
        its result. If a key that it read has changed meanwhile, `work` runs again, so it must have no other side
        effects. If it raises an exception, nothing is written.

        `isolation` is one of: "serializable_snapshot", where all reads are of one revision and no key that was read or
        is written may have changed; "serializable", which does not check the written keys; "repeatable_reads", where
        reads may be of different revisions but no key that was read may have changed; "read_committed", which checks
        nothing.

        >>> def archive(stm):
        ...     stm.put("archive", stm.get("report") or "")
        ...     stm.delete("report")
        >>> client.stm(archive)

        Raises `CompareFailed` if other clients changed the keys first until the deadline.
        """
    @property
    def aio(self) -> AsyncClient:
        """The same client for asyncio. Both share all connections and options."""
    def close(self) -> None:
        """Closes the client. Revokes the leases of its sessions, which takes one second at most. Later calls raise
        `Closed`. Closing it again does nothing.
        """
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncClient:
    """A client of one Keystead or etcd cluster.

    Keys, values and names are `bytes`, or `str`, which is encoded as UTF-8; results are always `bytes`. Durations are
    seconds as a number, a `timedelta`, or a text such as "10s", "500ms" or "1h30m". A call that takes a range of keys
    accepts exactly one of: `key`; `key` and `end`, which is the first key outside the range; `prefix`, where "" means
    every key; or `from_key`, which means this key and every later one.

    The client may be used by any number of threads or tasks. In a forked child it opens a new connection. It is
    pickled as its options, which include the password.

    Every call may raise a `KeysteadError`. Arguments of a wrong type or range raise `TypeError` or `ValueError` before
    anything is sent.

    >>> async with keystead.AsyncClient("http://127.0.0.1:2379") as client:
    ...     await client.put("greeting", "hello")
    """
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __copy__(self) -> Self: ...
    def job(
        self,
        name: Data | Callable[..., Data],
        *,
        cron: str | None = None,
        zone: str | tzinfo | None = None,
        every: Duration | None = None,
        tick: Tick | Callable[[], Tick] | None = None,
        retry: bool = False,
        ttl: Duration | None = None,
    ) -> AsyncJob:
        """A job that all hosts start and one of them runs. It is a context manager and a decorator.

        The block gets a `JobRun`, or None if there is nothing to do. The job fails if the block raises an exception.
        With `retry=True`, a run that failed, or whose process died, may be repeated. `ttl` is how long a run outlives a
        process that was killed or cut off, by default 10 s.

        With `cron`, each scheduled time runs once. `zone` is its time zone, by default this host's. With `every`
        instead, a period begins with a run and the server measures it. `tick` specifies the time to run for: a `Tick`,
        or a function that returns one at each start. A start that is long after its cron tick logs a warning.
        With `keystead.apscheduler.trigger` or `keystead.celery.schedule`, the scheduler uses the job's own schedule.

        A start waits for earlier runs and through an outage: for the time between this tick and the next, plus 70 s.
        Then it raises `DeadlineExceeded` or `Unavailable`, and the tick is skipped.

        `name` may be a function, which gets the arguments of the decorated function. Each name is a job of its own.

        >>> async with client.job("report", cron="0 3 * * *", zone="Europe/Berlin") as run:
        ...     if run:
        ...         run.output = "42 rows"
        """
    def jobs(self, prefix: Data = "") -> Coroutine[Any, Any, list[JobStatus]]:
        """The jobs whose names begin with `prefix`, with the results of their last runs: a list of `JobStatus`."""
    def get(self, key: Data) -> Coroutine[Any, Any, KeyValue | None]:
        """Reads one key, linearizably. Returns a `KeyValue`, or None if the key does not exist.

        >>> await client.put("greeting", "hello")
        >>> (await client.get("greeting")).value
        b'hello'
        """
    def range(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        limit: int = 0,
        revision: int = 0,
        sort_by: Literal["key", "version", "create_revision", "mod_revision", "value"] | None = None,
        descending: bool = False,
        serializable: bool = False,
        keys_only: bool = False,
        count_only: bool = False,
        min_mod_revision: int = 0,
        max_mod_revision: int = 0,
        min_create_revision: int = 0,
        max_create_revision: int = 0,
    ) -> Coroutine[Any, Any, RangeResult]:
        """Reads keys at one revision; 0 means the newest. Returns a `RangeResult`, which can be iterated over.

        `limit` 0 means all keys. `sort_by` is "key", "version", "create_revision", "mod_revision" or "value".
        `serializable=True` reads from the connected member without asking the others, so the result may be out of date.
        Raises `Compacted`, `FutureRevision`.
        """
    def scan(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        revision: int = 0,
        page: int = 0,
        keys_only: bool = False,
        serializable: bool = False,
    ) -> AsyncScan:
        """Reads a range of any size, in pages of `page` keys (500 by default), all at one revision. Iterate over the
        result.

        >>> async for kv in client.scan(prefix="users/"):
        ...     print(kv.key)
        """
    def put(
        self,
        key: Data,
        value: Data | None = None,
        *,
        lease: int | HasLease | None = None,
        prev_kv: bool = False,
        ignore_value: bool = False,
        ignore_lease: bool = False,
        if_mod_revision: int | None = None,
        if_value: Data | None = None,
        if_missing: bool = False,
        if_present: bool = False,
        ttl: Duration | None = None,
    ) -> Coroutine[Any, Any, PutResult]:
        """Writes one key. Returns a `PutResult`.

        `lease` is a lease, a session or a lease id that the key is attached to. Without it the key is attached to none.
        With `ttl`, at least one second, the key gets a new lease and is deleted after that time; this takes two requests.
        That lease remains until it expires, so pass one `lease` instead if you write a key often.

        A condition makes the write conditional; if it does not hold, the call raises `CompareFailed`, whose `current`
        is the current key. The conditions are: the last write was at `if_mod_revision` (0: the key does not exist), the
        value is `if_value`, `if_missing`, `if_present`.

        >>> await client.put("owner", "me", if_missing=True)

        Raises `LeaseNotFound`, `NoSpace`, `TooLarge`.
        """
    def delete(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        prev_kv: bool = False,
        if_mod_revision: int | None = None,
        if_value: Data | None = None,
    ) -> Coroutine[Any, Any, DeleteResult]:
        """Deletes keys. Returns a `DeleteResult`, whose `deleted` counts them. A key that does not exist is no error.

        A condition works as in `put` and needs a single key.
        """
    def txn(
        self, when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = (), *, once: bool = False
    ) -> Coroutine[Any, Any, TxnResult]:
        """Runs the operations of `then` if every compare of `when` holds, otherwise those of `otherwise`, all at one
        revision.

        Returns a `TxnResult`. It has no truth value; use its `succeeded`.

        >>> from keystead import Get, Key, Put
        >>> done = await client.txn(
        ...     when=[Key("owner").missing()],
        ...     then=[Put("owner", "me")],
        ...     otherwise=[Get("owner")],
        ... )
        >>> done.succeeded
        True

        With `once=True` it runs exactly once, even if connections break: the client sends it again until its outcome is
        known. That costs one more write of a small key. `results` is None if the response with the results was lost.
        """
    def compact(self, revision: int, *, physical: bool = False) -> Coroutine[Any, Any, Header]:
        """Compacts the history before a revision. With `physical=True` it waits until the space is free. Raises
        `Compacted`, `FutureRevision`.
        """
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
        max_keys: int = 100000,
        most_keys: int | None = None,
    ) -> Opening[AsyncWatch]:
        """Watches keys, from now on or from `start_revision`. Every write that starts after this call has returned
        is reported.

        `state_first=True` reports the existing keys first. `buffer_bytes` (4 MiB by default) limits the memory for
        unread notices; a slow reader loses nothing and does not slow down others. `on_gap` selects what happens when
        history is missing because it was compacted or the cluster was restored: "reset" reports all keys again; "diff"
        reports only the differences, which needs `state_first=True` and remembers up to `max_keys` keys; "fail" ends
        the watch with `Compacted`. `most_keys` is an alias that overrides `max_keys`.

        >>> async with client.watch(prefix="config/") as watch:
        ...     await client.put("config/color", "green")
        ...     async for event in watch.events():
        ...         print(event.kind, event.key, event.value)
        ...         break
        put b'config/color' b'green'
        """
    def session(self, ttl: Duration = 10) -> Opening[AsyncSession]:
        """Grants a lease of `ttl`, at least one second, and keeps it alive. Returns a session, which is a context
        manager.

        >>> async with client.session("10s") as session:
        ...     await session.put("workers/1", "deleted when this process exits")
        """
    def lease(self, ttl: Duration, *, id: int = 0) -> Coroutine[Any, Any, AsyncLease]:
        """Grants a lease of `ttl`, at least one second. The client does not renew it by itself.

        The server chooses its id unless `id` specifies one. Raises `FailedPrecondition` if that lease exists.

        >>> await client.put("invitation", "for a minute", lease=await client.lease("1m"))
        """
    def keep_alive(self, lease: int | HasLease) -> Coroutine[Any, Any, float]:
        """Renews a lease once, and returns its remaining seconds. Takes a lease or a lease id. Raises `LeaseNotFound`."""
    def time_to_live(self, lease: int | HasLease, *, keys: bool = False) -> Coroutine[Any, Any, TimeToLive]:
        """Reads the remaining time of a lease and, with `keys=True`, the keys that are attached to it: a `TimeToLive`.
        Takes a lease, a session, a `KeyValue` or a lease id.
        """
    def revoke(self, lease: int | HasLease) -> Coroutine[Any, Any, Header]:
        """Revokes a lease and deletes the keys that are attached to it. Takes a lease, a session or a lease id.
        Raises `LeaseNotFound`.
        """
    def leases(self) -> Coroutine[Any, Any, list[int]]:
        """The ids of all leases: a list."""
    def lock(
        self,
        name: Data,
        *,
        timeout: Duration | None = None,
        ttl: Duration | None = None,
        session: AsyncSession | None = None,
    ) -> AsyncLock:
        """A lock. Sends nothing until it is entered as a context manager, which returns a guard. It is also a
        decorator, and has `acquire` and `release`.

        Raises `LockTimeout` if the lock is not free within `timeout`. The lock belongs to `session`, or to a session
        that the client shares between all locks with the same `ttl` (10 s by default). If the holder dies, the lock
        becomes free after the `ttl`.

        >>> async with client.lock("locks/report", timeout="5s") as guard:
        ...     await guard.put("report", "written by the lock holder")
        """
    def try_lock(
        self, name: Data, *, ttl: Duration | None = None, session: AsyncSession | None = None
    ) -> Coroutine[Any, Any, AsyncGuard | None]:
        """Takes a lock if it is free. Returns its guard, or None.

        >>> if guard := await client.try_lock("locks/report"):
        ...     async with guard:
        ...         await guard.put("report", "written by the lock holder")
        """
    def locks(self, prefix: Data = "") -> Coroutine[Any, Any, list[LockQueue]]:
        """The held locks whose names begin with `prefix`, with their holders and waiting clients: a list of `LockQueue`.

        >>> for lock in await client.locks("locks/"):
        ...     print(lock.name, "is held by", lock.holders[0].process)
        """
    def rwlock(self, name: Data, *, ttl: Duration | None = None, session: AsyncSession | None = None) -> AsyncRwLock:
        """A reader-writer lock. Sends no request yet. `ttl` and `session` are as in `lock`.

        >>> async with client.rwlock("locks/table").write(timeout="5s") as guard:
        ...     await guard.put("table", "written by the lock holder")
        """
    def semaphore(
        self,
        name: Data,
        permits: int,
        *,
        timeout: Duration | None = None,
        ttl: Duration | None = None,
        session: AsyncSession | None = None,
    ) -> AsyncSemaphore:
        """A semaphore. Sends nothing until it is entered as a context manager, which takes a permit and returns its
        guard. It is also a decorator. `timeout`, `ttl` and `session` are as in `lock`.

        >>> async with client.semaphore("downloads", 3, timeout="1m"):
        ...     print("one of three")
        """
    def barrier(self, name: Data) -> AsyncBarrier:
        """A barrier. Sends no request yet.

        >>> await client.barrier("deployment").wait(timeout="10m")
        """
    def queue(self, name: Data) -> AsyncQueue:
        """A queue. Sends no request yet.

        >>> await client.queue("jobs").enqueue("job 1")
        >>> async with client.queue("jobs").claim(timeout="10s") as item:
        ...     print(item.value)
        ...     await item.ack()
        b'job 1'
        """
    def election(
        self, name: Data, *, ttl: Duration | None = None, session: AsyncSession | None = None
    ) -> AsyncElection:
        """An election. Sends no request yet. `ttl` and `session` are as in `lock`.

        >>> async with client.election("elections/scheduler").campaign("10.0.0.1:8080") as leadership:
        ...     await leadership.put("plan", "written by the leader")
        """
    def register(
        self,
        service: Data,
        address: str,
        *,
        metadata: Any = None,
        tags: str | Iterable[str] = (),
        ttl: Duration | None = None,
        check: Check | str | Callable[[], object] | None = None,
    ) -> Opening[AsyncRegistration]:
        """Registers an address of a service. Returns a registration, which is a context manager.

        If this process dies, the registration disappears after `ttl` (10 s by default). `metadata` is any value that
        can be written as JSON; resolvers read its "weight" and "zone". `tags` are added to its "tags". Several
        processes may register the same address.

        With a `check`, the address is registered only while that passes. It is a URL, a function, or a `Check` with
        options. This call waits for its first run; if that fails, the registration begins in the state "failing".
        `Client` runs a function on a thread of its own. `AsyncClient` runs an async function on the event loop, and
        starts a plain one on a thread from there, so both fail while the loop is blocked.

        >>> async with client.register("services/api", "10.0.0.1:80", metadata={"zone": "a"}):
        ...     print("clients that resolve services/api find this address")
        """
    def resolve(
        self,
        service: Data,
        *,
        tags: str | Iterable[str] = (),
        exact: bool = False,
        zone: str | None = None,
        avoid_for: Duration | None = None,
    ) -> Opening[AsyncResolver]:
        """Follows the healthy addresses of a service. Returns a resolver, which is a context manager and already knows
        every address that was registered before this call.

        Like Go's resolver, it includes the services below this one, such as "api/admin" for "api"; `exact=True` leaves
        them out. `pick` prefers the addresses whose metadata has this `zone`, and avoids an address for `avoid_for`
        (10 s) after `report_failure`. With one or more `tags`, it has only the addresses that have them all.

        >>> async with client.resolve("services/api") as api:
        ...     if endpoint := api.pick():
        ...         print("ask", endpoint.address)
        """
    def services(self, prefix: Data = "") -> Coroutine[Any, Any, list[Service]]:
        """The services whose names begin with `prefix`, with their healthy and failing addresses: a list of `Service`.

        >>> for service in await client.services("services/"):
        ...     for entry in service.failing:
        ...         print(service.name, entry.endpoint.address, entry.failure.reason)
        """
    def cache(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        max_bytes: int = 0,
        most_bytes: int | None = None,
    ) -> Opening[AsyncCache]:
        """Keeps a copy of a key range in memory, in at most `max_bytes` (256 MiB by default). Returns a cache that
        holds all keys already: a mapping and a context manager. `most_bytes` is an alias that overrides `max_bytes`.

        >>> await client.put("config/color", "green")
        >>> async with client.cache(prefix="config/") as config:
        ...     print(config["config/color"].value)
        b'green'

        Raises `TooLarge`.
        """
    def config(
        self,
        key: Data,
        parse: Callable[[bytes], _T],
        *,
        default: _T = ...,
        on_change: Callable[[_T], object] | None = None,
    ) -> Opening[AsyncLiveConfig[_T]]:
        """Follows one key as a typed value. Returns a live configuration, whose `current` is the last good value.

        `parse` gets the bytes of each new value once, and rejects it by raising an exception. After the first, it runs on
        a thread. As parsers, `str` decodes UTF-8, and `bool` accepts true, yes, on, 1, false, no, off and 0 in any case.

        `default` is the value until the key has a valid one. It covers an outage only if the client starts offline.

        `on_change` gets each value that replaces the first or a later one. `Client` calls it on the parser's thread, so
        it must not block. `AsyncClient` calls it on the event loop, where it may be async, and skips to the latest value
        if it is slow.

        >>> await client.put("config/workers", "4")
        >>> async with client.config("config/workers", int) as workers:
        ...     print(workers.current)
        4

        Without a default, raises `NotFound` if the key does not exist, `InvalidArgument` if `parse` rejects its value,
        and `Unavailable` if the client starts offline.
        """
    @property
    def maintenance(self) -> AsyncMaintenance:
        """Maintenance of a member: status, defragmentation, alarms, snapshots."""
    @property
    def cluster(self) -> AsyncCluster:
        """Cluster membership."""
    @property
    def auth(self) -> AsyncAuth:
        """Users, roles and permissions."""
    @property
    def endpoints(self) -> list[str]:
        """The endpoints that the client was created with: a list."""
    @property
    def closed(self) -> bool:
        """Whether the client was closed."""
    def namespace(self, prefix: Data) -> Self:
        """The same client, limited to the keys that start with `prefix` within its current namespace. Closing either
        closes both.
        """
    def with_options(self, *, deadline: Duration | None = None, requires_leader: bool | None = None) -> Self:
        """The same client with another `deadline` or `requires_leader` for its calls. Closing either closes both."""
    def at(self, endpoint: str) -> Coroutine[Any, Any, Self]:
        """A client of one endpoint only, for calls to a certain member. It connects with its first call."""
    def ready(self, timeout: Duration) -> Coroutine[Any, Any, None]:
        """Checks that the cluster serves this client now, for a readiness probe. It makes one authenticated request
        that needs a quorum, but no permission.

        Raises the cause, such as `Unavailable` or `Unauthenticated`, after `timeout` seconds at most.
        """
    def connection_status(self) -> ConnectionStatus:
        """What the client last knew of the cluster, with counts for metrics. It never waits.

        An idle or disconnected client asks the cluster in the background, and a later call reports the result. For a
        readiness probe, use `ready`.
        """
    def sync_endpoints(self) -> Coroutine[Any, Any, list[str]]:
        """Reads the members' client URLs from the cluster and uses them as endpoints from now on. Returns them as a
        list.
        """
    def __init__(
        self,
        endpoints: str | Iterable[str] | None = None,
        *,
        user: str | None = None,
        password: str | None = None,
        ca: FilePath | None = None,
        cert: FilePath | None = None,
        key: FilePath | None = None,
        server_name: str | None = None,
        insecure_skip_verify: bool | None = None,
        namespace: Data | None = None,
        deadline: Duration | None = None,
        requires_leader: bool | None = None,
        dial_timeout: Duration | None = None,
        sync_interval: Duration | None = None,
        nameservers: Sequence[str] | None = None,
        profile: str | PathLike[str] | None = None,
        from_env: bool = False,
        offline_start: bool = False,
        spare_connection: bool = True,
    ) -> None:
        """Takes the options of `Client`. Connects when it is entered as a context manager, otherwise with its first
        call.
        """
    async def update(
        self, key: Data, decide: Callable[[KeyValue | None], Data | None], *, lease: int | HasLease | None = None
    ) -> Header:
        """Reads a key, computes its new value and writes it back.

        `decide` gets the `KeyValue`, or None if the key does not exist, and returns the new value, or None to delete
        the key. If another client changes the key meanwhile, `decide` runs again with the new state, after a growing
        delay. `lease` attaches the key to a lease; without it the key keeps its lease.

        >>> await client.update("visits", lambda now: str(1 + int(now.value if now else 0)))

        Raises `CompareFailed` if other clients changed the key first until the deadline.
        """
    async def update_and_get(
        self, key: Data, decide: Callable[[KeyValue | None], _NewValue], *, lease: int | HasLease | None = None
    ) -> _NewValue:
        """Like `update`, but returns the result of `decide` that was written.

        >>> await client.update_and_get("visits", lambda now: str(1 + int(now.value if now else 0)))
        '1'
        """
    async def stm(
        self,
        work: Callable[[AsyncStm], Awaitable[_T]],
        *,
        isolation: Literal[
            "serializable_snapshot", "serializable", "repeatable_reads", "read_committed"
        ] = "serializable_snapshot",
    ) -> _T:
        """Runs `work`, an async function, as an atomic transaction: it reads and writes keys as if it were the only
        client.

        `work` gets an `AsyncStm` for its reads and writes, which are committed together when it returns; `stm` then
        returns its result. If a key that it read has changed meanwhile, `work` runs again, so it must have no other
        side effects. If it raises an exception, nothing is written.

        `isolation` is one of: "serializable_snapshot", where all reads are of one revision and no key that was read or
        is written may have changed; "serializable", which does not check the written keys; "repeatable_reads", where
        reads may be of different revisions but no key that was read may have changed; "read_committed", which checks
        nothing.

        >>> async def archive(stm):
        ...     stm.put("archive", await stm.get("report") or "")
        ...     stm.delete("report")
        >>> await client.stm(archive)

        Raises `CompareFailed` if other clients changed the keys first until the deadline.
        """
    @property
    def sync(self) -> Client:
        """The same client for threads. Both share all connections and options."""
    async def close(self) -> None:
        """Closes the client. Revokes the leases of its sessions, which takes one second at most. Later calls raise
        `Closed`. Closing it again does nothing.
        """
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...
