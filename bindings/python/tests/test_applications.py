"""The applications in examples/ run under their real servers, and docs/python.md shows them as they are."""

import contextlib
import http.client
import json
import os
import re
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import REPOSITORY, until

import keystead

GUNICORN = ["-m", "gunicorn", "--no-control-socket", "app:app", "--bind"]
APPLICATIONS = {
    "fastapi": ("fastapi", ["app.py"]),
    "flask": ("flask", GUNICORN),
    "flask-preload": ("flask", [*GUNICORN[:-1], "--preload", "--bind"]),
}


def ask(address, method, path):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=120)) as connection:
        connection.request(method, path)
        response = connection.getresponse()
        body = response.read()
        assert response.status == 200, body
        return json.loads(body)


def serves(address):
    with contextlib.suppress(ConnectionRefusedError):
        return ask(address, "POST", "/counters/probe")


@pytest.fixture
def address():
    """A port that stays reserved: the application may bind it too, as long as this socket does not listen."""
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@pytest.mark.parametrize("name", APPLICATIONS)
def test_an_application_takes_a_lock_and_registers_itself(name, address, tmp_path):
    folder, arguments = APPLICATIONS[name]
    log = tmp_path / "log"
    with keystead.Server() as member, member.client() as client, log.open("w") as output:
        services = client.resolve("services/counter")
        process = subprocess.Popen(
            [sys.executable, *arguments, address],
            cwd=REPOSITORY / "examples" / folder,
            env=os.environ | {"ETCDCTL_ENDPOINTS": member.endpoint},
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        try:
            until(lambda: process.poll() is not None or (services.endpoints() and serves(address)), "start", 180)
            assert [endpoint.address for endpoint in services.endpoints()] == [address]
            with ThreadPoolExecutor(8) as pool:
                with client.lock("locks/a"):
                    numbers = [pool.submit(ask, address, "POST", "/counters/a") for _ in range(40)]
                    # Two workers have eight waiting requests, so a waiting request blocks no worker.
                    until(lambda: len(client.range(prefix="locks/a/")) == 9, "eight waiting requests")
                assert sorted(number.result() for number in numbers) == list(range(1, 41))
            assert client.locks("locks/") == []
            if folder == "flask":
                until(lambda: ask(address, "GET", "/peers") == [address], "own address among the peers")
            process.terminate()
            assert process.wait(120) == 0
            assert not client.range(prefix="services/").kvs
            assert not re.search("Traceback|DroppedWarning", log.read_text())
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            print(log.read_text())


@pytest.mark.parametrize("file", ["fastapi/app.py", "flask/app.py", "flask/gunicorn.conf.py"])
def test_the_manual_shows_the_application(file):
    code = (REPOSITORY / "examples" / file).read_text().split('"""', 2)[2].strip()
    assert f"```python\n{code}\n```" in (REPOSITORY / "docs/python.md").read_text()
