"""Prepares the testbed's members for faults: each gets a disk of its own, a readiness probe and a relay for its peers."""

import base64
import json
import os
import socket
import ssl
import time
from functools import partial
from http.client import HTTPException
from typing import Any
from urllib.parse import urlsplit
from urllib.request import urlopen

import testbed
from scope import Scope

# The disks are small, so that they fill quickly.
DISK_FLAGS = ["--shards=1", "--wal-segment-bytes=1048576", "--unflushed-limit-bytes=2097152", "--flush-bytes=1048576"]


def issue_certificates(scope: Scope) -> None:
    """Writes a CA, and one certificate for all members and clients."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    ca = "-subj /CN=ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign"
    leaf = "-subj /O=tests -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE"
    scope.run(*f"{new} {ca}".split())
    scope.run(*f"{new} {leaf} -addext subjectAltName=DNS:localhost,IP:127.0.0.1".split())


class Member:
    def __init__(self, scope: Scope, process: testbed.Member, scheme: str) -> None:
        self._scope, self.process, self.is_ready = scope, process, False
        self.last_ready = 0.0
        self.url = process.endpoint.replace("http", scheme)
        self.peer_listener, self._metrics = (f"http://127.0.0.1:{testbed.free_port()}" for _ in range(2))
        self.disk = scope.directory / process.name
        self.disk.mkdir()
        scope.run("mount", "-t", "tmpfs", "-o", "size=200m", "tmpfs", self.disk)
        scope.callback(scope.run, "umount", "--lazy", self.disk)
        scope.enter_context(process)

        ca, cert, key = (scope.directory / name for name in ("ca.crt", "tls.crt", "tls.key"))
        self._tls = ssl.create_default_context(cafile=ca)
        self._tls.load_cert_chain(cert, key)
        self.credentials = [f"cacert={ca}", f"cert={cert}", f"key={key}"] if scheme == "https" else []
        if self.credentials:
            process.flags += [
                f"--trusted-ca-file={ca}",
                f"--cert-file={cert}",
                f"--key-file={key}",
                "--client-cert-auth",
            ]
        process.flags += [
            f"--data-dir={self.disk}/data",
            f"--listen-client-urls={self.url}",
            f"--advertise-client-urls={self.url}",
            f"--listen-peer-urls={self.peer_listener}",
            f"--listen-metrics-urls={self._metrics}",
        ]

    def probe(self, timeout_secs: float) -> None:
        try:
            with urlopen(f"{self._metrics}/readyz", timeout=timeout_secs):
                self.is_ready, self.last_ready = True, time.time()
        except OSError:
            self.is_ready = False

    def post(self, method: str, **fields: object) -> Any:
        """Calls the JSON gateway."""
        body = json.dumps(fields, default=lambda raw: base64.b64encode(raw).decode()).encode()
        try:
            with urlopen(f"{self.url}/v3/{method}", body, timeout=10, context=self._tls) as response:
                return json.load(response)
        except HTTPException as error:
            raise OSError(method) from error

    def command(self, words: str) -> None:
        """Repeats a command of `keystead` until it succeeds."""

        def succeeds() -> bool:
            options = [f"--{it}" for it in (f"endpoints={self.url}", *self.credentials)]
            self._scope.run(os.environ["KEYSTEAD_BIN"], *options, *words.split())
            return True

        testbed.until(succeeds, words, ignoring=OSError, pause_secs=1)

    def identify(self) -> None:
        """Waits until it knows a leader, and sets `id` and `leads`."""

        def knows_leader() -> bool:
            status = self.post("maintenance/status")
            self.id, leader = int(status["header"]["member_id"]), int(status.get("leader", 0))
            self.leads = leader == self.id
            return leader != 0

        testbed.until(knows_leader, f"a leader of {self.process.name}", ignoring=OSError, pause_secs=0.3)


def start(scope: Scope, name: str, scheme: str, flags: list[str], *, etcd: bool = False) -> list[Member]:
    """Starts three members, which reach each other only after `connect`."""
    cluster = testbed.Cluster([f"{name}-{n}" for n in (1, 2, 3)], etcd=etcd, flags=[] if etcd else DISK_FLAGS + flags)
    members = [Member(scope, process, scheme) for process in cluster.members]
    cluster.start(wait=False)
    return members


def connect(scope: Scope, members: list[Member]) -> testbed.Network:
    advertised, listening = [it.process.peer_url for it in members], [it.peer_listener for it in members]
    for url in advertised:
        # A closed network releases its ports in the background.
        bind = partial(socket.create_server, ("127.0.0.1", urlsplit(url).port))
        testbed.until(bind, f"{url} to be free", ignoring=OSError).close()
    return scope.enter_context(testbed.Network(advertised, listening, [it.process.pid for it in members]))
