"""Plain values: the parts of a transaction, and the rarer results."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from os import PathLike
from typing import Any, NamedTuple, Protocol, TypeAlias, TypedDict, final

from . import _native
from ._native import Compare, Header, KeyValue, Op

Data: TypeAlias = str | bytes | bytearray
"""A key, a value or a name. `str` is encoded as UTF-8."""

Duration: TypeAlias = float | str | timedelta
"""A duration: seconds as a number, a `timedelta`, or a text such as "10s", "500ms" or "1h30m"."""

Length: TypeAlias = Duration
"""An alias of `Duration`."""

FilePath: TypeAlias = str | os.PathLike[str]
"""The path of a file."""


class ConnectOptions(TypedDict, total=False):
    """The connect options of `Client` and `AsyncClient`. See `Client`."""

    user: str | None
    password: str | None
    ca: FilePath | None
    cert: FilePath | None
    key: FilePath | None
    server_name: str | None
    insecure_skip_verify: bool | None
    namespace: Data | None
    deadline: Duration | None
    requires_leader: bool | None
    dial_timeout: Duration | None
    sync_interval: Duration | None
    nameservers: Sequence[str] | None
    profile: str | PathLike[str] | None
    from_env: bool
    offline_start: bool
    spare_connection: bool


class ClientOptions(ConnectOptions, total=False):
    """The connect options of `Client`."""

    lazy: bool


class HasLease(Protocol):
    """An object with a lease: a lease, a session or a guard."""

    @property
    def lease(self) -> int: ...


class Key:
    """A key, or a range of keys as in `Client.range`, to compare in a transaction.

    >>> Key("config").mod_revision == 7
    >>> Key("owner").missing()

    A compare of a range holds if it holds for every existing key in it.
    """

    __slots__ = ("_end", "_from_key", "_key", "_prefix")

    def __init__(
        self,
        key: Data | None = None,
        *,
        end: Data | None = None,
        prefix: Data | None = None,
        from_key: Data | None = None,
    ) -> None:
        self._key, self._end, self._prefix, self._from_key = key, end, prefix, from_key

    @property
    def value(self) -> Operand:
        """The value, compared as bytes. Comparing the value of a missing key never holds."""
        return Operand(self, "value")

    @property
    def version(self) -> Operand:
        """The number of writes since the key was created; 0 if the key does not exist."""
        return Operand(self, "version")

    @property
    def create_revision(self) -> Operand:
        """The revision at which the key was created; 0 if it does not exist."""
        return Operand(self, "create_revision")

    @property
    def mod_revision(self) -> Operand:
        """The revision of the last write to the key; 0 if it does not exist."""
        return Operand(self, "mod_revision")

    @property
    def lease(self) -> Operand:
        """The lease that the key is attached to; 0 for none."""
        return Operand(self, "lease")

    def exists(self) -> Compare:
        """Holds if the key exists."""
        return self.create_revision > 0

    def missing(self) -> Compare:
        """Holds if the key does not exist."""
        return self.create_revision == 0


class Operand:
    """A field of a key. Comparing it with `==`, `!=`, `<` or `>` creates a compare for a transaction."""

    __slots__ = ("_field", "_key")
    __hash__ = None  # type: ignore[assignment]

    def __init__(self, key: Key, field: str) -> None:
        self._key, self._field = key, field

    def _compare(self, relation: str, operand: object) -> Compare:
        key = self._key
        return Compare(key._key, key._end, key._prefix, self._field, relation, operand, key._from_key)

    def __eq__(self, other: object) -> Compare:  # type: ignore[override]
        return self._compare("==", other)

    def __ne__(self, other: object) -> Compare:  # type: ignore[override]
        return self._compare("!=", other)

    def __lt__(self, other: object) -> Compare:
        return self._compare("<", other)

    def __gt__(self, other: object) -> Compare:
        return self._compare(">", other)


def Put(
    key: Data,
    value: Data | None = None,
    *,
    lease: int | HasLease | None = None,
    prev_kv: bool = False,
    ignore_value: bool = False,
    ignore_lease: bool = False,
) -> Op:
    """A write in a transaction. See `Client.put`."""
    return Op.put(key, value, lease, prev_kv, ignore_value, ignore_lease)


def Get(
    key: Data | None = None,
    *,
    end: Data | None = None,
    prefix: Data | None = None,
    from_key: Data | None = None,
    limit: int = 0,
    sort_by: str | None = None,
    descending: bool = False,
    keys_only: bool = False,
    count_only: bool = False,
    revision: int = 0,
    min_mod_revision: int = 0,
    max_mod_revision: int = 0,
    min_create_revision: int = 0,
    max_create_revision: int = 0,
    serializable: bool = False,
) -> Op:
    """A read in a transaction. See `Client.range`. `serializable` applies only if every operation is such a read."""
    revisions = revision, min_mod_revision, max_mod_revision, min_create_revision, max_create_revision
    return Op.get(
        key, end, prefix, from_key, limit, sort_by, descending, keys_only, count_only, *revisions, serializable
    )


def Delete(
    key: Data | None = None,
    *,
    end: Data | None = None,
    prefix: Data | None = None,
    from_key: Data | None = None,
    prev_kv: bool = False,
) -> Op:
    """A deletion in a transaction. See `Client.delete`."""
    return Op.delete(key, end, prefix, from_key, prev_kv)


def Txn(when: Sequence[Compare] = (), then: Sequence[Op] = (), otherwise: Sequence[Op] = ()) -> Op:
    """A nested transaction. See `Client.txn`."""
    return Op.txn(list(when), list(then), list(otherwise))


class ConnectionStatus(NamedTuple):
    """The state of a client's connection, and counts that only increase."""

    connected: bool
    """False before the first connection, and while every endpoint is unreachable or has no quorum."""
    since: datetime
    """Since when the client has been connected, or the cluster unavailable."""
    cause: str | None
    """Why the cluster is unavailable; None while connected."""
    endpoint: str | None
    """The endpoint of the latest connection; None before the first."""
    calls: int
    """The requests that have ended, without retries, watches and lease renewals."""
    failures: int
    """The calls that ended with an error."""
    reconnections: int
    """The connections that replaced a lost one."""
    lost_sessions: int
    """The sessions that ended although the application had not closed them."""


