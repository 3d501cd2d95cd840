"""An application starts while its cluster is down."""

import pytest
from servers import until

import keystead


def test_everything_starts_disconnected_and_becomes_current(face, server):
    with server.client() as admin:
        admin.put("app/k", "v")
    server.kill()

    with face.entered(face.connect(server.endpoint, offline_start=True)) as whole:
        client, events = whole.namespace("app/"), []
        blocking = client if face.name == "sync" else client.sync
        registration = face.do(client.register("api", "a:1"))
        resolver, cache = face.do(client.resolve("api")), face.do(client.cache("k"))
        blocking.watch("k", state_first=True).on_event(events.append)
        candidate = blocking.election("e").lead("me", lambda _, stop: stop.wait())
        assert registration.state.name == "lost" and "not loaded" in repr(cache)
        for read in [resolver.pick, resolver.endpoints, cache.snapshot, lambda: cache.get("k"), lambda: "k" in cache]:
            with pytest.raises(keystead.Unavailable, match="not loaded yet"):
                read()

        server.start()
        assert face.do(resolver.changed([], timeout=60)) == [keystead.Endpoint("a:1")]
        until(lambda: cache.error is None and events and candidate.leads, "recovery")
        assert cache["k"].value == events[0].value == b"v"


def test_a_wrong_password_is_reported_and_a_late_user_is_accepted(server, caplog):
    with server.client(deadline=60) as admin:
        admin.auth.add_user("root", "old")
        admin.auth.grant_role("root", "root")
        admin.auth.enable()

    patient = {"user": "root", "deadline": 60, "dial_timeout": 60}
    with server.client(password="new", offline_start=True, **patient) as client:
        for start in [lambda: client.register("api", "a:1"), lambda: client.resolve("api"), lambda: client.watch("k")]:
            with pytest.raises(keystead.Unauthenticated):
                start()

        server.kill()
        with client.register("api", "a:1"), client.resolve("api") as resolver:
            server.start()
            until(lambda: isinstance(resolver.error, keystead.Unauthenticated), "refusal")
            until(lambda: "refused to update a registration" in caplog.text, "warning")
            with pytest.raises(keystead.Unavailable, match="authentication failed"):
                resolver.pick()

            with server.client(password="old", **patient) as admin:
                admin.auth.change_password("root", "new")
            loaded = resolver.changed([], timeout=60)
            with client.register("api", "b:1"):
                assert len(resolver.changed(loaded, timeout=60)) == 2
