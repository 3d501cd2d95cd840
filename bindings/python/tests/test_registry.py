"""Health checks, draining, shared addresses and the choice of an endpoint."""

import asyncio
import http.server
import os
import threading
import time
from datetime import UTC, datetime

import pytest
from servers import until
from test_processes import run
from testbed import free_port

import keystead
from keystead import Check, Endpoint

ADDRESS = "10.0.0.1:80"
# A busy machine neither fails such a check nor loses such a lease.
PATIENT = {"interval": "10ms", "timeout": "60s"}
TTL = "60s"


def reach(face, registration, name):
    state = registration.state
    while state.name != name:
        state = face.do(registration.changed(state))


async def reached(registration, name):
    state = registration.state
    while state.name != name:
        state = await registration.changed(state)


def healthy(client):
    return [entry.endpoint.address for service in client.services() for entry in service.healthy]


def check_threads():
    return [thread for thread in threading.enumerate() if thread.name == "keystead-check"]


def test_an_endpoint_leaves_while_its_check_fails(face, client, other):
    errors = []

    def look():
        if errors:
            raise errors[0]

    registering = client.register("svc", ADDRESS, metadata=7, ttl=TTL, check=Check(look, **PATIENT))
    with face.entered(registering) as registration, other.resolve("svc") as resolver:
        assert resolver.endpoints() == [Endpoint(ADDRESS, 7)] and registration.failure is None
        errors.append(OSError("the disk is full"))
        reach(face, registration, "failing")
        resolver.sync()
        assert resolver.endpoints() == [] and registration.failure.reason == "OSError: the disk is full"
        [service] = face.do(client.services())
        [entry] = service.failing
        assert (service.name, service.healthy, entry.endpoint) == (b"svc", [], Endpoint(ADDRESS, 7))
        assert entry.failure.reason == registration.failure.reason and entry.failure.since <= datetime.now(UTC)
        assert entry.process.pid == os.getpid()
        errors.clear()
        reach(face, registration, "registered")
        assert healthy(other) == [ADDRESS] and registration.failure is None
    assert registration.state.name == "withdrawn" and other.services() == []
    until(lambda: not check_threads(), "end of the check's thread")


def test_a_check_that_hangs_fails(face, client, other):
    calls, free = [], threading.Event()
    check = Check(lambda: calls.append(1) or free.wait(), interval="10ms", timeout="100ms")
    with face.entered(client.register("svc", ADDRESS, ttl=TTL, check=check)) as registration:
        assert registration.state.name == "failing" and "100ms" in registration.failure.reason
        # Each request gives the event loop a turn. Several runs become due meanwhile.
        end = time.monotonic() + 0.3
        until(lambda: face.do(client.services()) and calls and time.monotonic() > end, "call")
        assert calls == [1] and healthy(other) == []
        free.set()
        reach(face, registration, "registered")


class Ambiguous:
    def __bool__(self):
        raise ValueError("no truth value")


def fail(error):
    raise error


@pytest.mark.parametrize(
    ("function", "reason"),
    [
        (lambda: None, None),
        (lambda: "PONG", None),
        (lambda: False, "the check returned False"),
        (lambda: 0, "the check returned 0"),
        (Ambiguous, "ValueError: no truth value"),
        (lambda: fail(SystemExit(3)), "SystemExit: 3"),
        (lambda: fail(StopIteration()), "StopIteration"),
        (lambda: fail(OSError("\udcff")), "OSError: \ufffd"),
    ],
)
def test_the_result_of_a_function_decides(face, keystead_member, prefix, function, reason):
    client = face.connect(keystead_member.endpoint, namespace=prefix)
    with face.entered(client.register("svc", ADDRESS, ttl=TTL, check=Check(function, **PATIENT))) as registration:
        assert registration.failure is None if reason is None else registration.failure.reason.startswith(reason)
    face.do(client.close())


def test_a_check_asks_a_url(face, client):
    class Health(http.server.BaseHTTPRequestHandler):
        status = 503

        def do_GET(self):
            self.send_response(self.status if self.path == "/health" else 404)
            self.end_headers()

        def log_message(self, *message):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Health) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        check = Check(f"http://127.0.0.1:{server.server_port}/health", **PATIENT)
        with face.entered(client.register("svc", ADDRESS, ttl=TTL, check=check)) as registration:
            assert registration.state.name == "failing" and "503" in registration.failure.reason
            Health.status = 200
            reach(face, registration, "registered")
        server.shutdown()


