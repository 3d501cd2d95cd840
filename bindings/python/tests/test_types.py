"""Everyday lines run, and pass mypy --strict and pyright, which bindings/python/check runs on this file."""

from typing import assert_type

from keystead import Get, Guard, KeyValue, Server


def test_everyday_lines_need_no_cast(keystead_server: Server) -> None:
    with keystead_server.client() as client:
        visits = client.update_and_get("a", lambda now: str(1 + int(now.text if now else 0)))
        assert assert_type(visits, str) == client.txn(then=[Get("a")]).results[0][0].text
        with client.cache(prefix="a") as cache:
            snapshot = cache.snapshot()
            assert "a" in cache and "a" in snapshot and snapshot.get("a")
            assert assert_type(snapshot["a"], KeyValue).json() == int(visits)
            assert [key.decode() for key in cache] == [key.decode() for key, _ in snapshot.items()]
        with client.config("a", int) as config:
            assert assert_type(config.current, int) == 1
        with client.semaphore("s", 2) as guard:
            assert client.keep_alive(assert_type(guard, Guard)) > 0
