"""A live configuration has the last good value of its key, also in a forked child."""

import asyncio
import gc
import pickle
import sys
import threading
from typing import Any

import pytest
from servers import until
from test_processes import run

import keystead

GEVENT = "from gevent import monkey; monkey.patch_all()"
EVENTLET = "import warnings; warnings.simplefilter('ignore'); import eventlet; eventlet.monkey_patch()"


def state(config: Any) -> tuple[object, type | None]:
    return config.current, config.error and type(config.error)


def test_a_configuration_keeps_its_last_good_value(
    face: Any, client: Any, other: keystead.Client, caplog: pytest.LogCaptureFixture
) -> None:
    parsed: list[bytes] = []

    def parse(value: bytes) -> int:
        parsed.append(value)
        return int(value)

    other.put("workers", "4")
    with face.entered(client.config("workers", parse)) as config:
        assert state(config) == (4, None)
        other.put("workers", "secret")
        until(lambda: state(config) == (4, keystead.InvalidArgument), "rejection")
        assert isinstance(config.error.__cause__, ValueError)
        other.put("workers", "secret")
        other.delete("workers")
        until(lambda: state(config) == (4, keystead.NotFound), "deletion")
        other.put("workers", "8")
        until(lambda: state(config) == (8, None), "new value")
    assert state(config) == (8, keystead.Closed)
    assert parsed == [b"4", b"secret", b"8"]
    assert [message for message in caplog.messages if "workers" in message] == [
        'the configuration "workers" is invalid: ValueError; keeping the current value',
        'the configuration "workers" does not exist; keeping the current value',
    ]


def test_a_bad_first_value_fails_with_its_key_unless_there_is_a_default(
    face: Any, client: Any, other: keystead.Client
) -> None:
    for kind in (keystead.NotFound, keystead.InvalidArgument):
        with pytest.raises(kind, match="workers"):
            face.do(client.config("workers", int))
        with face.entered(client.config("workers", int, default=None)) as config:
            assert state(config) == (None, kind)
        other.put("workers", "many")
    with pytest.raises(TypeError, match="callable"):
        client.config("workers", 4)


def test_a_configuration_with_a_default_starts_during_an_outage(face: Any, server: keystead.Server) -> None:
    with server.client() as admin:
        admin.put("workers", "4")
    server.kill()
    with keystead.Client(server.endpoint, deadline=0.1, lazy=True) as online, pytest.raises(OSError):
        online.config("workers", int, default=1)
    with face.entered(face.connect(server.endpoint, offline_start=True)) as client:
        with pytest.raises(keystead.Unavailable, match="workers"):
            face.do(client.config("workers", int))
        config = face.do(client.config("workers", int, default=1))
        assert state(config) == (1, keystead.Unavailable)
        server.start()
        until(lambda: state(config) == (4, None), "first value")
    until(lambda: state(config) == (4, keystead.Closed), "end with the client")


def test_a_callback_gets_each_good_change_and_keeps_its_configuration_alive(other: keystead.Client) -> None:
    seen: list[int] = []

    def fail(workers: int) -> None:
        seen.append(workers)
        raise RuntimeError("expected by this test")

    other.put("workers", "4")
    other.config("workers", int, on_change=fail)
    gc.collect()
    for value in ("5", "many", "6"):
        other.put("workers", value)
    until(lambda: seen == [5, 6], "callbacks")


def test_an_exit_in_the_parser_or_the_callback_does_not_freeze_the_value(other: keystead.Client) -> None:
    def parse(value: bytes) -> int:
        return int(value) if value.isdigit() else sys.exit("expected by this test")

    other.put("workers", "many")
    # On the caller's thread, it may be the exit of a SIGTERM handler.
    with pytest.raises(SystemExit):
        other.config("workers", parse, default=1)
    other.put("workers", "4")
    with other.config("workers", parse, on_change=sys.exit) as config:
        for value, expected in (("5", (5, None)), ("many", (5, keystead.InvalidArgument)), ("6", (6, None))):
            other.put("workers", value)
            until(lambda expected=expected: state(config) == expected, value)


@pytest.mark.parametrize(
    ("parse", "stored", "expected"),
    [
        *((bool, word, True) for word in (b"true", b"True", b"YES", b"on", b"1\n")),
        *((bool, word, False) for word in (b"false", b"False", b"no", b" off", b"0")),
        *((bool, word, None) for word in (b"", b"2", b"flase")),
        (str, "Zürich".encode(), "Zürich"),
        (str, b"\xff", None),
        (bytes, b"\xff", b"\xff"),
        (float, b"0.5", 0.5),
    ],
)
def test_a_builtin_type_reads_what_its_user_means(
    other: keystead.Client, parse: Any, stored: bytes, expected: object
) -> None:
    other.put("setting", stored)
    with other.config("setting", parse, default=None) as config:
        assert state(config) == (expected, keystead.InvalidArgument if expected is None else None)