def test_a_check_over_tls_trusts_what_its_options_say(keystead_member, prefix, tmp_path):
    url = f"https://127.0.0.1:{free_port()}"
    with (
        keystead.Server(tmp_path, arguments=[f"--listen-client-urls={url}", "--auto-tls"]),
        keystead.Client(keystead_member.endpoint, namespace=prefix) as client,
    ):

        def passes(**options):
            check = Check(f"{url}/version", timeout="60s", **options)
            with client.register("svc", ADDRESS, ttl=TTL, check=check) as registration:
                return registration.failure is None

        [ca] = tmp_path.rglob("fixtures/client/cert.pem")
        assert not passes() and passes(insecure_skip_verify=True)
        assert passes(ca=ca) and not passes(ca=ca, server_name="other.invalid")
        with pytest.raises(ValueError, match="missing"):
            passes(cert=tmp_path / "missing.pem", key=tmp_path / "missing.key")


def test_the_thresholds_count_runs_in_a_row(keystead_member, prefix):
    results, seen, registered = iter("+--+---+-++"), [], threading.Event()

    def look():
        if not seen:
            seen.append("+")
            return next(results) == "+"
        registered.wait()
        seen.append("-" if registration.failure else "+")
        return next(results, "+") == "+"

    check = Check(look, failure_threshold=3, success_threshold=2, **PATIENT)
    with keystead.Client(keystead_member.endpoint, namespace=prefix) as client:
        registration = client.register("svc", ADDRESS, ttl=TTL, check=check)
        registered.set()
        until(lambda: len(seen) > 11, "eleven runs")
    assert "".join(seen[1:12]) == "++++++----+"


@pytest.mark.parametrize(
    ("check", "error", "message"),
    [
        (7, TypeError, "a URL or a function"),
        ("localhost:80", ValueError, "must begin with http://"),
        (Check(print, interval=0), ValueError, "interval"),
        (Check(print, timeout="soon"), ValueError, "not a duration"),
        (Check(print, failure_threshold=0), ValueError, "failure threshold"),
        (Check(print, success_threshold=-1), ValueError, "success threshold"),
        (Check(print, success_threshold=True), TypeError, "an int"),
        (Check(print, ca="ca.pem"), TypeError, "TLS options"),
        (asyncio.sleep, TypeError, "needs an event loop"),
    ],
)
def test_a_wrong_check_is_refused(keystead_member, check, error, message):
    with keystead.Client(keystead_member.endpoint) as client, pytest.raises(error, match=message):
        client.register("svc", ADDRESS, check=check)


def test_the_thread_of_a_check_ends_when_its_registration_fails(keystead_member):
    client = keystead.Client(keystead_member.endpoint)
    client.close()
    with pytest.raises(keystead.Closed):
        client.register("svc", ADDRESS, check=lambda: True)
    until(lambda: not check_threads(), "end of the check's thread")


async def passes():
    pass


@pytest.mark.parametrize("function", [passes, lambda: True, lambda: passes()], ids=["async", "plain", "awaitable"])
async def test_a_blocked_event_loop_leaves_the_registry(keystead_member, prefix, function):
    async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
        check = Check(function, interval="10ms", timeout="100ms")
        async with client.register("svc", ADDRESS, ttl=TTL, check=check) as registration:
            await reached(registration, "registered")
            until(lambda: not healthy(client.sync), "withdrawal while the loop is blocked")
            await reached(registration, "registered")
        assert len(asyncio.all_tasks()) == 1


async def test_an_async_check_is_cancelled_at_its_timeout_and_survives_other_cancellations(keystead_member, prefix):
    cancelled = asyncio.get_running_loop().create_future()
    cancelled.cancel()
    awaited = [asyncio.get_running_loop().create_future(), cancelled]

    async def look():
        if awaited:
            await awaited.pop()

    async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
        check = Check(look, interval="10ms", timeout="100ms")
        async with client.register("svc", ADDRESS, ttl=TTL, check=check) as registration:
            await reached(registration, "registered")
            assert not awaited


@pytest.mark.parametrize("how", ["thread", "asyncio"])
def test_a_check_that_hangs_stays_with_the_parent_and_does_not_hold_up_its_exit(keystead_member, prefix, how):
    told = run(
        """
        import asyncio, os, sys, threading, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        begun = threading.Event()
        check = keystead.Check(lambda: begun.set() or threading.Event().wait(), interval="10ms", timeout="50ms")

        async def register():
            registration = await client.aio.register("svc", "a:1", ttl="60s", check=check)
            await asyncio.to_thread(begun.wait)
            return registration

        hanging = asyncio.run(register()) if sys.argv[3] == "asyncio" else client.register("svc", "a:1", ttl="60s", check=check)
        passing = client.register("svc", "b:1", ttl="60s", check=keystead.Check(lambda: True, interval="1ms", timeout="60s"))
        begun.wait()
        if (child := os.fork()) == 0:
            print(hanging.state.loss, hanging.failure)
            sys.exit()
        [service] = os.waitpid(child, 0) and client.services()
        print(hanging.state.name, len(service.failing), len(service.healthy))
        """,
        keystead_member.endpoint,
        prefix,
        how,
    )
    assert told == ["forked", "None", "failing", "1", "1"]


