"""Three members, and the checker's own view of the lock's queue."""

import contextlib
import itertools
import os
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from journal import Attempt, Journal

import keystead

LOCK = "checked"
# Below the ports that the system assigns, so that a killed member finds its port free.
PEER_PORTS = range(28_000, 30_000)


class Cluster:
    """The members of Keystead, or of the etcd that `binary` names. They end with this process."""

    def __init__(self, binary: str | None, journal: Journal) -> None:
        peers = {f"m{number}": f"http://127.0.0.1:{port}" for number, port in enumerate(free_ports(3))}
        initial = ",".join(f"{name}={url}" for name, url in peers.items())
        flags = [
            [f"--name={name}", f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}"]
            for name, url in peers.items()
        ]
        self.members = [
            keystead.Server(binary=binary, arguments=[*own, f"--initial-cluster={initial}"]) for own in flags
        ]
        self._starting = ThreadPoolExecutor(len(peers))
        self.start()
        self.endpoints = [member.endpoint for member in self.members]
        self._client = keystead.Client(self.endpoints, deadline=2)
        threading.Thread(target=self._observe, args=[journal], daemon=True).start()

    def start(self) -> None:
        """Starts the members that do not run, together, because each waits for a quorum."""
        list(self._starting.map(keystead.Server.start, self.members))

    def leader(self) -> keystead.Server:
        """Returns the leader, or the first member if there is none."""
        for member in self.members:
            with contextlib.suppress(keystead.KeysteadError, RuntimeError), member.client() as client:
                status = client.maintenance.status()
                if status.leader == status.header.member_id:
                    return member
        return self.members[0]

    def release(self) -> subprocess.Popen[bytes]:
        """Starts the operator's command that takes the lock away."""
        command = [os.environ["KEYSTEAD_BIN"], "--endpoints", ",".join(self.endpoints), "lock", "--release", LOCK]
        return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def key_of(self, attempt: Attempt) -> bytes | None:
        return self._keys().get(attempt.pid)

    def delete(self, key: bytes) -> None:
        self._client.delete(key)

    def _keys(self) -> dict[int, bytes]:
        """The keys in the queue, by the process that made them."""
        clients = [client for queue in self._client.locks(LOCK) for client in queue.holders + queue.waiters]
        return {client.process.pid: client.key for client in clients if client.process}

    def _observe(self, journal: Journal) -> None:
        while True:
            asked = time.monotonic()
            with contextlib.suppress(keystead.KeysteadError):
                keys = self._keys()
                for attempt in journal.attempts:
                    if attempt.done < asked < attempt.vacated and attempt.pid not in keys:
                        attempt.vacated = time.monotonic()
            time.sleep(0.1)


def free_ports(count: int) -> list[int]:
    def is_free(port: int) -> bool:
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return True
        return False

    # Checkers that start together have different process ids, and so try different ports.
    ports = (PEER_PORTS[(os.getpid() * 7 + offset) % len(PEER_PORTS)] for offset in range(len(PEER_PORTS)))
    return list(itertools.islice(filter(is_free, ports), count))
