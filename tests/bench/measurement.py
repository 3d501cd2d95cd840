"""Measures a server under the load of etcd's own `benchmark`."""

import base64
import contextlib
import http.client
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from member import Member, peer_urls
from table import Figure

KEYS = 1_000_000
VALUE_BYTES = 256
LARGE_BYTES = 16_384
WATCHERS = 1000
# The key that reads ask for.
KEY = "headline"
# Long enough for a server's background work on the last requests, which counts for its CPU.
SETTLE_SECS = 1.5
STEP_TIMEOUT_SECS = 600
# The time of one election is random, so several are measured.
FAILOVERS = 3
# A put is repeated after this time, because etcd holds one that it has sent to a dead leader for 7 s.
PUT_TIMEOUT_SECS = 0.1


@dataclass
class Measurement:
    """The measurements of one server program."""

    name: str
    command: list[str]
    oracle: Path
    scale: float
    scratch: str | None

    def costs(self) -> Iterator[Figure]:
        read, large = ["range", KEY], puts(10_000, LARGE_BYTES)
        transaction = ["txn-put", "--key-space-size=10000", f"--val-size={VALUE_BYTES}", "--txn-ops=10"]
        with self.cluster(1) as members:
            yield self.cpu("put", members, 60_000, puts(10_000))
            yield self.cpu("linearizable read", members, 80_000, read)
            yield self.cpu("transaction of ten puts", members, 15_000, transaction)
            yield self.cpu("keepalive of a lease", members, 50_000, ["lease-keepalive"])
            yield self.event_cpu(members)
            yield self.cpu("put of 16 KB", members, 15_000, large)
        with self.cluster(3) as members:
            yield self.cpu("put, sum of three members", members, 30_000, puts(10_000))
            yield self.cpu("linearizable read, sum of three members", members, 60_000, read)

    def waits(self) -> Iterator[Figure]:
        with self.cluster(1) as members:
            yield self.lone_puts("puts per second, one client and one member", members)
        with self.cluster(3) as members:
            yield self.lone_puts("puts per second, one client and three members", members)
            pauses = [self.write_pause_ms(members) for _ in range(FAILOVERS)]
            yield Figure("pause of writes after kill -9 of the leader", statistics.median(pauses), "ms")
        with self.cluster(1) as (member,):
            keys = self.scaled(KEYS)
            # A tenth of the keys is written twice, so that compaction has something to remove.
            self.benchmark([member], *puts(keys), f"--total={keys + keys // 10}", clients=1000)
            yield Figure("anonymous memory with a million keys", member.memory_bytes("RssAnon") / 1e6, "MB")
            yield Figure("restart after kill -9, until the first response", restart_secs(member), "s")
            revision = json.loads(self.etcdctl(member, "get", KEY, "--write-out=json"))["header"]["revision"]
            for work, command in [
                ("a compaction", ["compaction", "--physical", str(revision)]),
                ("a defragmentation", ["defrag"]),
                ("a snapshot", ["snapshot", "save", str(member.directory.with_name("snapshot.db"))]),
            ]:
                yield Figure(f"slowest put during {work}", self.slowest_put_ms(member, keys, *command), "ms")

    @contextlib.contextmanager
    def cluster(self, size: int) -> Iterator[list[Member]]:
        """A new cluster that serves, and has `KEY`."""
        with contextlib.ExitStack() as cleanup:
            scratch = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="keystead-bench-", dir=self.scratch))
            peers = peer_urls(self.name, size)
            members = [Member(name, self.command, Path(scratch), peers) for name in peers]
            for member in members:
                cleanup.callback(member.kill)
                member.launch()
            for member in members:
                first_answer(member)
            self.etcdctl(members[0], "put", KEY, "v" * VALUE_BYTES)
            yield members

    def scaled(self, count: int) -> int:
        return round(count * self.scale)

    def cpu(self, title: str, members: list[Member], requests: int, workload: list[str]) -> Figure:
        """The CPU time of all members for one request of the workload."""
        requests = self.scaled(requests)
        return Figure(title, self.cpu_secs(members, *workload, f"--total={requests}") * 1e6 / requests, "µs")

    def event_cpu(self, members: list[Member]) -> Figure:
        writes = self.scaled(500)
        watchers = ["--streams=10", f"--watch-per-stream={WATCHERS // 10}"]
        used = self.cpu_secs(members, "watch", *watchers, f"--put-total={writes}", "--put-rate=10000")
        return Figure(f"event for one of {WATCHERS:,} watchers", used * 1e6 / (writes * WATCHERS), "µs")

    def cpu_secs(self, members: list[Member], *workload: str) -> float:
        before = sum(member.cpu_secs() for member in members)
        self.benchmark(members, *workload)
        time.sleep(SETTLE_SECS)
        return sum(member.cpu_secs() for member in members) - before

    def lone_puts(self, title: str, members: list[Member]) -> Figure:
        report = self.benchmark([self.leader(members)], *puts(10_000), f"--total={self.scaled(5000)}", clients=1)
        return Figure(title, number_after("Requests/sec", report), more_is_better=True)

    def write_pause_ms(self, members: list[Member]) -> float:
        """Kills the leader, and later restarts it. Returns the time from the signal until a follower answers a put."""
        time.sleep(SETTLE_SECS)
        leader = self.leader(members)
        follower = next(member for member in members if member is not leader)
        begin = time.monotonic()
        leader.kill()
        first_answer(follower, "put", PUT_TIMEOUT_SECS)
        elapsed = time.monotonic() - begin
        leader.launch()
        first_answer(leader)
        return elapsed * 1e3

    def leader(self, members: list[Member]) -> Member:
        return next(member for member in members if self.leads(member))

    def leads(self, member: Member) -> bool:
        status = json.loads(self.etcdctl(member, "endpoint", "status", "--write-out=json"))[0]["Status"]
        return bool(status.get("leader") == status["header"]["member_id"])

    def slowest_put_ms(self, member: Member, keys: int, *command: str) -> float:
        """Puts 1,000 keys a second, from a second before etcdctl's command until after its end."""

        def maintain() -> None:
            time.sleep(1)
            self.etcdctl(member, *command)

        slowest = 0.0
        with ThreadPoolExecutor(1) as pool:
            maintenance = pool.submit(maintain)
            # `benchmark` ends after a number of requests, not after a time.
            while not maintenance.done():
                report = self.benchmark([member], *puts(keys), "--total=5000", "--rate=1000")
                slowest = max(slowest, number_after("Slowest", report))
            maintenance.result()
        return slowest * 1e3

    def benchmark(self, members: list[Member], *workload: str, clients: int = 100) -> str:
        """Runs etcd's `benchmark`, and returns its report."""
        endpoints = ",".join(member.endpoint for member in members)
        options = [f"--endpoints={endpoints}", f"--clients={clients}", f"--conns={min(clients, 10)}", "--precise"]
        report = self.run("benchmark", *workload, *options)
        # It exits with 0 even if requests fail.
        if "Slowest" not in report or "Error distribution" in report:
            sys.exit(f"requests to {self.name} failed:\n{report[-2000:]}")
        return report

    def etcdctl(self, member: Member, *command: str) -> str:
        return self.run(
            "etcdctl", f"--endpoints={member.endpoint}", f"--command-timeout={STEP_TIMEOUT_SECS}s", *command
        )

    def run(self, program: str, *arguments: str) -> str:
        command = [str(self.oracle / program), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=STEP_TIMEOUT_SECS)
        if done.returncode != 0:
            sys.exit(f"{program} failed on {self.name}:\n{done.stderr[-2000:]}")
        return done.stdout


