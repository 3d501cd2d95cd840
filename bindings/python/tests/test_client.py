"""Creating a client, its options, and closing it."""

import time

import pytest
from servers import until
from testbed import free_port

import keystead


def test_a_client_connects_to_whoever_answers(face, member):
    nobody = f"http://127.0.0.1:{free_port()}"
    client = face.connect([nobody, member.endpoint], deadline="30s")
    assert client.endpoints == [nobody, member.endpoint]
    for _ in range(4):
        assert face.do(client.get("nothing")) is None
    assert member.endpoint in repr(client)
    status = client.connection_status()
    assert (status.connected, status.cause, status.endpoint) == (True, None, member.endpoint)
    assert (status.calls, status.failures, status.lost_sessions) == (4, 0, 0)
    face.do(client.ready("30s"))
    with pytest.raises(keystead.InvalidArgument):
        face.do(client.ready(0))
    assert face.do(client.sync_endpoints()) == [member.endpoint]
    there = face.do(client.at(member.endpoint))
    assert there.endpoints == [member.endpoint] and face.do(there.get("nothing")) is None
    face.do(there.close())
    face.do(client.close())


def test_a_lasting_outage_is_logged_once_and_ends_with_a_new_profile(tmp_path, caplog):
    def warnings() -> list[str]:
        return [line for line in caplog.messages if "the cluster is unavailable" in line and nobody in line]

    nobody = f"http://127.0.0.1:{free_port()}"
    (tmp_path / "endpoints").write_text(nobody)
    with keystead.Server() as server, keystead.Client(profile=tmp_path, lazy=True) as client:
        until(lambda: not client.connection_status().connected and warnings(), "warning")
        with pytest.raises(keystead.Unavailable):
            client.with_options(deadline="2500ms").get("key")
        with pytest.raises(keystead.Unavailable, match="refused"):
            client.ready("10ms")
        (tmp_path / "endpoints").write_text(server.endpoint)
        until(lambda: client.connection_status().connected, "connection")
    assert len(warnings()) == 1 and "refused" in warnings()[0]


def test_an_unreachable_endpoint_is_reported_in_time(face):
    nobody = f"http://127.0.0.1:{free_port()}"
    began = time.monotonic()
    with pytest.raises(keystead.Unavailable) as failed, face.entered(face.connect(nobody, deadline="1s")):
        pass
    assert isinstance(failed.value, ConnectionError) and failed.value.code == 14
    assert time.monotonic() - began < 20


def test_a_closed_client_says_so(face, member):
    client = face.connect(member.endpoint)
    view = client.namespace("view/")
    face.do(client.put("closed", "1"))
    face.do(client.close())
    face.do(client.close())
    assert client.closed and view.closed
    for closed in (client, view):
        with pytest.raises(keystead.Closed):
            face.do(closed.get("k"))
    with pytest.raises(keystead.Closed):
        face.do(client.lock("k").lock())


def test_a_deadline_ends_a_call_to_a_member_that_hangs(face, own_member):
    client = face.connect(own_member.endpoint)
    face.do(client.put("k", "v"))
    own_member.pause()
    hasty = client.with_options(deadline="300ms", requires_leader=False)
    with pytest.raises(TimeoutError) as failed:
        face.do(hasty.put("k", "w"))
    assert isinstance(failed.value, keystead.DeadlineExceeded)
    assert failed.value.outcome is keystead.Outcome.UNKNOWN
    own_member.resume()
    assert face.do(client.get("k")).value in (b"v", b"w")
    face.do(client.close())


def test_a_client_can_be_configured_with_the_variables_of_etcdctl(face, member, monkeypatch):
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", member.endpoint.removeprefix("http://"))
    with face.entered(face.connect(None, from_env=True)) as client:
        assert face.do(client.get("nothing")) is None


def test_a_client_without_endpoints_connects_to_a_member_on_this_machine():
    for client in (keystead.Client(lazy=True), keystead.AsyncClient().sync):
        assert client.endpoints == ["http://127.0.0.1:2379"]
        client.close()


def test_both_faces_share_one_connection(keystead_member):
    import asyncio

    async def read(client):
        return await client.get("shared")

    with keystead.Client(keystead_member.endpoint) as client:
        client.put("shared", "yes")
        assert asyncio.run(read(client.aio)).value == b"yes"
        assert client.aio.sync.get("shared").value == b"yes"
    assert client.aio.closed


def test_a_password_is_in_no_repr(member):
    with keystead.Client(member.endpoint, user="ann", password="planted", lazy=True) as client:
        assert "planted" not in repr((client, vars(client)))


def test_every_object_has_a_readable_repr(face, client):
    kind = "" if face.name == "sync" else "Async"
    lease = face.do(client.lease(5))
    face.do(client.put("c/k", "v"))
    registration, resolver = face.do(client.register("s", "a:1")), face.do(client.resolve("s"))
    cache, watch = face.do(client.cache(prefix="c/")), face.do(client.watch("k"))
    for printed, expected in [
        (client.lock("l"), "Lock b'l'"),
        (client.rwlock(b"r"), "RwLock b'r'"),
        (client.semaphore("s", 1), "Semaphore b's'"),
        (client.barrier("b"), "Barrier b'b'"),
        (client.queue("q"), "Queue b'q'"),
        (client.election("e"), "Election b'e'"),
        (lease, f"Lease {lease.lease:x} of 5 s"),
        (registration, "Registration of b's/a:1', registered"),
        (resolver, "Resolver of 1 endpoints"),
        (cache, "Cache of 1 keys"),
        (watch, f"Watch at revision {watch.lag().revision}, connected"),
    ]:
        assert repr(printed) == f"<{kind}{expected}>"
    face.do(registration.withdraw())
    cache.close()
    resolver.close()
    watch.cancel()
    assert "withdrawn" in repr(registration) and "closed" in repr(cache) and "closed" in repr(resolver) and repr(watch)


@pytest.mark.parametrize(
    ("options", "wrong"),
    [
        ({"endpoints": []}, ValueError),
        ({"endpoints": 7}, TypeError),
        ({"endpoints": b"http://127.0.0.1:1"}, TypeError),
        ({"endpoints": "http://127.0.0.1:1", "user": "u"}, TypeError),
        ({"endpoints": "http://127.0.0.1:1", "cert": "c"}, TypeError),
        ({"endpoints": "http://127.0.0.1:1", "deadline": 0}, ValueError),
        ({"endpoints": "http://127.0.0.1:1", "nameservers": ["here"]}, ValueError),
        ({"endpoints": "gopher://127.0.0.1:1"}, keystead.InvalidArgument),
    ],
)
def test_contradictory_options_are_refused(face, options, wrong):
    with pytest.raises(wrong):
        face.connect(**{"endpoints": None} | options)
