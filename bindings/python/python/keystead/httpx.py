"""Transports for httpx that send each request to an endpoint of a service. They need the extra `keystead[httpx]`.

>>> with client.resolve("services/api", exact=True) as api, httpx.Client(mounts={"all://api": Transport(api)}) as http:
...     http.get("http://api/orders")
"""

from __future__ import annotations

import contextlib
import ssl
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Literal, cast

import httpx

from ._errors import Unavailable
from ._httpx_pool import AsyncPool, Pool
from ._native import dial_target
from ._registry import AsyncResolver, Resolver

__all__ = ["AsyncTransport", "NoEndpoint", "Transport"]

# Each attempt may take a whole connect timeout, so a request must not try all endpoints of a large service.
_MAX_ATTEMPTS = 8

_NOT_SENT = (httpx.ConnectError, httpx.ConnectTimeout)
_TIMED_OUT = (httpx.ReadTimeout, httpx.WriteTimeout)
# Other errors, such as a full connection pool, are not the endpoint's fault.
_BROKEN = (httpx.NetworkError, httpx.RemoteProtocolError)

if TYPE_CHECKING:
    _Pick = Literal["round_robin", "random", "weighted"]


class NoEndpoint(httpx.ConnectError):
    """The request was not sent, because the service has no healthy endpoint or its resolver is not loaded yet."""


class Transport(httpx.BaseTransport):
    """Sends each request to the endpoint that `resolver.pick(pick)` returns, with TLS if the URL or the endpoint asks
    for it. The URL's host remains the `Host` header and the name that TLS verifies.
    `response.extensions["keystead_address"]` is the endpoint's address.

    An endpoint that does not respond is reported to the resolver, but read and write timeouts exclude at most half of
    the endpoints. The request goes to another one only if connecting failed, so it is never sent twice. After 8
    endpoints, or all of them, the last error is raised.

    Connections to the endpoints stay open. `verify` configures their TLS, as for `httpx.Client`. For other options,
    such as HTTP/2, pass instead a `transport` that makes the connections. It is closed with this transport, whereas
    the resolver stays open.
    """

    def __init__(
        self,
        resolver: Resolver,
        *,
        pick: _Pick = "round_robin",
        verify: ssl.SSLContext | bool = True,
        transport: httpx.BaseTransport | None = None,
    ) -> None:
        _check_arguments(resolver, verify, transport)
        self._resolver = resolver
        self._pick: _Pick = pick
        self._transport = transport or Pool(verify)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        attempts = _Attempts(self._resolver, self._pick, request)
        while True:
            with attempts.next() as (address, metadata):
                addressed = _addressed(request, address, metadata)
                return _served_by(address, self._transport.handle_request(addressed))

    def close(self) -> None:
        self._transport.close()


class AsyncTransport(httpx.AsyncBaseTransport):
    """Like `Transport`, for `httpx.AsyncClient`. Either kind of resolver works, because `pick` reads from memory."""

    def __init__(
        self,
        resolver: AsyncResolver | Resolver,
        *,
        pick: _Pick = "round_robin",
        verify: ssl.SSLContext | bool = True,
        transport: httpx.AsyncBaseTransport | None = None,
    ) -> None:
        _check_arguments(resolver, verify, transport)
        self._resolver = resolver
        self._pick: _Pick = pick
        self._transport = transport or AsyncPool(verify)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        attempts = _Attempts(self._resolver, self._pick, request)
        while True:
            with attempts.next() as (address, metadata):
                addressed = _addressed(request, address, metadata)
                return _served_by(address, await self._transport.handle_async_request(addressed))

    async def aclose(self) -> None:
        await self._transport.aclose()


def _check_arguments(resolver: object, verify: object, transport: object) -> None:
    if not isinstance(resolver, Resolver | AsyncResolver):
        raise TypeError(f"expected a resolver from `[await] client.resolve(...)`, not {type(resolver).__name__}")
    if verify is not True and transport is not None:
        raise TypeError("`verify` does not apply to a `transport`; pass it to that transport instead")


class _Attempts:
    """Decides where one request goes, and whether it may go elsewhere after a failure."""

    def __init__(self, resolver: AsyncResolver | Resolver, pick: _Pick, request: httpx.Request) -> None:
        self._pick: _Pick = pick
        self._host = request.url.host
        self._tried: list[str] = []
        try:
            # Its endpoints are pairs of an address and JSON text, as `dial_target` takes them.
            self._native = cast(Any, resolver)._native
            first = self._native.pick(pick)
        except Unavailable as error:
            raise NoEndpoint(f'the service "{self._host}" cannot be resolved: {error}') from error
        if first is None:
            raise NoEndpoint(f'the service "{self._host}" has no healthy endpoint') from resolver.error
        self._endpoint: tuple[str, str] = first

    @contextlib.contextmanager
    def next(self) -> Iterator[tuple[str, str]]:
        """Yields the endpoint to try. Suppresses the block's error if another attempt should follow."""
        address, _ = self._endpoint
        self._tried.append(address)
        try:
            yield self._endpoint
        except (*_NOT_SENT, *_TIMED_OUT, *_BROKEN) as error:
            report = self._native.report_timeout if isinstance(error, _TIMED_OUT) else self._native.report_failure
            report(address)
            may_retry = isinstance(error, _NOT_SENT) and len(self._tried) < _MAX_ATTEMPTS
            if not may_retry or (other := self._untried()) is None:
                error.add_note(f'tried these endpoints of "{self._host}": {", ".join(self._tried)}')
                raise
            self._endpoint = other

    def _untried(self) -> tuple[str, str] | None:
        picked: tuple[str, str] | None = self._native.pick(self._pick)
        if picked and picked[0] not in self._tried:
            return picked
        # Once all endpoints are reported, `pick` no longer avoids any. One of the others may have recovered.
        return next((each for each in self._native.endpoints() if each[0] not in self._tried), None)


def _addressed(request: httpx.Request, address: str, metadata: str) -> httpx.Request:
    """A copy of `request` for an endpoint. The original keeps its URL, which cookies and redirects depend on."""
    extensions = {"sni_hostname": request.url.raw_host.decode("ascii"), **request.extensions}
    url = _with_endpoint(request.url, address, metadata)
    return httpx.Request(request.method, url, headers=request.headers, stream=request.stream, extensions=extensions)


def _with_endpoint(url: httpx.URL, address: str, metadata: str) -> httpx.URL:
    if target := dial_target(address, metadata):
        host, port, is_secure = target
        with contextlib.suppress(httpx.InvalidURL):
            return url.copy_with(scheme="https" if is_secure else url.scheme, host=host, port=port)
    raise httpx.ConnectError(f'the endpoint "{address}" is not HOST:PORT or a URL')


def _served_by(address: str, response: httpx.Response) -> httpx.Response:
    response.extensions = {**response.extensions, "keystead_address": address}
    return response
