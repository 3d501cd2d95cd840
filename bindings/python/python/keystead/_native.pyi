"""The native half: it converts values between Python and the Rust core. Only the result classes are for direct use."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Literal, Self, SupportsIndex, final, overload

from ._values import Data, Duration

@final
class Call:
    """A call that has not started."""

    def wait(self) -> Any:
        """Runs the call and blocks until it has ended."""

    def detach(self) -> Call:
        """Starts the call, which nothing can cancel then. Returns a call that waits for its result."""

@final
class CleanupOnError:
    """A method with a cleanup; see `_cleanup.py`."""

    def __new__(cls, method: Any, cleanup: Any, with_list: bool) -> Self: ...
    def __call__(self, *args: Any, **kwargs: Any) -> Any: ...

@final
class Lock:
    """The native half of a lock."""

    @property
    def name(self) -> bytes:
        """The name, without the client's namespace."""
    def lock(self, timeout: Duration | None) -> Call:
        """Waits for the lock and takes it. The call returns a `Guard`."""
    def try_lock(self) -> Call:
        """Takes the lock if it is free. The call returns a `Guard` or None."""

@final
class RwLock:
    """The native half of a reader-writer lock."""

    @property
    def name(self) -> bytes:
        """The name, without the client's namespace."""
    def read(self, timeout: Duration | None) -> Call:
        """Waits for the lock and takes it for reading. The call returns a `Guard`."""
    def try_read(self) -> Call:
        """Takes the lock for reading if that needs no wait. The call returns a `Guard` or None."""
    def write(self, timeout: Duration | None) -> Call:
        """Waits for the lock and takes it for writing. The call returns a `Guard`."""
    def try_write(self) -> Call:
        """Takes the lock for writing if it is free. The call returns a `Guard` or None."""

@final
class Semaphore:
    """The native half of a semaphore."""

    @property
    def name(self) -> bytes:
        """The name, without the client's namespace."""
    def acquire(self, timeout: Duration | None) -> Call:
        """Waits for a permit and takes it. The call returns a `Guard`."""
    def try_acquire(self) -> Call:
        """Takes a permit if one is free. The call returns a `Guard` or None."""

@final
class Guard:
    """The native half of a guard."""

    @property
    def fencing_token(self) -> int:
        """A number that is higher for each later holder."""
    @property
    def key(self) -> bytes:
        """The key that represents the lock."""
    @property
    def lease(self) -> int:
        """The id of the lease that the key is attached to."""
    @property
    def state(self) -> tuple[str, str | None]:
        """The fields of a `State`, according to the local clock."""
    @property
    def released(self) -> bool:
        """Whether this process has released it."""
    def check(self) -> None:
        """Raises `LockLost` if it is no longer held, according to the local clock."""
    def lost(self, timeout: Duration | None) -> Call:
        """Waits until it is lost or released. The call returns the cause."""
    def put(self, key: Data, value: Data, lease: object, prev_kv: bool) -> Call:
        """Writes one key if the lock is still held. The call returns a `PutResult`."""
    def txn(self, when: list[Compare], then: list[Op], otherwise: list[Op]) -> Call:
        """Runs a transaction if the lock is still held. The call returns a `TxnResult`."""
    def release(self) -> Call:
        """Releases the lock. If the call is cancelled or dropped, the release continues in the background."""
    def release_in_background(self) -> None:
        """Releases the lock without waiting. Releasing it again does nothing."""

@final
class Loop:
    """The running calls of one event loop."""

    def __new__(cls) -> Self: ...
    def fileno(self) -> int: ...
    def submit(self, call: Call, future: Any) -> int: ...
    def cancel(self, token: int) -> None: ...
    def wake(self) -> None: ...
    def drain(self) -> None: ...

@final
class Launcher:
    """A member that `keystead.Server` starts and stops."""

    def __new__(
        cls,
        directory: str | os.PathLike[str] | None,
        binary: str | os.PathLike[str] | None,
        packaged: str | os.PathLike[str] | None,
        arguments: list[str],
        environment: list[tuple[str, str]],
        start_timeout: float,
    ) -> Self: ...
    def start(self) -> tuple[str, str] | None:
        """Starts the member. Returns None, or why it failed and its log."""

    def stop(self) -> None: ...
    def kill(self) -> None: ...
    def close(self) -> None: ...
    @property
    def endpoint(self) -> str | None: ...
    @property
    def directory(self) -> Path | None: ...
    @property
    def pid(self) -> int | None: ...
    @property
    def log(self) -> str: ...

