"""Starts and stops a Keystead member for scripts and tests: `keystead.Server()`. The pytest plugin uses it too.

The native half starts the process. It never sends requests to the member; `client()` returns a client for that.
"""

from __future__ import annotations

import os
import weakref
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Self, TypeVar, Unpack

from keystead._native import Launcher

if TYPE_CHECKING:
    from keystead import AsyncClient, Client, ClientOptions, ConnectOptions

__all__ = ["Server", "ServerStartError"]

_Value = TypeVar("_Value")


class ServerStartError(RuntimeError):
    """The member exited during its start, or was not ready in time. Its process has ended. `log` is what it logged."""

    log: str

    def __init__(self, reason: str, log: str) -> None:
        super().__init__(f"{reason}; its log:\n{log}" if log else f"{reason}; it logged nothing")
        self._reason, self.log = reason, log

    def __reduce__(self) -> tuple[type[Self], tuple[str, str]]:
        return type(self), (self._reason, self.log)


class Server:
    """A Keystead member for scripts and tests: a process on two free ports of the loopback interface, which ends
    with the `with` block.

    The member also stops when this process exits, crashes or is killed. It keeps its ports until it is closed, so after
    `kill` and `start` it has the same address. In a forked child `client()` works, but the child cannot stop the
    member.

    Only one thread at a time may start or stop it. `client()` may be called from any thread.

    Args:
        directory: the data directory, which is kept afterwards. By default a temporary one, which is deleted on close.
        binary: the program to run. By default the first of: the environment variable `KEYSTEAD_BIN`, the package
            `keystead-server`, `keystead` on PATH. A program named `etcd` is started with etcd's flags; it keeps running
            if this process is killed.
        arguments: more arguments for `keystead serve`, such as `["--max-txn-ops=1000"]`. They override those that this
            class passes. With `--listen-client-urls`, the first of those URLs is the `endpoint`.
        environment: more environment variables for the member. It does not inherit this process's `ETCD_*` variables,
            which would set its flags.
        start_timeout: how many seconds the start may take.

    Example:
        >>> with keystead.Server() as server, server.client() as client:
        ...     client.put("greeting", "hello")

        >>> async with keystead.Server() as server, server.async_client() as client:
        ...     await client.put("greeting", "hello")
    """

    def __init__(
        self,
        directory: str | os.PathLike[str] | None = None,
        *,
        binary: str | os.PathLike[str] | None = None,
        arguments: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        start_timeout: float = 60.0,
    ) -> None:
        if isinstance(arguments, str):
            raise TypeError("arguments must be a list of words, not one text")
        if start_timeout <= 0:
            raise ValueError("start_timeout must be a number of seconds above 0")
        self._launcher = Launcher(
            None if directory is None else Path(directory).absolute(),
            binary,
            _packaged(),
            list(arguments),
            list((environment or {}).items()),
            start_timeout,
        )
        # Also runs when the interpreter exits.
        self._end = weakref.finalize(self, self._launcher.close)
        self._log = ""

    def start(self) -> Self:
        """Starts the member and returns when it serves clients. Later starts use the same ports and data. Does
        nothing if the member is running.

        Raises:
            FileNotFoundError: there is no binary. The message says how to get one.
            ServerStartError: the member exited or was not ready in time. The message has its log.
            OSError: this is Windows, where the server does not run.
        """
        failed = self._launcher.start()
        if failed is not None:
            raise ServerStartError(*failed)
        return self

    def stop(self) -> None:
        """Stops the member (SIGTERM) and waits until it has exited. After 20 s it is killed. Data and ports are
        kept.
        """
        self._launcher.stop()

    def kill(self) -> None:
        """Kills the member (SIGKILL), like a crash, and waits until it has exited. Data and ports are kept."""
        self._launcher.kill()

    def restart(self) -> Self:
        """Stops the member if it is running and starts it on the same ports and data.

        Raises:
            ServerStartError: as for `start`.
        """
        self.stop()
        return self.start()

    def close(self) -> None:
        """Stops the member, releases its ports and deletes a temporary directory. `log` stays available. Closing it
        again does nothing.
        """
        if self._launcher.endpoint is not None:
            self.stop()
            self._log = self.log
            self._launcher.close()

    @property
    def endpoint(self) -> str:
        """The member's client URL, such as `http://127.0.0.1:40123`. It stays the same from the first start until
        `close`.

        Raises:
            RuntimeError: the server was not started, or is closed.
        """
        return _started(self._launcher.endpoint)

    @property
    def pid(self) -> int | None:
        """The process id of the member. None if it is not running."""
        return self._launcher.pid

    @property
    def directory(self) -> Path:
        """The data directory.

        Raises:
            RuntimeError: the server was not started, or is closed.
        """
        return _started(self._launcher.directory)

    @property
    def log(self) -> str:
        """The member's log as lines of JSON, including earlier starts."""
        return self._log if self._launcher.endpoint is None else self._launcher.log

    def client(self, **options: Unpack[ClientOptions]) -> Client:
        """Creates a client of this member. `options` are those of `keystead.Client`. The caller must close the
        client.

        Raises:
            RuntimeError: the server was not started, or is closed.
        """
        from keystead import Client

        return Client([self.endpoint], **options)

    def async_client(self, **options: Unpack[ConnectOptions]) -> AsyncClient:
        """Creates an asyncio client of this member. `options` are those of `keystead.AsyncClient`.

        Raises:
            RuntimeError: the server was not started, or is closed.
        """
        from keystead import AsyncClient

        return AsyncClient([self.endpoint], **options)

    def __enter__(self) -> Self:
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        import asyncio

        entering = asyncio.ensure_future(asyncio.to_thread(self.__enter__))
        try:
            return await asyncio.shield(entering)
        except asyncio.CancelledError:
            # The starting thread cannot be cancelled. Wait for it, then stop the member that it started.
            await asyncio.wait([entering])
            await asyncio.to_thread(self.close)
            raise

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        import asyncio

        # The server is closed even if this task is cancelled meanwhile.
        await asyncio.shield(asyncio.to_thread(self.close))

    def __repr__(self) -> str:
        where = "closed" if self._launcher.endpoint is None else f"{self.endpoint} pid={self.pid}"
        return f"<keystead.Server {where}>"


def _started(value: _Value | None) -> _Value:
    if value is None:
        raise RuntimeError("the server was not started, or is closed: use it in a with block, or call start()")
    return value


def _packaged() -> Path | None:
    """The binary of the package `keystead-server`, if it is installed."""
    try:
        from keystead_server import find_keystead

        return find_keystead()
    except (ImportError, FileNotFoundError):
        return None
