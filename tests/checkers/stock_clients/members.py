"""A process of Keystead or etcd, which starts from a configuration file."""

import json
import os
import re
import signal
import subprocess
import time
import urllib.request
from collections.abc import Mapping
from http.client import HTTPException
from pathlib import Path

from scope import Scope
from testbed import free_port, until

ROOT = Path(__file__).resolve().parents[3]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
BUILT, RESULTS = Path(os.environ.get("KEYSTEAD_BUILT") or TARGET / "debug"), TARGET / "stock-clients"
KEYSTEAD = Path(os.environ.get("KEYSTEAD_BIN") or BUILT / "keystead").absolute()
WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def oracle(program: str) -> Path:
    return _built_by("KEYSTEAD_ORACLE", "tests/oracle/build") / program


def last_release() -> Path:
    return _built_by("KEYSTEAD_EARLIER_BIN", "tests/member/upgrade/build-earlier")


def _built_by(variable: str, script: str) -> Path:
    return Path(os.environ.get(variable) or subprocess.check_output([ROOT / script], text=True).strip()).absolute()


class Member:
    """It has consecutive ports for clients, peers, health checks, and peers that come through a relay."""

    def __init__(self, scope: Scope, file: Path, binary: Path, scheme: str) -> None:
        self._scope, self.file, self.name, self.binary, self.port = scope, file, file.parent.name, binary, free_port(4)
        self.address, self.disk = f"127.0.0.1:{self.port}", scope.directory / self.name
        self.url, self.peer_url, self.relayed_url = (f"{scheme}://127.0.0.1:{self.port + it}" for it in (0, 1, 3))
        self.is_ready, self.last_ready = False, 0.0

    def configure(self, settings: Mapping[str, object]) -> None:
        """Appends to its file, in which the last value of a key applies."""
        self.file.parent.mkdir(parents=True, exist_ok=True)
        with self.file.open("a") as file:
            file.writelines(f"{key}: {json.dumps(value)}\n" for key, value in settings.items())

    def start(self) -> None:
        command = [str(self.binary)] if self.binary.name == "etcd" else [str(self.binary), "serve"]
        self.process = self._scope.spawn(self.name, *command, f"--config-file={self.file}", cwd=self.file.parent)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.process.send_signal(how)
        self.process.wait(120)

    def wait_until_healthy(self) -> None:
        until(lambda: self.process.poll() is not None or self.is_healthy(), f"{self.name}'s health", pause_secs=0.2)
        assert self.process.poll() is None, (self._scope.logs / f"{self.name}.log").read_text()

    def is_healthy(self) -> bool:
        return bool(self._get("health"))

    def probe(self, timeout_secs: float) -> None:
        self.is_ready = bool(self._get("readyz", timeout_secs))
        self.last_ready = time.time() if self.is_ready else self.last_ready

    def wait_for_probe(self) -> None:
        """Returns just after a probe, so that in every trial the proxies take equally long to notice a fault."""
        previous = self.last_ready
        until(lambda: self.last_ready > previous, f"a probe of {self.name}", pause_secs=0.01)

    def leads(self) -> bool:
        return "\netcd_server_is_leader 1" in self._get("metrics")

    def id(self) -> int:
        return int(until(lambda: re.search(r'server_id="(\w+)"', self._get("metrics")), f"{self.name}'s id")[1], 16)

    def _get(self, path: str, timeout_secs: float = 5) -> str:
        try:
            with WITHOUT_PROXY.open(f"http://127.0.0.1:{self.port + 2}/{path}", timeout=timeout_secs) as response:
                return str(response.read().decode())
        except (OSError, HTTPException):
            return ""
