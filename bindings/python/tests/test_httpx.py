"""The transports for httpx: real backends for the wiring, and a mock transport for each kind of failure."""

import asyncio
import contextlib
import http.server
import itertools
import json
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpcore
import httpx
import pytest
import testbed
from faces import Asyncio, Sync
from servers import KEYSTEAD, REPOSITORY
from testbed import until

import keystead
from keystead.httpx import AsyncTransport, NoEndpoint, Transport

Face = Sync | Asyncio
Post = Callable[..., httpx.Response]


class Echo(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        body = f"{self.headers['Host']} {self.path} ".encode() + self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.close_connection = self.path == "/truncated"
        self.send_header("Content-Length", str(len(body) + self.close_connection))
        self.end_headers()
        self.wfile.write(body)


@contextlib.contextmanager
def backend(tls: ssl.SSLContext | None = None) -> Iterator[str]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@contextlib.contextmanager
def calling(face: Face, resolver: Any, **options: Any) -> Iterator[Post]:
    client, transport = (httpx.Client, Transport) if face.name == "sync" else (httpx.AsyncClient, AsyncTransport)
    with face.entered(client(transport=transport(resolver, **options), timeout=60)) as http:
        yield lambda url="http://api/", **request: face.do(http.post(url, **request))


@contextlib.contextmanager
def service(client: keystead.Client, *addresses: str) -> Iterator[keystead.Resolver]:
    """A resolver that prefers the first address."""
    with contextlib.ExitStack() as stack:
        for address in addresses:
            stack.enter_context(client.register("api", address, metadata={"zone": address}))
        yield stack.enter_context(client.resolve("api", zone=addresses[0]))


class Failing(httpx.MockTransport):
    """Raises `error` for each of `ports`, and records all attempts."""

    def __init__(self, error: type[httpx.TransportError], *ports: int) -> None:
        super().__init__(self._respond)
        self.error, self.ports = error, ports
        self.tried: list[int | None] = []

    def _respond(self, request: httpx.Request) -> httpx.Response:
        self.tried.append(request.url.port)
        if request.url.port in self.ports:
            raise self.error("planted")
        return httpx.Response(503)


def test_no_request_is_lost_in_a_rolling_deployment_or_an_outage(face: Face, own_member: testbed.Member) -> None:
    def until_served_by(*expected: str) -> None:
        """Any request that fails meanwhile fails the test."""
        until(lambda: {post().raise_for_status().extensions["keystead_address"] for _ in range(6)} == {*expected})

    with (
        keystead.Client(own_member.endpoint) as backends,
        face.entered(face.connect(own_member.endpoint)) as client,
        face.entered(client.resolve("api")) as resolver,
        calling(face, resolver) as post,
        backend() as c,
    ):
        with backend() as b:
            with backend() as a:
                registered = {address: backends.register("api", address) for address in (a, b)}
                face.do(resolver.sync())
                until_served_by(a, b)

                registered[c] = backends.register("api", c)
                registered[a].withdraw()
                until_served_by(b, c)

            own_member.kill()
            until(lambda: post() and resolver.error)
            until_served_by(b, c)
            own_member.start()
            until(lambda: post() and not resolver.error)

            registered[b].withdraw()
            until_served_by(c)
        until_served_by(c)


@pytest.mark.parametrize("dead", ["127.0.0.1:{port}", "no-port", "127.0.0.1:70000", "a..b:80", "[:]:80"])
def test_a_streamed_request_passes_a_dead_endpoint_intact(face: Face, other: keystead.Client, dead: str) -> None:
    async def chunks() -> Any:
        yield b"body"

    dead = dead.format(port=testbed.free_port())
    with backend() as live, service(other, dead, live) as resolver, calling(face, resolver) as post:
        content = iter([b"body"]) if face.name == "sync" else chunks()
        response = post("http://api/a%2Fb?q=1", content=content, headers={"Content-Length": "4"})
        assert response.text == "api /a%2Fb?q=1 body"
        assert response.url == "http://api/a%2Fb?q=1"
        assert resolver.pick().address == live


@pytest.mark.parametrize(
    ("error", "is_retried", "is_reported"),
    [
        (httpx.ConnectError, True, True),
        (httpx.ConnectTimeout, True, True),
        (httpx.WriteError, False, True),
        (httpx.ReadTimeout, False, True),
        (httpx.RemoteProtocolError, False, True),
        (httpx.PoolTimeout, False, False),
        (httpx.LocalProtocolError, False, False),
    ],
)
def test_only_an_unsent_request_is_retried(
    face: Face, other: keystead.Client, error: type[httpx.TransportError], is_retried: bool, is_reported: bool
) -> None:
    network = Failing(error, 1)
    with service(other, "[::1]:1", "api_2:2") as resolver, calling(face, resolver, transport=network) as post:
        with contextlib.nullcontext() if is_retried else pytest.raises(error):
            assert post().status_code == 503
        assert network.tried == ([1, 2] if is_retried else [1])
        assert resolver.pick().address == ("api_2:2" if is_reported else "[::1]:1")


@pytest.mark.parametrize(("endpoints", "attempts"), [(3, 3), (9, 8)])
def test_each_endpoint_is_tried_once_even_if_all_are_reported(
    other: keystead.Client, endpoints: int, attempts: int
) -> None:
    network = Failing(httpx.ConnectError, *range(1, endpoints + 1))
    addresses = [f"127.0.0.1:{port}" for port in network.ports]
    with service(other, *addresses) as resolver, calling(Sync(), resolver, transport=network) as post:
        for _ in range(2):
            network.tried.clear()
            with pytest.raises(httpx.ConnectError, match='tried these endpoints of "api": 127'):
                post()
            assert len(network.tried) == len(set(network.tried)) == attempts


def test_a_registration_means_the_same_as_to_other_callers(other: keystead.Client) -> None:
    network = httpx.MockTransport(lambda request: httpx.Response(200, text=str(request.url)))
    lines = (REPOSITORY / "client/tests/endpoints.tsv").read_text().splitlines()
    for address, metadata, target in (line.split("\t") for line in lines if not line.startswith("#")):
        other.put("api/case", json.dumps({"Addr": address, "Metadata": json.loads(metadata)}))
        with other.resolve("api") as resolver, calling(Sync(), resolver, transport=network) as post:
            if target == "-":
                with pytest.raises(httpx.ConnectError, match="is not HOST:PORT"):
                    post()
            else:
                assert post("http://api/a").text == httpx.URL(f"{target}/a")
                assert post("https://api/").text.startswith("https:")


@pytest.mark.parametrize(("error", "left"), [(httpx.ReadTimeout, 2), (httpx.WriteTimeout, 2), (httpx.ReadError, 1)])
def test_timeouts_exclude_at_most_half_of_the_endpoints(
    other: keystead.Client, error: type[httpx.TransportError], left: int
) -> None:
    network = Failing(error, 1, 2, 3, 4)
    addresses = [f"127.0.0.1:{port}" for port in network.ports]
    with service(other, *addresses) as resolver, calling(Sync(), resolver, transport=network) as post:
        for _ in range(3):
            with pytest.raises(error):
                post()
        assert len({resolver.pick().address for _ in range(8)}) == left


@pytest.fixture
def no_expiry(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, idle connections would expire."""
    monkeypatch.setattr("keystead._httpx_pool.KEEPALIVE_SECS", 3600)


@contextlib.contextmanager
def calling_backends(face: Face, client: keystead.Client, count: int) -> Iterator[Post]:
    with contextlib.ExitStack() as stack:
        stack.enter_context(service(client, *(stack.enter_context(backend()) for _ in range(count))))
        yield stack.enter_context(calling(face, stack.enter_context(client.resolve("api"))))


def socket_of(response: httpx.Response) -> Any:
    return response.extensions["network_stream"].get_extra_info("socket")


def is_open(socket: Any) -> bool:
    return socket.fileno() >= 0


@pytest.mark.usefixtures("no_expiry")
def test_each_endpoint_keeps_its_connection_and_a_request_polls_no_other(
    face: Face, other: keystead.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    polled, has_expired = set(), httpcore.HTTP11Connection.has_expired
    for kind in (httpcore.HTTP11Connection, httpcore.AsyncHTTP11Connection):
        monkeypatch.setattr(kind, "has_expired", lambda connection: polled.add(connection) or has_expired(connection))
    with calling_backends(face, other, 21) as post:
        sockets = {socket_of(post()).fileno() for _ in range(21)}
        for _ in range(21):
            polled.clear()
            sockets.remove(socket_of(last := post()).fileno())
            assert len(polled) == 1
        socket = socket_of(last)
    until(lambda: not is_open(socket))


@pytest.mark.usefixtures("no_expiry")
def test_a_full_pool_keeps_the_connections_that_it_has(
    face: Face, other: keystead.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("keystead._httpx_pool.MAX_IDLE", 2)
    with calling_backends(face, other, 3) as post:
        sockets = [socket_of(post()) for _ in range(7)]
        assert [is_open(it) for it in sockets] == [True, True, False, True, True, False, True]


@pytest.mark.usefixtures("no_expiry")
def test_a_request_closes_the_expired_connections_of_other_endpoints(
    face: Face, other: keystead.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Only this clock advances, so httpcore closes none.
    clock = SimpleNamespace(monotonic=itertools.count(step=3600).__next__)
    monkeypatch.setattr("keystead._httpx_pool.time", clock)
    with calling_backends(face, other, 3) as post:
        sockets = [socket_of(post()) for _ in range(3)]
        assert [is_open(it) for it in sockets] == [False, False, True]


def test_a_request_has_its_place_in_the_pool_until_it_fails_or_its_response_is_closed(
    face: Face, other: keystead.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("keystead._httpx_pool.MAX_REQUESTS", 1)
    is_sync = face.name == "sync"
    client, transport = (httpx.Client, Transport) if is_sync else (httpx.AsyncClient, AsyncTransport)
    with (
        backend() as live,
        service(other, f"127.0.0.1:{testbed.free_port()}", live) as resolver,
        face.entered(client(transport=transport(resolver), timeout=httpx.Timeout(60, pool=0))) as http,
    ):

        def start(path: str) -> httpx.Response:
            return face.do(http.send(http.build_request("POST", f"http://api/{path}"), stream=True))

        for path in ("unread", "read", "truncated", "unread"):
            response = start(path)
            with pytest.raises(httpx.PoolTimeout):
                start("waiting")
            if path == "unread":
                face.do(response.close() if is_sync else response.aclose())
                continue
            with pytest.raises(httpx.RemoteProtocolError) if path == "truncated" else contextlib.nullcontext():
                face.do(response.read() if is_sync else response.aread())


@pytest.mark.usefixtures("no_expiry")
def test_a_cancelled_request_leaves_its_place_to_those_that_wait(
    other: keystead.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def cancel_the_first(resolver: keystead.Resolver) -> None:
        sending = asyncio.Event()

        async def endless() -> Any:
            sending.set()
            yield await asyncio.Future()

        async with httpx.AsyncClient(transport=AsyncTransport(resolver), timeout=60) as http:
            first = asyncio.create_task(http.post("http://api/", content=endless(), headers={"Content-Length": "1"}))
            await sending.wait()
            others = asyncio.gather(*(http.post("http://api/") for _ in range(3)))
            first.cancel()
            assert len({it.extensions["network_stream"] for it in await others}) == 1

    monkeypatch.setattr("keystead._httpx_pool.MAX_REQUESTS", 1)
    with backend() as address, service(other, address) as resolver:
        asyncio.run(cancel_the_first(resolver))


def test_a_transport_can_pick_by_weight(face: Face, other: keystead.Client) -> None:
    with (
        other.register("api", "127.0.0.1:1", metadata={"weight": 0}),
        other.register("api", "127.0.0.1:2"),
        calling(face, other.resolve("api"), pick="weighted", transport=Failing(httpx.ConnectError)) as post,
    ):
        assert {post().extensions["keystead_address"] for _ in range(4)} == {"127.0.0.1:2"}


def test_an_error_says_why_there_is_no_endpoint(other: keystead.Client) -> None:
    with keystead.Client(f"127.0.0.1:{testbed.free_port()}", offline_start=True, deadline=0.1) as offline:
        for client, why in [(other, "has no healthy endpoint"), (offline, "cannot be resolved")]:
            with calling(Sync(), client.resolve("api")) as post, pytest.raises(NoEndpoint, match=f'"api" {why}'):
                post()
    with pytest.raises(TypeError, match="expected a resolver"):
        Transport(other)


@pytest.mark.parametrize("option", ["verify", "transport"])
def test_tls_verifies_the_host_of_the_url(face: Face, other: keystead.Client, tmp_path: Path, option: str) -> None:
    subprocess.run([KEYSTEAD, "init", tmp_path / "pki", "api"], check=True)
    served = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    served.load_cert_chain(tmp_path / "pki/m1/server.crt", tmp_path / "pki/m1/server.key")
    trusted = ssl.create_default_context(cafile=tmp_path / "pki/admin/ca.crt")
    network = (httpx.HTTPTransport if face.name == "sync" else httpx.AsyncHTTPTransport)(verify=trusted)
    with (
        backend(served) as address,
        service(other, address) as resolver,
        calling(face, resolver, **{option: trusted if option == "verify" else network}) as post,
    ):
        with pytest.raises(httpx.ConnectError, match="not valid for 'another'"):
            post("https://another/")
        assert post("https://api/").text == "api / "
        if option == "verify":
            # The open connection was verified for another name.
            with pytest.raises(httpx.ConnectError, match="not valid for 'another'"):
                post("https://another/")
        with pytest.raises(TypeError, match="does not apply"):
            Transport(resolver, verify=trusted, transport=network)