def test_a_blocked_callback_shows_in_the_error(other: keystead.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("keystead._config_follower._BLOCKED_SECS", 0.1, raising=False)
    may_return = threading.Event()
    with other.config("workers", int, default=1, on_change=lambda _: may_return.wait(60)) as config:
        other.put("workers", "4")
        until(lambda: state(config) == (4, keystead.DeadlineExceeded), "report")
        may_return.set()
        until(lambda: state(config) == (4, None), "recovery")


@pytest.mark.parametrize(
    ("patch", "ending"),
    [
        ("", "client.put(key, 'fatal')"),
        (GEVENT, "client.put(key, 'fatal')"),
        (GEVENT, "gevent.killall([it for it in gc.get_objects() if type(it) is gevent.Greenlet])"),
    ],
    ids=["thread", "gevent", "killed"],
)
def test_the_end_of_the_updates_shows_in_the_error(keystead_member: Any, prefix: str, patch: str, ending: str) -> None:
    program = f"""
        {patch}
        import gc, gevent, logging, sys, time
        import keystead

        def parse(value):
            if value == b"fatal":
                raise gevent.GreenletExit
            return int(value)

        logging.disable()
        logging.basicConfig()
        client, key = keystead.Client(sys.argv[1], deadline=60), sys.argv[2]
        client.put(key, "4")
        config = client.config(key, parse)
        {ending}
        while config.error is None:
            time.sleep(0.01)
        print(config.current, type(config.error).__name__)
    """
    assert run(program, keystead_member.endpoint, prefix) == ["4", "Closed"]


def test_pickling_a_configuration_fails_with_advice(other: keystead.Client) -> None:
    with other.config("workers", int, default=1) as config, pytest.raises(TypeError, match="pass the client"):
        pickle.dumps(config)


def test_a_dropped_configuration_ends_its_thread(other: keystead.Client) -> None:
    before = set(threading.enumerate())
    config = other.config("workers", int, default=1)
    [thread] = [each for each in set(threading.enumerate()) - before if each.name == "keystead-config"]
    del config
    thread.join(60)
    assert not thread.is_alive()


def test_an_async_callback_runs_on_its_loop_and_the_value_outlives_that(other: keystead.Client) -> None:
    async def open_and_change() -> keystead.AsyncLiveConfig[int]:
        seen: asyncio.Queue[int] = asyncio.Queue()
        config = await other.aio.config("workers", int, default=1, on_change=seen.put)
        await other.aio.put("workers", "4")
        assert await asyncio.wait_for(seen.get(), 60) == 4
        return config

    config = asyncio.run(open_and_change())
    other.put("workers", "8")
    until(lambda: config.current == 8, "change after the loop's end")


@pytest.mark.parametrize("fork", ["os.fork", "ctypes.PyDLL(None).fork"], ids=["python", "c"])
@pytest.mark.parametrize("opening", ["client.config(key, int)", "asyncio.run(client.aio.config(key, int))"])
def test_a_configuration_follows_a_fork(keystead_member: Any, prefix: str, fork: str, opening: str) -> None:
    program = f"""
        import asyncio, ctypes, os, sys, time
        import keystead
        from testbed import until

        client, key = keystead.Client(sys.argv[1], deadline=60), sys.argv[2]
        client.put(key, "4")
        config = {opening}
        # A fork in C does not reset the interpreter's lock, for which no other thread may be waiting.
        time.sleep(0.5)
        if (child := {fork}()) == 0:
            for workers in (5, 6):
                client.put(key, str(workers))
                until(lambda: (config.current, config.error) == (workers, None), "the child's value")
            os._exit(0)
        assert os.waitpid(child, 0)[1] == 0
        until(lambda: config.current == 6, "the parent's value")
    """
    run(program, keystead_member.endpoint, prefix)


# With `--preload`, gunicorn patches each worker after the fork.
@pytest.mark.parametrize(
    ("patch", "patch_in_child"),
    [("", ""), (GEVENT, ""), ("", GEVENT), ("", EVENTLET)],
    ids=["threads", "gevent", "gevent-in-child", "eventlet-in-child"],
)
def test_a_callback_follows_a_fork_without_a_read(
    keystead_member: Any, prefix: str, patch: str, patch_in_child: str
) -> None:
    program = f"""
        {patch}
        import os, sys, time
        import keystead

        client, key, seen = keystead.Client(sys.argv[1], deadline=60), sys.argv[2], []
        client.put(key, "1")
        client.config(key, int, on_change=seen.append)
        if (child := os.fork()) == 0:
            {patch_in_child}
            limit = time.monotonic() + 60
            for workers in (7, 8):
                while workers not in seen:
                    assert time.monotonic() < limit
                    time.sleep(0.01)
                client.put(key, "8")
            os._exit(0)
        client.put(key, "7")
        assert os.waitpid(child, 0)[1] == 0
    """
    run(program, keystead_member.endpoint, prefix)


def test_a_child_has_its_parents_value_during_an_outage(pausable: Any) -> None:
    program = """
        import os, signal, sys
        import keystead
        from servers import stop
        from testbed import until

        client, member = keystead.Client(sys.argv[1], deadline=60), int(sys.argv[2])
        client.put("workers", "4")
        config = client.config("workers", int)
        stop(member)
        if (child := os.fork()) == 0:
            assert config.current == 4 and isinstance(config.error, keystead.Unavailable)
            os.kill(member, signal.SIGCONT)
            client.put("workers", "8")
            until(lambda: (config.current, config.error) == (8, None), "the child's value")
            os._exit(0)
        assert os.waitpid(child, 0)[1] == 0
    """
    run(program, pausable.endpoint, str(pausable.pid))
