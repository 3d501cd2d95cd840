"""Runs `keystead xds` and other programs until an `ExitStack` closes."""

import json
import os
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any
from urllib.request import urlopen

from testbed import free_port

KEYSTEAD = os.environ["KEYSTEAD_BIN"]
REPOSITORY = Path(__file__).resolve().parents[3]
CALLERS = Path(__file__).resolve().parent / "callers"
GRPC_CALLERS = {
    "grpcio": [sys.executable, "-B", f"{CALLERS}/caller.py"],
    "node": ["node", f"{CALLERS}/caller.js"],
    "go": ["go-caller"],
    "java": ["java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Djavax.net.ssl.trustStore=ca.jks", "Caller"],
}


def printed(language: str) -> str:
    """The manual's code block in this language."""
    return (REPOSITORY / "docs/xds.md").read_text().split(f"```{language}\n")[1].split("```")[0]


def keystead(*arguments: str | Path) -> bool:
    return subprocess.run([KEYSTEAD, *arguments], stdout=subprocess.DEVNULL, timeout=120).returncode == 0


def spawn(stack: ExitStack, *command: str | Path, **options: Any) -> subprocess.Popen[str]:
    process = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *command], text=True, **options)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


class Xds:
    def __init__(self, stack: ExitStack, *options: str, address: str | None = None) -> None:
        self.address = address or f"127.0.0.1:{free_port()}"
        self._http, unused = (f"127.0.0.1:{free_port()}" for _ in range(2))
        self._options = [*options, f"--listen={self.address}", f"--http={self._http}", f"--upstream={unused}"]
        self._stack, self._log = stack, stack.enter_context(TemporaryFile("a+"))  # noqa: SIM115
        stack.callback(lambda: print(self.log()))
        self._start()

    def restart(self) -> None:
        self._process.terminate()
        assert self._process.wait(60) == 0
        self._start()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def get(self, path: str) -> str:
        with urlopen(f"http://{self._http}{path}", timeout=60) as response:
            return str(response.read(), "utf-8")

    def metric(self, name: str) -> float:
        return float(self.get("/metrics").split(f"\nkeystead_xds_{name} ")[1].split()[0])

    def log(self) -> str:
        return os.pread(self._log.fileno(), 1 << 20, 0).decode()

    def _start(self) -> None:
        self._process = spawn(self._stack, KEYSTEAD, "xds", *self._options, stdout=subprocess.PIPE, stderr=self._log)
        assert self._process.stdout
        self.bootstrap = json.loads(self._process.stdout.readline())
