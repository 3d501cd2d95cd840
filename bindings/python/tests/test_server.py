"""`keystead.Server`: it returns when the member serves, restarts at the same address, and never outlives the process
that started it.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import signal
import socket
import stat
import subprocess
import sys
import tempfile
import textwrap
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from testbed import free_port, until

from keystead import AsyncClient, Client, ClientOptions, ConnectOptions, Server, ServerStartError

# A generous limit for a busy machine; no step normally takes a tenth of it.
TIMEOUT_SECS = 60.0


def runs(pid: int) -> bool:
    """Whether the process is running and not a zombie."""
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except (FileNotFoundError, ProcessLookupError):
        return False
    return state != "Z"


def is_gone(pid: int) -> bool:
    """Whether the process is gone, including its zombie."""
    return not Path(f"/proc/{pid}").exists()


def listens(endpoint: str) -> bool:
    host, port = endpoint.removeprefix("http://").split(":")
    try:
        socket.create_connection((host, int(port)), timeout=TIMEOUT_SECS).close()
    except ConnectionRefusedError:
        return False
    return True


def run_python(program: str, temporary: Path) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-c", textwrap.dedent(program)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=os.environ | {"TMPDIR": str(temporary)},
    )


@pytest.fixture
def temporary() -> Iterator[Path]:
    """A temporary directory for programs that are killed and cannot delete their own."""
    with tempfile.TemporaryDirectory() as directory:
        yield Path(directory)


def fake_binary(directory: Path, script: str, name: str = "keystead") -> Path:
    path = directory / name
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(path.stat().st_mode | stat.S_IXUSR)
    return path


def test_the_member_serves_inside_the_block_and_is_gone_after_it() -> None:
    with Server() as server:
        pid, endpoint, directory = server.pid, server.endpoint, server.directory
        assert pid is not None
        with server.client() as client:
            client.put("greeting", "hello")
        assert directory.is_dir()
    assert server.pid is None
    assert is_gone(pid)
    assert not listens(endpoint)
    assert not directory.parent.exists()
    assert "ready to serve client requests" in server.log
    with pytest.raises(RuntimeError, match="not started, or is closed"):
        _ = server.endpoint


@pytest.mark.parametrize("how", ["restart", "kill", "stop"])
def test_a_restarted_member_has_the_same_address_and_data(how: str) -> None:
    with Server() as server, server.client() as client:
        pid, endpoint = server.pid, server.endpoint
        client.put("greeting", "hello")
        if how == "restart":
            server.restart()
        else:
            getattr(server, how)()
            assert server.pid is None
            assert not listens(endpoint)
            server.start()
        assert pid is not None
        assert is_gone(pid)
        assert server.endpoint == endpoint
        assert server.pid not in (None, pid)
        with server.client() as another:
            greeting = another.get("greeting")
            assert greeting is not None
            assert greeting.value == b"hello"


def test_starting_a_running_member_does_nothing() -> None:
    with Server() as server:
        pid = server.pid
        assert server.start() is server
        assert server.pid == pid


def test_a_member_that_died_has_no_pid_and_can_be_started_again() -> None:
    with Server() as server:
        assert server.pid is not None
        os.kill(server.pid, signal.SIGKILL)
        until(lambda: server.pid is None, "the member is dead")
        server.start()
        assert listens(server.endpoint)


def test_a_given_data_directory_is_kept_and_can_be_used_again(tmp_path: Path) -> None:
    data = tmp_path / "data"
    with Server(data) as server, server.client() as client:
        assert server.directory == data
        client.put("greeting", "hello")
    assert data.is_dir()
    with Server(data) as server, server.client() as client:
        greeting = client.get("greeting")
        assert greeting is not None


async def test_async_with_does_not_block_the_event_loop() -> None:
    ticks = 0

    async def tick() -> None:
        nonlocal ticks
        while True:
            ticks += 1
            await asyncio.sleep(0.001)

    ticking = asyncio.create_task(tick())
    async with Server() as server:
        assert ticks > 3, "the event loop must run while the member starts"
        pid = server.pid
        async with server.async_client() as client:
            await client.put("greeting", "hello")
    ticking.cancel()
    assert pid is not None
    assert is_gone(pid)


async def test_a_cancelled_start_leaves_no_member() -> None:
    server = Server()
    starting = asyncio.create_task(server.__aenter__())
    await asyncio.sleep(0)
    starting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await starting
    assert server.pid is None
    with pytest.raises(RuntimeError, match="closed"):
        _ = server.endpoint


def test_servers_that_start_at_the_same_time_get_different_ports() -> None:
    servers = [Server() for _ in range(6)]
    threads = [threading.Thread(target=server.start) for server in servers]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    try:
        assert len({server.endpoint for server in servers}) == len(servers)
        assert all(listens(server.endpoint) for server in servers), "a member must outlive the thread that started it"
    finally:
        for server in servers:
            server.close()


def test_the_port_stays_reserved_while_the_member_is_stopped() -> None:
    with Server() as server:
        server.kill()
        host, port = server.endpoint.removeprefix("http://").split(":")
        with socket.socket() as other, pytest.raises(OSError, match="in use"):
            other.bind((host, int(port)))


@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGTERM])
def test_the_member_stops_when_its_process_is_killed(end: signal.Signals, temporary: Path) -> None:
    program = """
        import keystead, time
        server = keystead.Server().start()
        print(server.pid, flush=True)
        time.sleep(1000)
    """
    with run_python(program, temporary) as parent:
        assert parent.stdout is not None
        pid = int(parent.stdout.readline())
        assert runs(pid)
        parent.send_signal(end)
        parent.wait()
        until(lambda: not runs(pid), "the member has ended")


@pytest.mark.parametrize("ending", ["", "del server; import gc; gc.collect(); input()", "raise SystemExit(3)"])
def test_the_member_stops_with_its_last_reference_or_the_interpreter(ending: str, temporary: Path) -> None:
    program = f"""
        import keystead
        server = keystead.Server().start()
        print(server.pid, server.directory, flush=True)
        {ending}
    """
    with run_python(program, temporary) as parent:
        assert parent.stdout is not None
        pid, directory = parent.stdout.readline().split()
        until(lambda: not runs(int(pid)), "the member has ended")
        until(lambda: not Path(directory).parent.exists(), "its directory is gone")


def test_a_forked_child_neither_stops_the_member_nor_keeps_it_running(temporary: Path) -> None:
    program = """
        import os, sys, time
        import keystead
        server = keystead.Server().start()
        child = os.fork()
        if child == 0:
            assert server.pid is None
            assert server.endpoint
            server.close()
            os._exit(0) if sys.stdin.readline() else time.sleep(1000)
        print(server.pid, child, flush=True)
        os.kill(server.pid, 0)
        time.sleep(1000)
    """
    with run_python(program, temporary) as parent:
        assert parent.stdout is not None
        pid, child = map(int, parent.stdout.readline().split())
        assert runs(pid)
        try:
            parent.kill()
            until(lambda: not runs(pid), "the member ends though the child lives")
            assert runs(child)
        finally:
            os.kill(child, signal.SIGKILL)


def test_a_member_that_fails_to_start_is_reported_with_its_log() -> None:
    server = Server(arguments=["--heartbeat-interval=0"])
    with pytest.raises(ServerStartError, match="ended with 1") as raised:
        server.start()
    assert "--heartbeat-interval must be >0" in raised.value.log
    assert "--heartbeat-interval must be >0" in str(raised.value)
    assert server.pid is None
    server.close()


def test_a_member_that_is_not_ready_in_time_is_killed(tmp_path: Path) -> None:
    binary = fake_binary(tmp_path, "echo $$; exec sleep 1000")
    # Enough for the script to say who it is.
    server = Server(binary=binary, start_timeout=3)
    with pytest.raises(ServerStartError, match=r"does not serve after 3 s") as raised:
        server.start()
    assert is_gone(int(raised.value.log))
    server.close()


def test_the_member_gets_the_given_arguments_and_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ETCD_NAME", "from the shell")
    with Server(arguments=["--max-txn-ops=3"], environment={"ETCD_MAX_LEARNERS": "2"}) as server:
        assert server.pid is not None
        words = Path(f"/proc/{server.pid}/cmdline").read_bytes().split(b"\0")
        assert b"--max-txn-ops=3" in words
        variables = Path(f"/proc/{server.pid}/environ").read_bytes().split(b"\0")
        assert b"ETCD_MAX_LEARNERS=2" in variables
        assert not any(variable.startswith(b"ETCD_NAME=") for variable in variables)


def test_the_binary_comes_from_the_argument_then_the_variable_then_the_package_then_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def started() -> str:
        server = Server(start_timeout=TIMEOUT_SECS)
        with pytest.raises(ServerStartError) as raised:
            server.start()
        server.close()
        return raised.value.log.strip()

    fake_binary(tmp_path, "echo on PATH; exit 1")
    named = fake_binary(tmp_path, "echo named; exit 1", "named")
    monkeypatch.setenv("KEYSTEAD_BIN", str(named))
    assert started() == "named"
    with pytest.raises(ServerStartError, match="argument"):
        Server(binary=fake_binary(tmp_path, "echo argument; exit 1", "argument")).start()

    monkeypatch.delenv("KEYSTEAD_BIN")
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    wheel = type(sys)("keystead_server")
    monkeypatch.setitem(sys.modules, "keystead_server", wheel)
    wheel.find_keystead = lambda: fake_binary(tmp_path, "echo wheel; exit 1", "wheel")  # type: ignore[attr-defined]
    assert started() == "wheel"
    monkeypatch.setitem(sys.modules, "keystead_server", None)
    assert started() == "on PATH"

    monkeypatch.setenv("PATH", str(tmp_path / "nothing"))
    with pytest.raises(
        FileNotFoundError, match="install the Python package keystead-server from Keystead's repository"
    ):
        Server().start()


def test_an_invalid_binary_is_reported_with_its_path(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(FileNotFoundError, match=r"binary names no program.*/nowhere/keystead"):
        Server(binary="/nowhere/keystead").start()
    monkeypatch.setenv("KEYSTEAD_BIN", "/nowhere/else")
    with pytest.raises(FileNotFoundError, match=r"KEYSTEAD_BIN names no program.*/nowhere/else"):
        Server().start()


def test_invalid_arguments_are_refused_before_the_start() -> None:
    with pytest.raises(TypeError, match="list of words"):
        Server(arguments="--max-txn-ops=3")
    with pytest.raises(ValueError, match="start_timeout"):
        Server(start_timeout=0)


def test_a_member_starts_with_a_long_temporary_directory(tmp_path: Path) -> None:
    long = tmp_path / ("long" * 30)
    long.mkdir()
    program = """
        import keystead
        with keystead.Server() as server:
            print(server.pid, flush=True)
    """
    with run_python(program, long) as started:
        assert started.wait() == 0


def test_client_and_async_client_accept_the_options_of_their_classes(server: Server) -> None:
    """mypy checks the types as well: it reports a `type: ignore` that has nothing to ignore."""
    for kind, options in [(Client, ClientOptions), (AsyncClient, ConnectOptions)]:
        taken = set(inspect.signature(kind).parameters) - {"endpoints"}
        assert taken == set(inspect.get_annotations(ConnectOptions)) | set(inspect.get_annotations(options))
    with server.client(deadline="30s", namespace=b"typed/", lazy=True) as client:
        client.put("k", "v")
    with pytest.raises(TypeError):
        server.client(dead_line="30s")  # type: ignore[call-arg]
    with pytest.raises(TypeError):
        server.client(deadline=[])  # type: ignore[arg-type]
    with pytest.raises(TypeError):
        server.async_client(lazy=True)  # type: ignore[call-arg]


@pytest.mark.parametrize(
    "arguments",
    [
        "--listen-client-urls=http://127.0.0.1:{port}",
        "--listen-client-urls http://0.0.0.0:{port}",
        "--listen-client-urls=http://127.0.0.1:0,http://127.0.0.1:{port}",
        "--listen-client-urls=http://127.0.0.1:{other} -listen-client-urls=http://127.0.0.1:{port},http://127.0.0.1:{other}",
    ],
)
def test_the_endpoint_is_the_one_that_the_arguments_choose(arguments: str) -> None:
    port = free_port()
    with Server(arguments=arguments.format(port=port, other=free_port()).split()) as server, server.client() as client:
        assert [server.endpoint] == client.sync_endpoints() == [f"http://127.0.0.1:{port}"]


def test_the_endpoint_may_be_a_unix_socket(tmp_path: Path) -> None:
    url = f"unix://{tmp_path}/s"
    with Server(arguments=[f"--listen-client-urls={url}"]) as server, server.client() as client:
        assert (server.endpoint, client.get("key")) == (url, None)


def test_a_port_that_only_the_member_would_know_is_refused() -> None:
    with pytest.raises(OSError, match="must not have port 0"):
        Server(arguments=["--listen-client-urls=http://127.0.0.1:0"]).start()
