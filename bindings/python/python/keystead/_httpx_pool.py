"""The connection pools of `keystead.httpx`, in which a request's cost does not depend on the number of connections.

For each request, httpcore polls every idle socket of its pool, and for each of them counts the pool again. Round robin
needs a connection to every endpoint, so here each connection has an httpx transport of its own, which serves one
request at a time.
"""

from __future__ import annotations

import itertools
import ssl
import threading
import time
from collections import OrderedDict, deque
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Generic, TypeVar, cast

import anyio
import httpx

# httpx's own limit. Further requests wait for the pool timeout.
MAX_REQUESTS = 100
# One for each endpoint of a large service, and well below the usual limit of 1,024 open files.
MAX_IDLE = 256
# httpx's own expiry.
KEEPALIVE_SECS = 5.0

_Connection = TypeVar("_Connection", httpx.HTTPTransport, httpx.AsyncHTTPTransport)
# The scheme, the address, and the name that TLS has verified.
_Origin = tuple[bytes, bytes, str | None]


class Pool(httpx.BaseTransport):
    def __init__(self, verify: ssl.SSLContext | bool) -> None:
        self._connections = _Connections(httpx.HTTPTransport, verify)
        self._slots = threading.Semaphore(MAX_REQUESTS)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        while unwanted := self._connections.pop_unwanted():
            unwanted.close()
        if not self._slots.acquire(timeout=_pool_timeout(request)):
            raise _exhausted()

        connection, release = self._connections.lend(request, self._slots.release)
        try:
            response = connection.handle_request(request)
        except BaseException:
            release()
            raise
        response.stream = _Body(cast(httpx.SyncByteStream, response.stream), release)
        return response

    def close(self) -> None:
        for connection in self._connections.all():
            connection.close()


class AsyncPool(httpx.AsyncBaseTransport):
    def __init__(self, verify: ssl.SSLContext | bool) -> None:
        self._connections = _Connections(httpx.AsyncHTTPTransport, verify)
        self._slots = anyio.Semaphore(MAX_REQUESTS)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        while unwanted := self._connections.pop_unwanted():
            await unwanted.aclose()
        await self._acquire_slot(_pool_timeout(request))

        connection, release = self._connections.lend(request, self._slots.release)
        try:
            response = await connection.handle_async_request(request)
        except BaseException:
            release()
            raise
        response.stream = _AsyncBody(cast(httpx.AsyncByteStream, response.stream), release)
        return response

    async def aclose(self) -> None:
        for connection in self._connections.all():
            await connection.aclose()

    async def _acquire_slot(self, timeout_secs: float | None) -> None:
        try:
            # `acquire` yields to the event loop first, so a timeout of 0 would fail although a slot is free.
            self._slots.acquire_nowait()
        except anyio.WouldBlock:
            with anyio.move_on_after(timeout_secs):
                return await self._slots.acquire()
            raise _exhausted() from None


def _pool_timeout(request: httpx.Request) -> float | None:
    return cast(float | None, request.extensions.get("timeout", {}).get("pool"))


def _exhausted() -> httpx.PoolTimeout:
    return httpx.PoolTimeout(f"{MAX_REQUESTS} requests are running, or their responses were not closed")


class _Connections(Generic[_Connection]):
    """Decides which connection a request gets, and which are closed. It does no I/O."""

    def __init__(self, kind: type[_Connection], verify: ssl.SSLContext | bool) -> None:
        self._kind: type[_Connection] = kind
        # Loading the trusted CAs takes many times as long as a request.
        self._tls = httpx.create_ssl_context(verify=verify)
        self._lock = threading.Lock()
        self._lent: set[_Connection] = set()
        self._surplus: list[_Connection] = []
        # Both have the idle connections, the oldest first.
        self._expiries: OrderedDict[_Connection, tuple[float, _Origin]] = OrderedDict()
        self._by_origin: dict[_Origin, deque[_Connection]] = {}

    def lend(self, request: httpx.Request, on_release: Callable[[], None]) -> tuple[_Connection, Callable[[], None]]:
        """Returns a connection, and the function that releases it. Calling that again has no effect."""
        origin = request.url.raw_scheme, request.url.netloc, request.extensions.get("sni_hostname")
        with self._lock:
            if origin in self._by_origin:
                # The most recent, so that the connections of a past burst expire.
                connection = self._remove_idle(origin, deque.pop)
            else:
                connection = self._kind(verify=self._tls, limits=httpx.Limits(keepalive_expiry=KEEPALIVE_SECS))
            self._lent.add(connection)
        once = threading.Lock()

        def release() -> None:
            if once.acquire(blocking=False):
                self._keep(connection, origin)
                on_release()

        return connection, release

    def pop_unwanted(self) -> _Connection | None:
        """Removes a connection that the caller must close."""
        with self._lock:
            if self._surplus:
                return self._surplus.pop()
            oldest = next(iter(self._expiries.values()), None)
            if oldest is None or oldest[0] > time.monotonic():
                return None
            return self._remove_idle(oldest[1], deque.popleft)

    def all(self) -> list[_Connection]:
        with self._lock:
            return list(itertools.chain(self._lent, self._surplus, self._expiries))

    def _keep(self, connection: _Connection, origin: _Origin) -> None:
        with self._lock:
            self._lent.remove(connection)
            if len(self._expiries) < MAX_IDLE:
                self._expiries[connection] = time.monotonic() + KEEPALIVE_SECS, origin
                self._by_origin.setdefault(origin, deque()).append(connection)
            else:
                # Not the oldest, which is the one that round robin needs next.
                self._surplus.append(connection)

    def _remove_idle(self, origin: _Origin, pop: Callable[[deque[_Connection]], _Connection]) -> _Connection:
        connection = pop(self._by_origin[origin])
        del self._expiries[connection]
        if not self._by_origin[origin]:
            del self._by_origin[origin]
        return connection


class _Body(httpx.SyncByteStream):
    """Releases the connection when httpcore does: once the body is closed, or reading it has failed."""

    def __init__(self, stream: httpx.SyncByteStream, release: Callable[[], None]) -> None:
        self._stream, self._release = stream, release

    def __iter__(self) -> Iterator[bytes]:
        try:
            yield from self._stream
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        try:
            self._stream.close()
        finally:
            self._release()


class _AsyncBody(httpx.AsyncByteStream):
    def __init__(self, stream: httpx.AsyncByteStream, release: Callable[[], None]) -> None:
        self._stream, self._release = stream, release

    async def __aiter__(self) -> AsyncIterator[bytes]:
        try:
            async for chunk in self._stream:
                yield chunk
        except BaseException:
            await self.aclose()
            raise

    async def aclose(self) -> None:
        try:
            await self._stream.aclose()
        finally:
            self._release()