@final
class Header:
    """The member and cluster that responded, with the store's revision."""

    __match_args__: tuple[str, ...]
    def __new__(cls, cluster_id: int, member_id: int, revision: int, raft_term: int) -> Self: ...
    @property
    def cluster_id(self) -> int: ...
    @property
    def member_id(self) -> int: ...
    @property
    def revision(self) -> int:
        """The store's revision when the server responded."""

    @property
    def raft_term(self) -> int: ...

@final
class KeyValue:
    """A key with its value. Its bytes share the memory of the response they came in, until this object is freed."""

    __match_args__: tuple[str, ...]
    def __new__(
        cls, key: Data, value: Data, create_revision: int, mod_revision: int, version: int, lease: int
    ) -> Self: ...
    @property
    def key(self) -> bytes: ...
    @property
    def value(self) -> bytes: ...
    @property
    def text(self) -> str:
        """The value, decoded as UTF-8. Raises `UnicodeDecodeError`."""

    def json(self) -> Any:
        """The value, parsed as JSON. Raises `ValueError`."""

    @property
    def create_revision(self) -> int:
        """The revision at which the key was created. A key that is deleted and created again gets a higher one."""

    @property
    def mod_revision(self) -> int:
        """The revision of the last write to the key."""

    @property
    def version(self) -> int:
        """The number of writes since the key was created."""

    @property
    def lease(self) -> int:
        """The lease that the key is attached to; 0 for none."""

@final
class RangeResult:
    """The result of a read. Iterate over it for the keys. It is true if it has keys, so with `count_only` test `count`."""

    __match_args__: tuple[str, ...]
    def __new__(cls, header: Header, kvs: list[KeyValue], more: bool, count: int) -> Self: ...
    @property
    def header(self) -> Header: ...
    @property
    def kvs(self) -> list[KeyValue]: ...
    @property
    def more(self) -> bool:
        """Whether `limit` cut off more keys."""

    @property
    def count(self) -> int:
        """The number of keys in the range, regardless of `limit`."""

    def __len__(self) -> int: ...
    def __iter__(self) -> Iterator[KeyValue]: ...
    @overload
    def __getitem__(self, key: SupportsIndex, /) -> KeyValue: ...
    @overload
    def __getitem__(self, key: slice[Any, Any, Any], /) -> list[KeyValue]: ...

@final
class PutResult:
    """The result of a write."""

    __match_args__: tuple[str, ...]
    def __new__(cls, header: Header, prev_kv: KeyValue | None) -> Self: ...
    @property
    def header(self) -> Header: ...
    @property
    def prev_kv(self) -> KeyValue | None:
        """The key before the write, if `prev_kv` was requested."""

    @property
    def revision(self) -> int:
        """The revision of the write."""

@final
class DeleteResult:
    """The result of a deletion. It is always true; test `deleted`."""

    __match_args__: tuple[str, ...]
    def __new__(cls, header: Header, deleted: int, prev_kvs: list[KeyValue]) -> Self: ...
    @property
    def header(self) -> Header: ...
    @property
    def deleted(self) -> int: ...
    @property
    def prev_kvs(self) -> list[KeyValue]:
        """The deleted keys, if `prev_kv` was requested."""

@final
class TxnResult:
    """The result of a transaction. It has no truth value; use `succeeded`."""

    __match_args__: tuple[str, ...]
    def __new__(cls, header: Header, succeeded: bool, results: list[Any] | None) -> Self: ...
    @property
    def header(self) -> Header: ...
    @property
    def succeeded(self) -> bool:
        """Whether every compare held."""

    # `Any` stands for None, so that type checkers accept both an index and a test for None.
    @property
    def results(self) -> list[Any] | Any:
        """One result for each operation that ran, in order. None if they are unknown, which can happen with `once`."""