def test_a_drain_withdraws_first_and_then_waits(face, client, other):
    with face.entered(client.register("svc", ADDRESS, ttl=TTL)) as registration:
        with pytest.raises(ValueError):
            registration.drain(-1)
        began = time.monotonic()
        face.do(registration.drain("100ms"))
        assert time.monotonic() - began >= 0.1 and other.services() == []
        with pytest.raises(keystead.Closed):
            face.do(registration.drain(0))


async def test_an_address_is_gone_while_its_drain_waits(keystead_member, prefix):
    async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
        registration = await client.register("svc", ADDRESS, ttl=TTL, check=passes)
        draining = asyncio.create_task(registration.drain("1h"))
        while await client.services():
            await asyncio.sleep(0.01)
        assert draining.cancel()


def test_an_address_stays_while_any_of_its_registrations_does(face, client, other):
    with face.entered(client.register("svc", ADDRESS, ttl=TTL)) as first:
        with other.register("svc", ADDRESS, ttl=TTL):
            assert healthy(other) == [ADDRESS]
        assert healthy(other) == [ADDRESS] and first.state.name == "registered"
        other.delete(first.key)
        reach(face, first, "removed")
        assert healthy(other) == []


def test_an_exact_resolver_leaves_out_the_services_below(face, client, other):
    with other.register("api", ADDRESS, ttl=TTL), other.register("api/admin", "10.0.0.2:80", ttl=TTL):
        assert len(face.do(client.resolve("api")).endpoints()) == 2
        assert face.do(client.resolve("api", exact=True)).endpoints() == [Endpoint(ADDRESS)]


def test_a_resolver_with_tags_has_only_their_endpoints(face, client, other):
    with (
        other.register("db", "a:1", metadata={"zone": "a"}, tags=["primary", "v2"], ttl=TTL),
        other.register("db", "b:1", tags="v2", check=lambda: True, ttl=TTL),
    ):
        both = face.do(client.resolve("db", tags="v2")).endpoints()
        assert [each.tags for each in both] == [["primary", "v2"], ["v2"]]
        assert face.do(client.resolve("db", tags={"v2", "primary"})).endpoints() == both[:1]
        assert face.do(client.resolve("db", tags=["replica"])).pick() is None
    assert Endpoint("a:1", {"tags": "v2"}).tags == []
    with pytest.raises(ValueError, match="must not be empty"):
        face.do(client.resolve("db", tags=""))
    with pytest.raises(ValueError, match="must be an object"):
        face.do(client.register("db", "a:1", metadata=7, tags="v2"))


def test_a_pick_follows_reports_weights_and_zones(face, client, other):
    a, b = Endpoint("a:1", {"zone": "a", "weight": 0}), Endpoint("b:1", {"zone": "b"})
    with (
        other.register("svc", a.address, metadata=a.metadata, ttl=TTL),
        other.register("svc", b.address, metadata=b.metadata, ttl=TTL),
    ):
        anywhere, near = face.do(client.resolve("svc")), face.do(client.resolve("svc", zone="a", avoid_for="1h"))
        assert all(anywhere.pick("weighted") == b and near.pick() == a for _ in range(20))
        near.report_failure(a)
        assert [near.pick(), near.pick()] == [b, b] and near.endpoints() == [a, b]
        near.report_failure(b.address)
        assert near.pick() == a
        forgiving = face.do(client.resolve("svc", zone="a", avoid_for=0))
        forgiving.report_failure(a)
        assert forgiving.pick() == a


def test_a_name_that_ends_with_a_slash_is_registered_with_one_warning(keystead_member, prefix):
    program = """
        import logging, sys, keystead
        logging.getLogger("keystead").addFilter(lambda record: "slash" in record.getMessage() and print("warned"))
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        for service in ["plain", "api/"]:
            with client.register(service, "a:1", ttl="60s") as registration:
                assert client.get(registration.key)
    """
    assert run(program, keystead_member.endpoint, prefix) == ["warned"]


def test_a_resolver_reports_each_key_that_is_no_endpoint_once(
    other: keystead.Client, caplog: pytest.LogCaptureFixture
) -> None:
    def reported() -> list[str]:
        return [message.split('"')[1] for message in caplog.messages if message.startswith("skipped the key")]

    other.put("api/a:1", "a:1")
    with other.resolve("api") as api:
        assert api.endpoints() == []
        with other.register("api", "withdrawn:1"):
            other.put("api/a:1", "again")
        other.put("api/b:1", "{}")
        api.sync()
        assert api.endpoints() == []
        until(lambda: "api/b:1" in reported(), "warning")
    assert reported() == ["api/a:1", "api/b:1"]
