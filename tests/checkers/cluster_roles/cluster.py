"""A cluster of one member, Keystead or etcd, as its clients and its operator reach it."""

import json
import shutil
import subprocess
import time

from gateway import Json, prefixed, state_of, transaction
from ledger import PREFIX, PROGRESS, BrokenRule, State, Write
from programs import ORACLE, TIMEOUT_SECS, Machine, http, keystead, metric, run

# No lease expires during a run.
LEASE_TTL_SECS = 36_000
# A short log makes a standby that was away take a snapshot.
SEGMENT_BYTES = 1 << 20


class Cluster:
    def __init__(self, name: str, machine: Machine) -> None:
        self.name = name
        self.is_etcd = False
        # The cluster to which `link` leads. With one, Keystead starts with --standby-of.
        self.source: Cluster | None = None
        self.runs = False
        self.directory = machine.directory / name
        self.quota_bytes = 1 << 30
        self._machine = machine
        self._member = machine.member(name)
        self.endpoint = self._member.endpoint
        self.port = int(self.endpoint.rpartition(":")[2])
        self.link = machine.relay(self.endpoint)

    def __str__(self) -> str:
        return self.name

    @property
    def member_flags(self) -> list[str]:
        """The flags that a restore and the member share."""
        return [
            f"--name={self.name}",
            f"--data-dir={self.directory}",
            f"--initial-cluster={self.name}={self._member.peer_url}",
            f"--initial-advertise-peer-urls={self._member.peer_url}",
        ]

    def start(self) -> None:
        if self.runs:
            return
        self._member.binary = ORACLE / "etcd" if self.is_etcd else None
        self._member.flags = [
            f"--data-dir={self.directory}",
            f"--quota-backend-bytes={self.quota_bytes}",
            *([] if self.is_etcd else [f"--wal-segment-bytes={SEGMENT_BYTES}"]),
            *([f"--standby-of={self.link.address}"] if self.source else []),
        ]
        self._machine.launch(self._member)
        self.runs = True
        deadline = time.monotonic() + TIMEOUT_SECS
        while "leader" not in (self.call("maintenance/status") or {}):
            self.check_process()
            if time.monotonic() > deadline:
                raise BrokenRule(PROGRESS, f"{self} does not start")
            time.sleep(0.05)

    def check_process(self) -> None:
        if self.runs and (code := self._member.poll()) is not None:
            raise BrokenRule(PROGRESS, f"{self} has exited with {code}")

    def kill(self) -> None:
        self._member.kill()
        self.runs = False

    def erase(self) -> None:
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def command(self, *arguments: object) -> list[str]:
        return keystead(f"--endpoints=127.0.0.1:{self.port}", *arguments)

    def standby(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return run(self.command(f"--command-timeout={TIMEOUT_SECS}s", "standby", *arguments))

    def status(self) -> Json:
        """What `standby status` prints. Empty for etcd, and for a cluster that does not run."""
        printed = self.standby("status", "-w", "json").stdout if self.runs and not self.is_etcd else ""
        status: Json = json.loads(printed or "{}")
        return status

    def health(self) -> str:
        """`healthy`, or the reason of the failed health check."""
        code, body = http(self.port, "/health")
        return "healthy" if code == 200 else str(json.loads(body)["reason"]) if code == 503 else "silent"

    def reports_split_brain(self) -> bool:
        return bool(metric(self.port, "keystead_standby_two_primaries"))

    def header(self) -> Json:
        header: Json = (self.call("maintenance/status") or {}).get("header", {})
        return header

    def call(self, method: str, **request: object) -> Json | None:
        """Calls the JSON gateway. Returns `None` if the call has failed."""
        code, body = http(self.port, f"/v3/{method}", json.dumps(request))
        return json.loads(body) if code == 200 else None

    def read(self) -> State | None:
        """Reads as an operator, whom a held standby serves too."""
        request = json.dumps({**prefixed(PREFIX), "serializable": True})
        code, body = http(self.port, "/v3/kv/range", request, headers={"Grpc-Metadata-Keystead-Any-Role": "true"})
        return state_of(json.loads(body)) if code == 200 else None

    def write(self, write: Write, parent: Write) -> bool:
        """Returns whether the write was acknowledged."""
        response = self.call("kv/txn", **transaction(write, parent))
        return bool(response and response.get("succeeded"))

    def grant(self) -> int:
        """Returns a new lease, or 0."""
        return int((self.call("lease/grant", TTL=LEASE_TTL_SECS) or {}).get("ID", 0))

    def has_lease(self, lease: int) -> bool:
        return int((self.call("lease/timetolive", ID=lease) or {}).get("TTL", 0)) >= 0

    def renews(self, lease: int) -> bool:
        return int((self.call("lease/keepalive", ID=lease) or {}).get("result", {}).get("TTL", 0)) > 0