def puts(keys: int, value_bytes: int = VALUE_BYTES) -> list[str]:
    """The workload that writes this many keys in turn."""
    return ["put", "--sequential-keys", f"--key-space-size={keys}", "--key-size=8", f"--val-size={value_bytes}"]


def number_after(label: str, report: str) -> float:
    return float(report.split(f"{label}:")[1].split()[0])


def restart_secs(member: Member) -> float:
    member.kill()
    begin = time.monotonic()
    member.launch()
    answer = first_answer(member)
    elapsed = time.monotonic() - begin
    if "kvs" not in json.loads(answer):
        sys.exit(f"{member.name} has lost its data")
    return elapsed


def first_answer(member: Member, call: str = "range", timeout_secs: float = STEP_TIMEOUT_SECS) -> bytes:
    """Repeats a call for `KEY` until it is answered. It uses HTTP, because etcdctl redials only after a second."""
    request = json.dumps({"key": base64.b64encode(KEY.encode()).decode()})
    deadline = time.monotonic() + STEP_TIMEOUT_SECS
    while member.is_running() and time.monotonic() < deadline:
        connection = http.client.HTTPConnection(member.endpoint, timeout=timeout_secs)
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(connection):
            connection.request("POST", f"/v3/kv/{call}", request)
            response = connection.getresponse()
            if response.status == http.client.OK:
                return response.read()
        time.sleep(0.005)
    sys.exit(f"{member.name} does not answer; the end of its log:\n{member.log_end()}")
