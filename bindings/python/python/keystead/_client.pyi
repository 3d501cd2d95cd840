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
from ._lock import AsyncLock, Lock
from ._modes import Opening
from ._native import Compare, DeleteResult, Header, KeyValue, Op, PutResult, RangeResult, TxnResult
from ._queue import AsyncQueue, Queue
from ._recipes import AsyncBarrier, AsyncRwLock, AsyncSemaphore, Barrier, RwLock, Semaphore
from ._registry import AsyncRegistration, AsyncResolver, Registration, Resolver
from ._session import AsyncLease, AsyncSession, Lease, Session
from ._stm import AsyncStm, Stm
from ._tick import Tick
from ._values import Data, Duration, FilePath, HasLease, JobStatus, LockQueue, Service, TimeToLive
from ._watch import AsyncScan, AsyncWatch, Scan, Watch

_T = TypeVar("_T")
_NewValue = TypeVar("_NewValue", bound=Data | None)

class Client:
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
    ) -> Job: ...
    def jobs(self, prefix: Data = "") -> list[JobStatus]: ...
    def get(self, key: Data) -> KeyValue | None: ...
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
    ) -> RangeResult: ...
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
    ) -> Scan: ...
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
    ) -> PutResult: ...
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
    ) -> DeleteResult: ...
    def txn(
        self, when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = (), *, once: bool = False
    ) -> TxnResult: ...
    def compact(self, revision: int, *, physical: bool = False) -> Header: ...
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
    ) -> Watch: ...
    def session(self, ttl: Duration = 10) -> Session: ...
    def lease(self, ttl: Duration, *, id: int = 0) -> Lease: ...
    def keep_alive(self, lease: int | HasLease) -> float: ...
    def time_to_live(self, lease: int | HasLease, *, keys: bool = False) -> TimeToLive: ...
    def revoke(self, lease: int | HasLease) -> Header: ...
    def leases(self) -> list[int]: ...
    def lock(
        self,
        name: Data,
        *,
        timeout: Duration | None = None,
        ttl: Duration | None = None,
        session: Session | None = None,
    ) -> Lock: ...
    def try_lock(self, name: Data, *, ttl: Duration | None = None, session: Session | None = None) -> Guard | None: ...
    def locks(self, prefix: Data = "") -> list[LockQueue]: ...
    def rwlock(self, name: Data, *, ttl: Duration | None = None, session: Session | None = None) -> RwLock: ...
    def semaphore(
        self,
        name: Data,
        permits: int,
        *,
        timeout: Duration | None = None,
        ttl: Duration | None = None,
        session: Session | None = None,
    ) -> Semaphore: ...
    def barrier(self, name: Data) -> Barrier: ...
    def queue(self, name: Data) -> Queue: ...
    def election(self, name: Data, *, ttl: Duration | None = None, session: Session | None = None) -> Election: ...
    def register(
        self,
        service: Data,
        address: str,
        *,
        metadata: Any = None,
        tags: str | Iterable[str] = (),
        ttl: Duration | None = None,
        check: Check | str | Callable[[], object] | None = None,
    ) -> Registration: ...
    def resolve(
        self,
        service: Data,
        *,
        tags: str | Iterable[str] = (),
        exact: bool = False,
        zone: str | None = None,
        avoid_for: Duration | None = None,
    ) -> Resolver: ...
    def services(self, prefix: Data = "") -> list[Service]: ...
    def cache(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        max_bytes: int = 0,
        most_bytes: int | None = None,
    ) -> Cache: ...
    @property
    def maintenance(self) -> Maintenance: ...
    @property
    def cluster(self) -> Cluster: ...
    @property
    def auth(self) -> Auth: ...
    @property
    def endpoints(self) -> list[str]: ...
    @property
    def closed(self) -> bool: ...
    def namespace(self, prefix: Data) -> Self: ...
    def with_options(self, *, deadline: Duration | None = None, requires_leader: bool | None = None) -> Self: ...
    def at(self, endpoint: str) -> Self: ...
    def sync_endpoints(self) -> list[str]: ...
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
    ) -> None: ...
    def update(
        self, key: Data, decide: Callable[[KeyValue | None], Data | None], *, lease: int | HasLease | None = None
    ) -> Header: ...
    def update_and_get(
        self, key: Data, decide: Callable[[KeyValue | None], _NewValue], *, lease: int | HasLease | None = None
    ) -> _NewValue: ...
    def stm(
        self,
        work: Callable[[Stm], _T],
        *,
        isolation: Literal[
            "serializable_snapshot", "serializable", "repeatable_reads", "read_committed"
        ] = "serializable_snapshot",
    ) -> _T: ...
    @property
    def aio(self) -> AsyncClient: ...
    def close(self) -> None: ...
    def __enter__(self) -> Self: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncClient:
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
    ) -> AsyncJob: ...
    def jobs(self, prefix: Data = "") -> Coroutine[Any, Any, list[JobStatus]]: ...
    def get(self, key: Data) -> Coroutine[Any, Any, KeyValue | None]: ...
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
    ) -> Coroutine[Any, Any, RangeResult]: ...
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
    ) -> AsyncScan: ...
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
    ) -> Coroutine[Any, Any, PutResult]: ...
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
    ) -> Coroutine[Any, Any, DeleteResult]: ...
    def txn(
        self, when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = (), *, once: bool = False
    ) -> Coroutine[Any, Any, TxnResult]: ...
    def compact(self, revision: int, *, physical: bool = False) -> Coroutine[Any, Any, Header]: ...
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
    ) -> Opening[AsyncWatch]: ...
    def session(self, ttl: Duration = 10) -> Opening[AsyncSession]: ...
    def lease(self, ttl: Duration, *, id: int = 0) -> Coroutine[Any, Any, AsyncLease]: ...
    def keep_alive(self, lease: int | HasLease) -> Coroutine[Any, Any, float]: ...
    def time_to_live(self, lease: int | HasLease, *, keys: bool = False) -> Coroutine[Any, Any, TimeToLive]: ...
    def revoke(self, lease: int | HasLease) -> Coroutine[Any, Any, Header]: ...
    def leases(self) -> Coroutine[Any, Any, list[int]]: ...
    def lock(
        self,
        name: Data,
        *,
        timeout: Duration | None = None,
        ttl: Duration | None = None,
        session: AsyncSession | None = None,
    ) -> AsyncLock: ...
    def try_lock(
        self, name: Data, *, ttl: Duration | None = None, session: AsyncSession | None = None
    ) -> Coroutine[Any, Any, AsyncGuard | None]: ...
    def locks(self, prefix: Data = "") -> Coroutine[Any, Any, list[LockQueue]]: ...
    def rwlock(
        self, name: Data, *, ttl: Duration | None = None, session: AsyncSession | None = None
    ) -> AsyncRwLock: ...
    def semaphore(
        self,
        name: Data,
        permits: int,
        *,
        timeout: Duration | None = None,
        ttl: Duration | None = None,
        session: AsyncSession | None = None,
    ) -> AsyncSemaphore: ...
    def barrier(self, name: Data) -> AsyncBarrier: ...
    def queue(self, name: Data) -> AsyncQueue: ...
    def election(
        self, name: Data, *, ttl: Duration | None = None, session: AsyncSession | None = None
    ) -> AsyncElection: ...
    def register(
        self,
        service: Data,
        address: str,
        *,
        metadata: Any = None,
        tags: str | Iterable[str] = (),
        ttl: Duration | None = None,
        check: Check | str | Callable[[], object] | None = None,
    ) -> Opening[AsyncRegistration]: ...
    def resolve(
        self,
        service: Data,
        *,
        tags: str | Iterable[str] = (),
        exact: bool = False,
        zone: str | None = None,
        avoid_for: Duration | None = None,
    ) -> Opening[AsyncResolver]: ...
    def services(self, prefix: Data = "") -> Coroutine[Any, Any, list[Service]]: ...
    def cache(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
        max_bytes: int = 0,
        most_bytes: int | None = None,
    ) -> Opening[AsyncCache]: ...
    @property
    def maintenance(self) -> AsyncMaintenance: ...
    @property
    def cluster(self) -> AsyncCluster: ...
    @property
    def auth(self) -> AsyncAuth: ...
    @property
    def endpoints(self) -> list[str]: ...
    @property
    def closed(self) -> bool: ...
    def namespace(self, prefix: Data) -> Self: ...
    def with_options(self, *, deadline: Duration | None = None, requires_leader: bool | None = None) -> Self: ...
    def at(self, endpoint: str) -> Coroutine[Any, Any, Self]: ...
    def sync_endpoints(self) -> Coroutine[Any, Any, list[str]]: ...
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
    ) -> None: ...
    def update(
        self, key: Data, decide: Callable[[KeyValue | None], Data | None], *, lease: int | HasLease | None = None
    ) -> Coroutine[Any, Any, Header]: ...
    def update_and_get(
        self, key: Data, decide: Callable[[KeyValue | None], _NewValue], *, lease: int | HasLease | None = None
    ) -> Coroutine[Any, Any, _NewValue]: ...
    def stm(
        self,
        work: Callable[[AsyncStm], Awaitable[_T]],
        *,
        isolation: Literal[
            "serializable_snapshot", "serializable", "repeatable_reads", "read_committed"
        ] = "serializable_snapshot",
    ) -> Coroutine[Any, Any, _T]: ...
    @property
    def sync(self) -> Client: ...
    def close(self) -> Coroutine[Any, Any, None]: ...
    async def __aenter__(self) -> Self: ...
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...
