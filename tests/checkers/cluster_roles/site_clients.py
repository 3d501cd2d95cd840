"""The applications of two sites. Their profile lists both, and they run through every procedure."""

import subprocess
from pathlib import Path

from fencing import LOCKS
from ledger import FENCED, BrokenRule
from programs import ORACLE, Machine, keystead

SERVICES = "services/"
SERVICE = f"{SERVICES}api"
# Commands take the members on a loaded machine for dead with the default timeouts.
PATIENCE = ["--dial-timeout=15s", "--command-timeout=30s"]


class Client:
    """A program that runs until it exits by itself, and what it has printed since its last start."""

    def __init__(self, name: str, machine: Machine) -> None:
        self.name = name
        self._machine = machine
        self._log = machine.directory / f"{name}.log"
        self._process: subprocess.Popen[str] | None = None
        self._offset = 0

    @property
    def runs(self) -> bool:
        return self._process is not None and self._process.poll() is None

    @property
    def lines(self) -> list[str]:
        return self._log.read_bytes()[self._offset :].decode(errors="replace").splitlines() if self._process else []

    def _start(self, command: list[str]) -> None:
        self._offset = self._log.stat().st_size if self._process else 0
        self._process = self._machine.serve(self.name, command)


class Resolver(Client):
    """Keystead's client, which never gives up."""

    def start(self, profile: Path) -> None:
        self._start(keystead(*PATIENCE, "--profile", profile, "resolve", SERVICE, "--watch"))

    @property
    def address(self) -> str | None:
        return next((line for line in reversed(self.lines) if line.endswith(":80")), None)

    @property
    def is_warned(self) -> bool:
        notices = [line for line in self.lines if "out of date" in line or "connected again" in line]
        return bool(notices) and "out of date" in notices[-1]


class GoWatch(Client):
    """etcdctl. Its watch requires a leader, and it exits when that has ended."""

    def start(self, profile: Path, revision: int, endpoints: list[str] | None = None) -> None:
        listed = ",".join(endpoints or (profile / "endpoints").read_text().split())
        tls = [f"--cacert={profile}/ca.crt", f"--cert={profile}/client.crt", f"--key={profile}/client.key"]
        watch = ["watch", "--prefix", SERVICES, f"--rev={revision}"]
        self._start([str(ORACLE / "etcdctl"), *PATIENCE, f"--endpoints={listed}", *tls, *watch])

    @property
    def is_told(self) -> bool:
        return any("no leader" in line or "has been compacted" in line for line in self.lines)

    def has_seen(self, address: str) -> bool:
        return any(address in line for line in self.lines)


class LockHolder(Client):
    """Holds a lock until it loses it, and prints its fencing token."""

    def __init__(self, name: str, machine: Machine) -> None:
        super().__init__(name, machine)
        self._earlier_token = 0

    def start(self, profile: Path) -> None:
        self._earlier_token = self.token or self._earlier_token
        program = ["sh", "-c", "echo token $ETCD_LOCK_REV; exec sleep 3600"]
        self._start(keystead(*PATIENCE, "--profile", profile, "lock", f"{LOCKS}holder", "--", *program))

    @property
    def token(self) -> int:
        """0 while it waits for the lock."""
        return next((int(line.split()[1]) for line in self.lines if line.startswith("token ")), 0)

    def check_token(self) -> None:
        if 0 < self.token <= self._earlier_token:
            raise BrokenRule(FENCED, f"the lock holder got the token {self.token} after {self._earlier_token}")
