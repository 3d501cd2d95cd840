"""A client for Keystead and for etcd 3.4 or later.

>>> import keystead
>>> with keystead.Client("http://127.0.0.1:2379") as client:
...     client.put("greeting", "hello")
...     with client.lock("locks/report", timeout="5s") as guard:
...         guard.put("report", "written by the lock holder")

`AsyncClient` is the same client for asyncio. All exceptions are subclasses of `KeysteadError`. The library logs events
such as lost connections to the logger "keystead" of `logging`.
"""

import atexit as _atexit

from . import _log, _native
from ._admin import (
    AsyncAuth,
    AsyncCluster,
    AsyncMaintenance,
    Auth,
    Cluster,
    Maintenance,
)
from ._cache import AsyncCache, AsyncCacheSubscription, Cache, CacheSubscription
from ._candidate import AsyncCandidate, Candidate
from ._check import Check
from ._client import AsyncClient, Client
from ._election import (
    AsyncElection,
    AsyncLeaderObserver,
    AsyncLeadership,
    Election,
    LeaderObserver,
    Leadership,
)
from ._errors import (
    Cancelled,
    Closed,
    Compacted,
    CompareFailed,
    Corrupt,
    DeadlineExceeded,
    Deadlock,
    DroppedWarning,
    FailedPrecondition,
    FileFailed,
    Forked,
    FutureRevision,
    Internal,
    InvalidArgument,
    KeysteadError,
    LeaseNotFound,
    LockLost,
    LockTimeout,
    NoSpace,
    NotFound,
    NotLeader,
    Outcome,
    PermissionDenied,
    SessionLost,
    TooLarge,
    TooManyRequests,
    Unauthenticated,
    Unavailable,
    Unimplemented,
)
from ._guard import AsyncGuard, Guard
from ._job import AsyncJob, Job, JobRun
from ._live_config import AsyncLiveConfig, LiveConfig
from ._lock import AsyncLock, Lock
from ._modes import Opening
from ._native import (
    Compare,
    DeleteResult,
    Diff,
    Disconnected,
    Event,
    Events,
    Header,
    KeyValue,
    Op,
    Progress,
    PutResult,
    RangeResult,
    Reset,
    Resumed,
    TxnResult,
)
from ._queue import AsyncClaimedItem, AsyncQueue, ClaimedItem, Queue
from ._recipes import AsyncBarrier, AsyncRwLock, AsyncSemaphore, Barrier, RwLock, Semaphore
from ._registry import AsyncRegistration, AsyncResolver, Registration, Resolver
from ._server import Server, ServerStartError
from ._session import AsyncLease, AsyncSession, Lease, Session
from ._snapshot import CacheSnapshot
from ._stm import AsyncStm, Stm
from ._tick import Tick
from ._values import (
    Alarm,
    AuthStatus,
    CacheNotice,
    CheckFailure,
    ClientOptions,
    ConnectionStatus,
    ConnectOptions,
    Data,
    Delete,
    Duration,
    Endpoint,
    Get,
    Hash,
    HasLease,
    JobStatus,
    Key,
    Lag,
    LeaderEvent,
    Length,
    LockClient,
    LockQueue,
    Member,
    Notice,
    Operand,
    Permission,
    Process,
    Put,
    RegistrationState,
    RegistryEntry,
    SavedSnapshot,
    Service,
    State,
    Status,
    TimeToLive,
    Txn,
)
from ._watch import AsyncScan, AsyncWatch, Scan, Watch

__version__: str = _native.version()

_native.shut_down_at_exit()
# The log thread must end while the interpreter still runs.
_atexit.register(_log.end)


def set_io_threads(threads: int) -> None:
    """Sets the number of I/O threads of this process and its forked children. Call it before creating the first
    client.

    The default is one, which is enough until the client's traffic fills one core.

    Raises:
        RuntimeError: the I/O threads are already running. The new number then applies only to forked children.
    """
    if not _native.set_threads(threads):
        raise RuntimeError("the I/O threads are already running: set their number before creating the first client")


__all__ = [
    "Alarm",
    "AsyncAuth",
    "AsyncBarrier",
    "AsyncCache",
    "AsyncCacheSubscription",
    "AsyncCandidate",
    "AsyncClaimedItem",
    "AsyncClient",
    "AsyncCluster",
    "AsyncElection",
    "AsyncGuard",
    "AsyncJob",
    "AsyncLeaderObserver",
    "AsyncLeadership",
    "AsyncLease",
    "AsyncLiveConfig",
    "AsyncLock",
    "AsyncMaintenance",
    "AsyncQueue",
    "AsyncRegistration",
    "AsyncResolver",
    "AsyncRwLock",
    "AsyncScan",
    "AsyncSemaphore",
    "AsyncSession",
    "AsyncStm",
    "AsyncWatch",
    "Auth",
    "AuthStatus",
    "Barrier",
    "Cache",
    "CacheNotice",
    "CacheSnapshot",
    "CacheSubscription",
    "Cancelled",
    "Candidate",
    "Check",
    "CheckFailure",
    "ClaimedItem",
    "Client",
    "ClientOptions",
    "Closed",
    "Cluster",
    "Compacted",
    "Compare",
    "CompareFailed",
    "ConnectOptions",
    "ConnectionStatus",
    "Corrupt",
    "Data",
    "DeadlineExceeded",
    "Deadlock",
    "Delete",
    "DeleteResult",
    "Diff",
    "Disconnected",
    "DroppedWarning",
    "Duration",
    "Election",
    "Endpoint",
    "Event",
    "Events",
    "FailedPrecondition",
    "FileFailed",
    "Forked",
    "FutureRevision",
    "Get",
    "Guard",
    "HasLease",
    "Hash",
    "Header",
    "Internal",
    "InvalidArgument",
    "Job",
    "JobRun",
    "JobStatus",
    "Key",
    "KeyValue",
    "KeysteadError",
    "Lag",
    "LeaderEvent",
    "LeaderObserver",
    "Leadership",
    "Lease",
    "LeaseNotFound",
    "Length",
    "LiveConfig",
    "Lock",
    "LockClient",
    "LockLost",
    "LockQueue",
    "LockTimeout",
    "Maintenance",
    "Member",
    "NoSpace",
    "NotFound",
    "NotLeader",
    "Notice",
    "Op",
    "Opening",
    "Operand",
    "Outcome",
    "Permission",
    "PermissionDenied",
    "Process",
    "Progress",
    "Put",
    "PutResult",
    "Queue",
    "RangeResult",
    "Registration",
    "RegistrationState",
    "RegistryEntry",
    "Reset",
    "Resolver",
    "Resumed",
    "RwLock",
    "SavedSnapshot",
    "Scan",
    "Semaphore",
    "Server",
    "ServerStartError",
    "Service",
    "Session",
    "SessionLost",
    "State",
    "Status",
    "Stm",
    "Tick",
    "TimeToLive",
    "TooLarge",
    "TooManyRequests",
    "Txn",
    "TxnResult",
    "Unauthenticated",
    "Unavailable",
    "Unimplemented",
    "Watch",
    "set_io_threads",
]