class Lag(NamedTuple):
    """How far a watch or a cache is behind the server."""

    revision: int
    """All changes up to this revision have been reported; 0 while none is known."""
    staleness: float
    """Seconds since the client last knew that it had every change."""
    buffered_bytes: int
    """The size of the notices that were not read yet."""
    connected: bool
    """Whether it is connected to a member."""


class State(NamedTuple):
    """The state of a session or a lock now, according to the local clock."""

    name: str
    """"active", "suspect" (a renewal is overdue) or "lost"."""
    loss: str | None
    """The cause of the loss: "expired", "revoked", "forgotten", "auth_failed", "paused" or "forked"."""


class TimeToLive(NamedTuple):
    """The remaining time of a lease."""

    lease: int
    remaining: float | None
    """Seconds; None if the lease does not exist."""
    granted: float
    """Seconds."""
    keys: list[bytes]
    """The keys attached to the lease, if they were requested."""


class LeaderEvent(NamedTuple):
    """A change that an observer of an election reports."""

    kind: str
    """"leader", "no_leader" or "disconnected" (the last reported leader may have changed)."""
    kv: KeyValue | None
    """The leader's key. Its value is the one proclaimed last; its create revision is the term."""

    @property
    def value(self) -> bytes | None:
        """The value that the leader proclaimed last. None if no leader is known."""
        return None if self.kv is None else self.kv.value


class Process(NamedTuple):
    """A process that holds a lock, waits for one, runs a job or has registered an address."""

    host: str
    program: str
    pid: int
    since: datetime
    """When it asked for the lock, started the job or registered the address, by the clock of its host."""


class LockClient(NamedTuple):
    """A client that holds a lock or waits for it."""

    process: Process | None
    """None for users of Go's packages and for candidates of an election."""
    key: bytes
    """Its key in the lock's queue. Deleting the key takes the lock away."""
    lease: int
    fencing_token: int


class LockQueue(NamedTuple):
    """A held lock. It may also be a semaphore, a reader-writer lock or an election."""

    name: bytes
    holders: list[LockClient]
    waiters: list[LockClient]
    """In the order in which they get the lock."""


class _LastRun(NamedTuple):
    name: bytes
    state: str
    """"running", "finished" or "died" (the process ended without a result)."""
    exit_code: int | None
    """0 for success; None unless the run has finished."""
    took: float | None
    """Seconds; None unless the run has finished."""
    output: str
    """The last 4 KiB."""
    process: Process
    every: float
    """The length of the period in seconds. For a cron job, the time from its tick to the next."""


@final
class JobStatus(_LastRun):
    """A job and its last run: a named tuple of `name`, `state`, `exit_code`, `took`, `output`, `process` and `every`.

    `cron` and `skipped` are only attributes, so the tuple unpacks into seven values.
    """

    cron: str | None = None
    """The cron expression and its time zone, such as "0 3 * * * (Europe/Berlin)"."""
    skipped: tuple[datetime, ...] = ()
    """The latest 64 scheduled times that did not run, the oldest first."""


class Endpoint(NamedTuple):
    """An address of a service."""

    address: str
    metadata: Any = None
    """Any JSON value."""

    @property
    def tags(self) -> list[str]:
        """The texts in the metadata's list "tags"."""
        tags = self.metadata.get("tags") if isinstance(self.metadata, dict) else None
        return [tag for tag in tags if isinstance(tag, str)] if isinstance(tags, list) else []


