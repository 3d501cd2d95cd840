"""The applications in examples/ run under their real servers."""

import contextlib
import fcntl
import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import REPOSITORY, until
from testbed import free_port

import keystead

GUNICORN = ["-m", "gunicorn", "--no-control-socket", "--timeout", "600", "app:app", "--bind"]
APPLICATIONS = {
    "fastapi": ("fastapi", ["app.py"]),
    "flask": ("flask", GUNICORN),
    "flask-preload": ("flask", [*GUNICORN[:-1], "--preload", "--bind"]),
}
# A route that blocks its worker's event loop or hub while the test has locked a file.
DEADLOCK = """
@app.post("/deadlock")
{}def deadlock():
    import fcntl, os
    with open("mutex") as mutex, open(f"blocked-{{os.getpid()}}", "w"):
        fcntl.flock(mutex, fcntl.LOCK_SH)
    return "1"

"""


def ask(address, method, path):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=120)) as connection:
        connection.request(method, path)
        response = connection.getresponse()
        body = response.read()
        assert response.status == 200, body
        return body.decode() if path == "/metrics" else json.loads(body)


def serves(address):
    with contextlib.suppress(ConnectionRefusedError):
        return ask(address, "POST", "/counters/probe")


@pytest.fixture
def address():
    return f"127.0.0.1:{free_port()}"


@contextlib.contextmanager
def running(name, address, directory):
    """Runs a copy of an application that can deadlock, and yields a client. Checks that the application stops cleanly."""
    example, arguments = APPLICATIONS[name]
    shutil.copytree(REPOSITORY / "examples" / example, directory, dirs_exist_ok=True)
    app, log = directory / "app.py", directory / "log"
    route = DEADLOCK.format("async " if example == "fastapi" else "")
    app.write_text(app.read_text().replace("\n@app.post", f"{route}\n@app.post", 1))
    with keystead.Server() as member, member.client() as client, log.open("w") as output:
        process = subprocess.Popen(
            [sys.executable, *arguments, address],
            cwd=directory,
            env=os.environ | {"ETCDCTL_ENDPOINTS": member.endpoint},
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        try:
            until(lambda: process.poll() is not None or (workers(client) == 2 and serves(address)), "start", 180)
            assert process.poll() is None
            yield client
            process.terminate()
            assert process.wait(120) == 0
            assert not client.range(prefix="services/").kvs
            assert not re.search("Traceback|DroppedWarning", log.read_text())
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            print(log.read_text())


def workers(client):
    """The number of healthy registrations."""
    return len(client.range(prefix="services/counter/"))


def reasons(client):
    return [entry.failure.reason for service in client.services() for entry in service.failing]


@pytest.mark.parametrize("name", APPLICATIONS)
def test_an_application_takes_a_lock_and_registers_itself(name, address, tmp_path):
    with running(name, address, tmp_path) as client, ThreadPoolExecutor(8) as pool:
        services = client.resolve("services/counter")
        until(lambda: services.endpoints() == [keystead.Endpoint(address)], "single address")
        with client.lock("locks/a"):
            numbers = [pool.submit(ask, address, "POST", "/counters/a") for _ in range(40)]
            # Two workers have eight waiting requests, so a waiting request blocks no worker.
            until(lambda: len(client.range(prefix="locks/a/")) == 9, "eight waiting requests")
        assert sorted(number.result() for number in numbers) == list(range(1, 41))
        assert client.locks("locks/") == []
        if name != "fastapi":
            until(lambda: ask(address, "GET", "/peers") == [address], "own address among the peers")
            until(lambda: re.search(r'connected\{worker="\d+"\} 1\n', ask(address, "GET", "/metrics")), "metric")


@pytest.mark.parametrize("name", ["fastapi", "flask"])
def test_deadlocked_workers_leave_the_registry_and_return(name, address, tmp_path):
    with running(name, address, tmp_path) as client, ThreadPoolExecutor(2) as pool:
        with (tmp_path / "mutex").open("w") as mutex:
            fcntl.flock(mutex, fcntl.LOCK_EX)
            # A blocked worker accepts no connection, so the second request reaches the other one.
            first = pool.submit(ask, address, "POST", "/deadlock")
            until(lambda: any(tmp_path.glob("blocked-*")), "blocked worker")
            until(lambda: workers(client) == 1, "departure of one worker")
            second = pool.submit(ask, address, "POST", "/deadlock")
            until(lambda: len(list(tmp_path.glob("blocked-*"))) == 2, "second blocked worker")
            until(lambda: reasons(client) == ["the check did not finish within 2s"], "departure of the address")
        assert first.result() == second.result()
        until(lambda: workers(client) == 2, "return of both workers")
