"""Three members, and the checker's own view of the lock's queue."""

import contextlib
import os
import subprocess
import threading
import time

import testbed
from journal import Attempt, Journal

import keystead

LOCK = "checked"


class Cluster(testbed.Cluster):
    """The members of Keystead, or of the etcd that `binary` specifies. They stop when this process exits."""

    def __init__(self, binary: str | None, journal: Journal) -> None:
        super().__init__(3, binary=binary)
        self.start()
        self._client = keystead.Client(self.endpoints, deadline=2)
        threading.Thread(target=self._observe, args=[journal], daemon=True).start()

    def leader(self) -> testbed.Member:
        """Returns the leader, or the first member if there is none."""
        for member in self.members:
            with contextlib.suppress(keystead.KeysteadError), keystead.Client(member.endpoint) as client:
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
