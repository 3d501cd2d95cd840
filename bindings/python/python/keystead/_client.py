"""The two clients, for threads and for asyncio: how each connects, ends, and runs functions of the application."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from os import PathLike
from types import TracebackType
from typing import Literal, Self, TypeVar

from ._admin import AsyncAuth, AsyncCluster, AsyncMaintenance, Auth, Cluster, Maintenance
from ._cache import AsyncCache, Cache
from ._client_methods import ClientMethods
from ._election import AsyncElection, Election
from ._errors import CompareFailed, KeysteadError
from ._examples import own_examples
from ._foreign_names import CLIENT_KEYWORDS, suggests
from ._job import AsyncJob, Job
from ._live_config import AsyncLiveConfig, LiveConfig
from ._lock import AsyncLock, Lock
from ._modes import Blocking, OnLoop, awaited
from ._native import Header, KeyValue
from ._queue import AsyncQueue, Queue
from ._recipes import AsyncBarrier, AsyncRwLock, AsyncSemaphore, Barrier, RwLock, Semaphore
from ._registry import AsyncRegistration, AsyncResolver, Registration, Resolver
from ._session import AsyncLease, AsyncSession, Lease, Session
from ._stm import AsyncStm, Stm
from ._values import Data, Duration, FilePath, HasLease
from ._watch import AsyncScan, AsyncWatch, Scan, Watch

_T = TypeVar("_T")
_NewValue = TypeVar("_NewValue", bound=Data | None)


@own_examples
class Client(ClientMethods, Blocking):
    __doc__ = ClientMethods.__doc__

    _Scan, _Watch, _Session, _Lease = Scan, Watch, Session, Lease
    _Lock, _Election, _Job = Lock, Election, Job
    _RwLock, _Semaphore, _Barrier, _Queue = RwLock, Semaphore, Barrier, Queue
    _Registration, _Resolver, _Cache = Registration, Resolver, Cache
    _LiveConfig = LiveConfig
    _Maintenance, _Cluster, _Auth = Maintenance, Cluster, Auth

    @suggests(CLIENT_KEYWORDS)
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
        call = self._opening(
            endpoints,
            user=user,
            password=password,
            ca=ca,
            cert=cert,
            key=key,
            server_name=server_name,
            insecure_skip_verify=insecure_skip_verify,
            namespace=namespace,
            deadline=deadline,
            requires_leader=requires_leader,
            dial_timeout=dial_timeout,
            sync_interval=sync_interval,
            nameservers=nameservers,
            profile=profile,
            from_env=from_env,
            lazy=lazy,
            offline_start=offline_start,
            spare_connection=spare_connection,
        )
        super().__init__(self._run(call))

    def _put_with_lease(self, grant, put):
        began = time.monotonic()
        lease, _ = self._run(grant)
        try:
            return self._run(put(self._with_rest_of_deadline(began), lease))
        except CompareFailed:
            # A lease that could not be revoked expires.
            with contextlib.suppress(KeysteadError):
                self.revoke(lease)
            raise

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
        header, _ = self._update(key, decide, lease)
        return header

    def update_and_get(
        self, key: Data, decide: Callable[[KeyValue | None], _NewValue], *, lease: int | HasLease | None = None
    ) -> _NewValue:
        """Like `update`, but returns the result of `decide` that was written.

        >>> client.update_and_get("visits", lambda now: str(1 + int(now.value if now else 0)))
        '1'
        """
        _, value = self._update(key, decide, lease)
        return value

    def _update(self, key: Data, decide: Callable[..., _NewValue], lease: object) -> tuple[Header, _NewValue]:
        update = self._native.update(key)
        value = decide(self._run(update.read()))
        while (header := self._run(update.write(value, lease))) is None:
            value = decide(update.current())
        return header, value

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
        runs = self._native.stm(isolation)
        while True:
            run = self._run(runs.begin())
            try:
                done = work(Stm(run))
            except Exception:
                # A compaction made a read fail. The commit then fails too, and counts the attempt.
                if not run.is_outdated():
                    raise
            if self._run(run.commit()):
                return done

    @property
    def aio(self) -> AsyncClient:
        """The same client for asyncio. Both share all connections and options."""
        return AsyncClient._view(self._native, self._origin)

    def close(self) -> None:
        """Closes the client. Revokes the leases of its sessions, which takes one second at most. Later calls raise
        `Closed`. Closing it again does nothing.
        """
        self._finish(self._native.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()


@own_examples
class AsyncClient(ClientMethods, OnLoop):
    __doc__ = ClientMethods.__doc__

    _Scan, _Watch, _Session, _Lease = AsyncScan, AsyncWatch, AsyncSession, AsyncLease
    _Lock, _Election, _Job = AsyncLock, AsyncElection, AsyncJob
    _RwLock, _Semaphore, _Barrier, _Queue = AsyncRwLock, AsyncSemaphore, AsyncBarrier, AsyncQueue
    _Registration, _Resolver, _Cache = AsyncRegistration, AsyncResolver, AsyncCache
    _LiveConfig = AsyncLiveConfig
    _Maintenance, _Cluster, _Auth = AsyncMaintenance, AsyncCluster, AsyncAuth

    @suggests(CLIENT_KEYWORDS)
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
        call = self._opening(
            endpoints,
            user=user,
            password=password,
            ca=ca,
            cert=cert,
            key=key,
            server_name=server_name,
            insecure_skip_verify=insecure_skip_verify,
            namespace=namespace,
            deadline=deadline,
            requires_leader=requires_leader,
            dial_timeout=dial_timeout,
            sync_interval=sync_interval,
            nameservers=nameservers,
            profile=profile,
            from_env=from_env,
            lazy=True,
            offline_start=offline_start,
            spare_connection=spare_connection,
        )
        # This call only checks the options, so waiting for it does not block the loop.
        super().__init__(call.wait())

    @awaited
    async def _put_with_lease(self, grant, put):
        began = time.monotonic()
        lease, _ = await self._run(grant)
        try:
            return await self._run(put(self._with_rest_of_deadline(began), lease))
        except CompareFailed:
            # A lease that could not be revoked expires.
            with contextlib.suppress(KeysteadError):
                await self.revoke(lease)
            raise

    @awaited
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
        header, _ = await self._update(key, decide, lease)
        return header

    @awaited
    async def update_and_get(
        self, key: Data, decide: Callable[[KeyValue | None], _NewValue], *, lease: int | HasLease | None = None
    ) -> _NewValue:
        """Like `update`, but returns the result of `decide` that was written.

        >>> await client.update_and_get("visits", lambda now: str(1 + int(now.value if now else 0)))
        '1'
        """
        _, value = await self._update(key, decide, lease)
        return value

    @awaited
    async def _update(self, key: Data, decide: Callable[..., _NewValue], lease: object) -> tuple[Header, _NewValue]:
        update = self._native.update(key)
        value = decide(await self._run(update.read()))
        while (header := await self._run(update.write(value, lease))) is None:
            value = decide(update.current())
        return header, value

    @awaited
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
        runs = self._native.stm(isolation)
        while True:
            run = await self._run(runs.begin())
            try:
                done = await work(AsyncStm(run))
            except Exception:
                # A compaction made a read fail. The commit then fails too, and counts the attempt.
                if not run.is_outdated():
                    raise
            if await self._run(run.commit()):
                return done

    @property
    def sync(self) -> Client:
        """The same client for threads. Both share all connections and options."""
        return Client._view(self._native, self._origin)

    @awaited
    async def close(self) -> None:
        """Closes the client. Revokes the leases of its sessions, which takes one second at most. Later calls raise
        `Closed`. Closing it again does nothing.
        """
        await self._finish(self._native.close())

    async def __aenter__(self) -> Self:
        await self._run(self._native.connect())
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self.close()
