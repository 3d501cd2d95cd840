"""Members and clusters that keystead-bench drives: what `compare`, `kubernetes` and `size` share."""

import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from member import QUOTA_BYTES, Member, build_oracle, built, peer_urls

# What keystead-bench prints.
Report = dict[str, Any]

LEADER_TIMEOUT_SECS = 60
# The time in which a load that runs beside other work connects and warms up.
HEAD_START_SECS = 1


def commands(with_etcd: bool = True) -> dict[str, list[str]]:
    """The commands that start the servers, by name."""
    binary = built("keystead", "KEYSTEAD_BIN")
    ours = {"Keystead": [binary] if Path(binary).name == "etcd" else [binary, "serve"]}
    return {"etcd": [str(build_oracle() / "etcd")]} | ours if with_etcd else ours


def generator(targets: Sequence[Member], measured: Sequence[Member], *arguments: str) -> list[str]:
    """The command that calls `targets`, and reports what the processes of `measured` have used."""
    endpoints = ",".join(server.endpoint for server in targets)
    pids = [f"--pid={server.pid}" for server in measured]
    return [built("keystead-bench", "KEYSTEAD_BENCH_BIN"), f"--endpoint={endpoints}", *pids, *arguments]


def report_of(command: list[str]) -> Report:
    report: Report = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    return report


class Server(Member):
    """A member that keystead-bench drives."""

    def start(self) -> float:
        """Starts the member. Returns the seconds until it responds to a linearizable read."""
        begin = time.monotonic()
        self.launch()
        self.wait_until_ready()
        return time.monotonic() - begin

    def wait_until_ready(self) -> None:
        with subprocess.Popen(generator([self], [], "do", "ready"), stdout=subprocess.PIPE) as reader:
            while self.is_running() and reader.returncode is None:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    reader.communicate(timeout=1)
            reader.kill()
        if reader.returncode != 0:
            sys.exit(f"{self.name} did not start; the end of its log:\n{self.log_end()}")

    def act(self, action: str) -> Report:
        return report_of(generator([self], [], "do", action))

    def load(self, *arguments: str) -> Report:
        return report_of(generator([self], [self], *arguments))

    @contextlib.contextmanager
    def meanwhile(self, *arguments: str) -> Iterator[Report]:
        """Runs a workload during the block. The report is filled when the block ends."""
        command = generator([self], [self], "run", *arguments, "--until-eof")
        report: Report = {}
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            time.sleep(HEAD_START_SECS)
            yield report
            output, _ = process.communicate()
        if process.returncode != 0:
            raise subprocess.CalledProcessError(process.returncode, command)
        report.update(json.loads(output))


class Cluster:
    """A cluster of one program on this machine."""

    def __init__(
        self,
        name: str,
        command: list[str],
        scratch: Path,
        size: int,
        identity: tuple[str, str] | None = None,
        quota_bytes: int = QUOTA_BYTES,
    ) -> None:
        self.name = name
        peers = peer_urls(name, size)
        self.members = [Server(member, command, scratch, peers, identity, quota_bytes) for member in peers]

    def start(self) -> None:
        for member in self.members:
            member.launch()
        for member in self.members:
            member.wait_until_ready()

    def kill(self) -> None:
        for member in self.members:
            member.kill()

    def cpu_secs(self) -> float:
        return sum(member.cpu_secs() for member in self.members)

    def leader(self) -> Server:
        """Waits for a leader and returns it."""
        deadline = time.monotonic() + LEADER_TIMEOUT_SECS
        while time.monotonic() < deadline:
            for member in self.members:
                if member.act("status")["leads"]:
                    return member
            time.sleep(0.05)
        sys.exit(f"{self.name} has no leader")

    def load(self, *arguments: str) -> Report:
        """Runs a load through all members. The reported CPU is their sum."""
        return report_of(generator(self.members, self.members, *arguments))


@contextlib.contextmanager
def new_cluster(
    name: str, command: list[str], parent: str | None, size: int = 1, quota_bytes: int = QUOTA_BYTES, tls: bool = False
) -> Iterator[Cluster]:
    """A cluster that serves during the block. Its files are below `parent`, and are removed afterwards."""
    # Without this, SIGTERM would leave the members and their files behind.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="keystead-bench-", dir=parent) as scratch:
        identity = new_certificate(Path(scratch)) if tls else None
        cluster = Cluster(name, command, Path(scratch), size, identity, quota_bytes)
        try:
            cluster.start()
            yield cluster
        finally:
            cluster.kill()


def new_certificate(directory: Path) -> tuple[str, str]:
    """Returns the files of a certificate and its key."""
    certificate, key = str(directory / "server.crt"), str(directory / "server.key")
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=localhost"
    names = ["-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost"]
    command = ["openssl", *request.split(), *names, "-keyout", key, "-out", certificate]
    subprocess.run(command, check=True, capture_output=True)
    return certificate, key


def without_errors(report: Report) -> Report:
    """Ends the script if calls have failed, because their figures would mislead."""
    if report["errors"]:
        sys.exit(f"{report['errors']} calls failed")
    return report