@final
class Event:
    """One change of one key."""

    __match_args__: tuple[str, ...]
    def __new__(cls, kind: Literal["put", "delete"], kv: KeyValue, prev_kv: KeyValue | None) -> Self: ...
    @staticmethod
    def of_state(kv: KeyValue) -> Event: ...
    @property
    def kind(self) -> Literal["put", "delete"]: ...
    @property
    def kv(self) -> KeyValue:
        """The key after the change. For a deletion it has only the key and the revision of the deletion."""

    @property
    def prev_kv(self) -> KeyValue | None:
        """The key before the change, if `prev_kv` was requested and the server still has it."""

    @property
    def key(self) -> bytes: ...
    @property
    def value(self) -> bytes:
        """The value after the change; empty for a deletion."""

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8. Raises `UnicodeDecodeError`."""

    def json(self) -> Any:
        """The value, parsed as JSON. Raises `ValueError`."""

@final
class Events:
    """The changes of one revision to the watched keys."""

    __match_args__: tuple[str, ...]
    @property
    def revision(self) -> int: ...
    @property
    def events(self) -> list[Event]: ...
    @property
    def last(self) -> bool:
        """Whether this is the last part of the revision."""

@final
class Progress:
    """The watch has reported every change up to this revision."""

    __match_args__: tuple[str, ...]
    @property
    def revision(self) -> int: ...

@final
class Disconnected:
    """The watch lost its connection and reconnects by itself."""

    __match_args__: tuple[str, ...]
    @property
    def error(self) -> Exception: ...

@final
class Resumed:
    """The watch is connected again and has missed nothing."""

    __match_args__: tuple[str, ...]
    @property
    def revision(self) -> int: ...

@final
class Reset:
    """A page of the current keys. A reader that keeps a copy must clear it at page 0 and add the keys of each page."""

    __match_args__: tuple[str, ...]
    @property
    def cause(self) -> Literal["begun", "compacted", "restored"]: ...
    @property
    def revision(self) -> int: ...
    @property
    def page(self) -> int: ...
    @property
    def kvs(self) -> list[KeyValue]: ...
    @property
    def last(self) -> bool: ...

@final
class Diff:
    """The changes that turn the last reported state into the current one."""

    __match_args__: tuple[str, ...]
    @property
    def cause(self) -> Literal["begun", "compacted", "restored"]: ...
    @property
    def revision(self) -> int: ...
    @property
    def events(self) -> list[Event]: ...
    @property
    def last(self) -> bool: ...

@final
class Compare:
    """A condition of a transaction, created by comparing a field of a `Key`. The server evaluates it, so it has no
    truth value in Python.
    """

    def __new__(
        cls, key: Any, end: Any, prefix: Any, field: str, relation: str, operand: Any, from_key: Any = None
    ) -> Compare: ...

@final
class Op:
    """An operation of a transaction, created by `Put`, `Get`, `Delete` or `Txn`."""

    @staticmethod
    def put(key: Any, value: Any, lease: Any, prev_kv: bool, ignore_value: bool, ignore_lease: bool) -> Op: ...
    @staticmethod
    def get(
        key: Any,
        end: Any,
        prefix: Any,
        from_key: Any,
        limit: int,
        sort_by: str | None,
        descending: bool,
        keys_only: bool,
        count_only: bool,
        revision: int = ...,
        min_mod_revision: int = ...,
        max_mod_revision: int = ...,
        min_create_revision: int = ...,
        max_create_revision: int = ...,
        serializable: bool = False,
    ) -> Op: ...
    @staticmethod
    def delete(key: Any, end: Any, prefix: Any, from_key: Any, prev_kv: bool) -> Op: ...
    @staticmethod
    def txn(when: list[Compare], then: list[Op], otherwise: list[Op]) -> Op: ...

def set_threads(threads: int) -> bool:
    """Sets the number of I/O threads. Returns false if they are already running."""

def forks() -> int:
    """The number of forks between the process that imported this module and the current one."""

def version() -> str:
    """The version of this package."""

def keep_records() -> None:
    """Starts to collect the client's log records for `next_record`."""

def warn(message: str) -> None:
    """Queues a warning among the client's log records."""

def is_new_mistake(message: str) -> bool:
    """Whether to show a programming mistake with this message. It is true at most once for each."""

def next_record() -> tuple[int, float, str, str, int] | None:
    """Blocks until there is a log record: level, time in seconds, module, message, number of records dropped before
    it. Returns None after `end_records`.
    """

def try_next_record() -> tuple[int, float, str, str, int] | None:
    """Like `next_record`, but returns None instead of blocking."""

def records_fileno() -> int:
    """The descriptor that is readable from the next record on, until `try_next_record` has returned None."""

def end_records() -> None:
    """Ends the waiting in `next_record` for good."""

def shut_down_at_exit() -> None:
    """Makes the I/O threads revoke the leases and end when the interpreter has exited."""

def changes(notice: object) -> list[Event | Reset]:
    """The single changes of a watch's notice, or the notice itself if it is a `Reset` that stands for missing changes."""

def dial_target(address: str, metadata: str) -> tuple[str, int, bool] | None:
    """The host and port of an endpoint, and whether it requires TLS. None if its address has no host or no port."""

def seconds(length: Any) -> float:
    """Converts any accepted form of a duration to seconds."""
