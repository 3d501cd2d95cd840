"""What the demonstration runs on: free ports, processes with logs, and a cluster of three members."""

import contextlib
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TypeVar

import keystead

KEYSTEAD = os.environ.get("KEYSTEAD_BIN", "keystead")
MEMBERS = ["a", "b", "c"]
# Generous, for a busy machine.
LIMIT_SECS = 120

_T = TypeVar("_T")


def until(what: str, condition: Callable[[], _T | None]) -> _T:
    """Waits until `condition` returns a true value, and returns that."""
    deadline = time.monotonic() + LIMIT_SECS
    while time.monotonic() < deadline:
        with contextlib.suppress(keystead.Unavailable, keystead.DeadlineExceeded):
            if found := condition():
                return found
        time.sleep(0.1)
    raise TimeoutError(f"gave up waiting until {what}")


class Stage:
    """Starts the members and any program, in any order. Programs get the endpoints in their environment."""

    def __init__(self, directory: Path, cleanup: contextlib.ExitStack) -> None:
        self.directory = directory
        self._cleanup = cleanup
        self.endpoints = [f"http://127.0.0.1:{self.port()}" for _ in MEMBERS]
        self._members: dict[str, subprocess.Popen[bytes]] = {}

    def start_cluster(self) -> None:
        """Starts the members, and waits for a leader."""
        directory = self.directory
        peers = {name: f"http://127.0.0.1:{self.port()}" for name in MEMBERS}
        cluster = ",".join(f"{name}={peer}" for name, peer in peers.items())
        self._members = {
            url: self.start(
                f"member-{name}",
                [KEYSTEAD, "serve", f"--name={name}", f"--data-dir={directory / name}", f"--initial-cluster={cluster}"],
                [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"],
                [f"--listen-peer-urls={peers[name]}", f"--initial-advertise-peer-urls={peers[name]}"],
            )
            for name, url in zip(MEMBERS, self.endpoints, strict=True)
        }
        self.leader()

    def port(self) -> int:
        """A port that stays reserved. A server may bind it too, because this socket does not listen."""
        reserved = self._cleanup.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        return int(reserved.getsockname()[1])

    def start(self, name: str, *words: list[str]) -> subprocess.Popen[bytes]:
        """Starts the command that the lists of words make up. It is killed at the end."""
        # The user's own variables may be meant for another cluster.
        env = {
            key: value
            for key, value in os.environ.items()
            if not key.startswith(("ETCD_", "ETCDCTL_", "KEYSTEAD_PROFILE"))
        }
        env["ETCDCTL_ENDPOINTS"] = ",".join(self.endpoints)
        command = [word for part in words for word in part]
        with (self.directory / f"{name}.log").open("w") as log:
            process = subprocess.Popen(command, env=env, stdout=log, stderr=log, start_new_session=True)
        self._cleanup.callback(process.wait)
        self._cleanup.callback(process.kill)
        return process

    def has_logged(self, name: str, text: str) -> bool:
        return text in (self.directory / f"{name}.log").read_text()

    def leader(self) -> subprocess.Popen[bytes]:
        """Waits until a member leads, and returns its process."""

        def find() -> subprocess.Popen[bytes] | None:
            return next((member for url, member in self._members.items() if _leads(url)), None)

        return until("the cluster has a leader", find)


@contextlib.contextmanager
def staged() -> Iterator[Stage]:
    """A stage in a temporary directory. After an error it prints the ends of all logs."""
    with TemporaryDirectory() as directory, contextlib.ExitStack() as cleanup:
        try:
            yield Stage(Path(directory), cleanup)
        except Exception:
            for log in sorted(Path(directory).glob("*.log")):
                print(f"--- {log.name}", *log.read_text().splitlines()[-20:], sep="\n")
            raise


def _leads(url: str) -> bool:
    with keystead.Client(url) as member:
        status = member.maintenance.status()
    return status.leader == status.header.member_id