class RegistrationState(NamedTuple):
    """Whether an address is registered."""

    name: str
    """"registered"; "failing" (its check fails, or it is in maintenance); "lost" (the client is registering it again);
    "removed" (another client deleted its key); or "withdrawn".
    """
    revision: int | None
    """The revision of the registration."""
    loss: str | None
    """The cause of the last loss, if there was one."""


class CheckFailure(NamedTuple):
    """Why an address is failing."""

    reason: str
    since: datetime
    """When it began to count as failing, by the clock of its host."""


class RegistryEntry(NamedTuple):
    """An address in the registry, healthy or failing."""

    endpoint: Endpoint
    failure: CheckFailure | None
    """None for a healthy address."""
    process: Process | None
    """None if another kind of client registered it."""


class Service(NamedTuple):
    """The addresses of a service. Each appears once."""

    name: bytes
    healthy: list[RegistryEntry]
    failing: list[RegistryEntry]
    """The addresses whose registrations are all failing."""


class CacheNotice(NamedTuple):
    """A notice that a subscription to a cache returns."""

    kind: str
    """"state": `kvs` has all current keys; "changes": `events` has the changes since the last notice."""
    revision: int
    kvs: list[KeyValue]
    events: list[_native.Event]


class Status(NamedTuple):
    """The status of a member."""

    header: Header
    version: str
    storage_version: str
    db_size_bytes: int
    db_size_in_use_bytes: int
    db_size_quota_bytes: int
    leader: int
    raft_index: int
    raft_applied_index: int
    raft_term: int
    is_learner: bool
    errors: list[str]


class Hash(NamedTuple):
    """The hash of a member's keys."""

    header: Header
    hash: int
    compact_revision: int
    revision: int


class Alarm(NamedTuple):
    """An active alarm of a member."""

    member_id: int
    kind: str
    """"no_space" or "corrupt"."""


class SavedSnapshot(NamedTuple):
    """A snapshot in a file."""

    size_bytes: int
    digest: bytes
    """SHA-256."""
    version: str
    """The storage version of the snapshot; "" if the server does not send it."""


class Member(NamedTuple):
    """One member of the cluster."""

    id: int
    name: str
    peer_urls: list[str]
    client_urls: list[str]
    is_learner: bool


class AuthStatus(NamedTuple):
    """Whether authentication is on."""

    enabled: bool
    revision: int


class Permission(NamedTuple):
    """The access of a role to a range of keys."""

    access: str
    """"read", "write" or "readwrite"."""
    key: bytes
    end: bytes
    """The end of the range, as in etcd: empty for a single key, one zero byte for every key from `key` on."""


def _process(found: Any) -> Process:
    host, program, pid, since = found
    return Process(host, program, pid, datetime.fromtimestamp(since, UTC))


def locks(found: Any) -> list[LockQueue]:
    """Converts the locks of the native half."""

    def clients(found: Any) -> list[LockClient]:
        return [LockClient(process and _process(process), *others) for process, *others in found]

    return [LockQueue(name, clients(holders), clients(waiters)) for name, holders, waiters in found]


def jobs(found: Any) -> list[JobStatus]:
    """Converts the jobs of the native half."""

    def job(name: bytes, state: str, result: Any, process: Any, every: float, cron: Any, skipped: Any) -> JobStatus:
        exit_code, took, output = result or (None, None, "")
        status = JobStatus(name, state, exit_code, took, output, _process(process), every)
        status.cron, status.skipped = cron, tuple(datetime.fromtimestamp(time, UTC) for time in skipped)
        return status

    return [job(*each) for each in found]


def endpoint(found: tuple[str, str]) -> Endpoint:
    """Converts an endpoint of the native half."""
    return Endpoint(found[0], json.loads(found[1]))


def endpoints(found: Sequence[tuple[str, str]]) -> list[Endpoint]:
    """Converts the endpoints of the native half."""
    return [endpoint(each) for each in found]


def check_failure(found: tuple[str, float] | None) -> CheckFailure | None:
    """Converts the failure of a check of the native half."""
    return None if found is None else CheckFailure(found[0], datetime.fromtimestamp(found[1], UTC))


def services(found: Any) -> list[Service]:
    """Converts the services of the native half."""

    def entries(found: Any) -> list[RegistryEntry]:
        return [RegistryEntry(endpoint(at), check_failure(why), by and _process(by)) for at, why, by in found]

    return [Service(name, entries(healthy), entries(failing)) for name, healthy, failing in found]


def status(found: Any) -> Status:
    """Converts a status of the native half."""
    header, versions, sizes, leader, raft, is_learner, errors = found
    return Status._make((header, *versions, *sizes, leader, *raft, is_learner, errors))


Notice: TypeAlias = (
    _native.Events | _native.Progress | _native.Disconnected | _native.Resumed | _native.Reset | _native.Diff
)
"""Any notice of a watch."""
