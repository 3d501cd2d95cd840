"""Measures a server under the load of etcd's own `benchmark`, for `headline` and `against`."""

import argparse
import base64
import contextlib
import http.client
import json
import math
import os
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from member import SKIPPED, Member, build_oracle, peer_urls
from table import Columns, Figure, in_rounds

KEYS = 1_000_000
VALUE_BYTES = 256
LARGE_BYTES = 16_384
WATCHERS = 1000
# The key that reads ask for.
KEY = "headline"
# Long enough for a server's background work on the last requests, which counts for its CPU.
SETTLE_SECS = 1.5
STEP_TIMEOUT_SECS = 600
# A new member fills its first log segments with zeros, and faults its memory in. After this many large puts, it reuses both.
LARGE_WARM_UP_PUTS = 18_000
# The time of one election is random, so several are measured.
FAILOVERS = 3
# A put is repeated after this time, because etcd holds one that it has sent to a dead leader for 7 s.
PUT_TIMEOUT_SECS = 0.1
TIMED_OUT = "etcdserver: request timed out"


def parse_options(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Parses the command line, with the options that `Measurement` and `costs` read."""
    parser.add_argument("--only", default="", help="only rows with this in their title; a regular expression")
    parser.add_argument("--rounds", type=int, default=3, help="the number of rounds; medians are printed")
    parser.add_argument("--scale", type=float, default=1, help="the share of the keys and requests, to try the script")
    parser.add_argument("--scratch", help="the parent of the data directories; must be on a real disk")
    options = parser.parse_args()
    if options.scale < 0.01 or options.rounds < 1:
        parser.error("--scale must be at least 0.01, and --rounds at least 1")
    try:
        options.only = re.compile(options.only)
    except re.error as error:
        parser.error(f"--only is not a regular expression: {error}")
    return options


def prepare_oracle() -> Path:
    """Returns the directory with etcd's programs, and removes the environment variables that would configure them."""
    oracle = build_oracle()
    if not (oracle / "benchmark").exists():
        print("skipped: etcd's benchmark cannot be built without Go")
        sys.exit(SKIPPED)
    for variable in [name for name in os.environ if name.startswith(("ETCD_", "ETCDCTL_", "KEYSTEAD_PROFILE"))]:
        del os.environ[variable]
    return oracle


def puts(keys: int, value_bytes: int = VALUE_BYTES) -> list[str]:
    """The workload that writes this many keys in turn."""
    return ["put", "--sequential-keys", f"--key-space-size={keys}", "--key-size=8", f"--val-size={value_bytes}"]


@dataclass
class Workload:
    """A row of the table of CPU times. The time is divided by the requests, and by the results of each."""

    title: str
    members: int
    requests: int
    arguments: list[str]
    requests_flag: str = "--total"
    results_per_request: int = 1
    clients: int = 100
    warm_up_requests: int = 0


TRANSACTIONS = ["txn-put", "--key-space-size=10000", f"--val-size={VALUE_BYTES}", "--txn-ops=10"]
WATCHES = ["watch", "--streams=10", f"--watch-per-stream={WATCHERS // 10}", "--put-rate=10000"]
WORKLOADS = [
    Workload("put", 1, 60_000, puts(10_000)),
    Workload("linearizable read", 1, 80_000, ["range", KEY]),
    Workload("transaction of ten puts", 1, 15_000, TRANSACTIONS),
    Workload("keepalive of a lease", 1, 50_000, ["lease-keepalive"]),
    Workload(f"event for one of {WATCHERS:,} watchers", 1, 500, WATCHES, "--put-total", WATCHERS),
    Workload("put of 16 KB", 1, 15_000, puts(10_000, LARGE_BYTES), warm_up_requests=LARGE_WARM_UP_PUTS),
    Workload("put, sum of three members", 3, 30_000, puts(10_000)),
    Workload("put of a single client, sum of three members", 3, 5_000, puts(10_000), clients=1),
    Workload("linearizable read, sum of three members", 3, 60_000, ["range", KEY]),
]


def selected_workloads(options: argparse.Namespace) -> list[Workload]:
    return [workload for workload in WORKLOADS if options.only.search(workload.title)]


@dataclass
class Measurement:
    """The measurements of one server program."""

    name: str
    command: list[str]
    oracle: Path
    options: argparse.Namespace

    def cost(self, workload: Workload) -> Figure:
        """The CPU time of all members for one result. The cluster is new, so that no row depends on another."""
        requests = self.scaled(workload.requests)
        with self.cluster(workload.members) as members:
            # A lone client would otherwise reach the leader only in some rounds.
            targets = members if workload.clients > 1 else [self.leader(members)]

            def send(count: int) -> None:
                arguments = [*workload.arguments, f"{workload.requests_flag}={count}"]
                self.benchmark(targets, *arguments, clients=workload.clients)
                time.sleep(SETTLE_SECS)

            if workload.warm_up_requests:
                send(workload.warm_up_requests)
            before = sum(member.cpu_secs() for member in members)
            send(requests)
            used = sum(member.cpu_secs() for member in members) - before
        return Figure(workload.title, used * 1e6 / (requests * workload.results_per_request), "µs")

    def waits(self, keystead: str) -> Iterator[Figure]:
        """The selected rows of throughput, latency and memory. `keystead` is the binary that saves a snapshot."""
        for size, cluster in [(1, "one member"), (3, "three members")]:
            if self.selects(title := f"puts per second, one client and {cluster}"):
                with self.cluster(size) as members:
                    yield self.lone_puts(title, members)
        for fault, event in [(signal.SIGKILL, "crashes"), (signal.SIGSTOP, "freezes")]:
            if self.selects(title := f"write pause when the leader's process {event}"):
                with self.cluster(3) as members:
                    pauses = [self.write_pause_ms(members, fault) for _ in range(FAILOVERS)]
                yield Figure(title, statistics.median(pauses), "ms")
        yield from self.with_many_keys(keystead)

    def with_many_keys(self, keystead: str) -> Iterator[Figure]:
        keys = self.scaled(KEYS)
        memory, disk = f"anonymous memory with {keys:,} keys", f"database file with {keys:,} keys"
        restart = "restart after kill -9, until the first response"
        maintenance = {
            "slowest put during a compaction": "etcdctl compaction --physical {revision}",
            "slowest put during a defragmentation": "etcdctl defrag",
            "slowest put during `etcdctl snapshot save`": "etcdctl snapshot save {file}",
            "slowest put during `keystead snapshot save`": "{keystead} snapshot save {file}",
        }
        if not any(map(self.selects, [memory, disk, restart, *maintenance])):
            return
        with self.cluster(1) as (member,):
            # A tenth of the keys is written twice, so that compaction has something to remove.
            self.benchmark([member], *puts(keys), f"--total={keys + keys // 10}", clients=1000)
            if self.selects(memory):
                yield Figure(memory, member.memory_bytes("RssAnon") / 1e6, "MB")
            if self.selects(disk):
                yield Figure(disk, self.status(member)["dbSize"] / 1e6, "MB")
            if self.selects(restart):
                yield Figure(restart, restart_secs(member), "s")
            revision = json.loads(self.call(member, "etcdctl", "get", KEY, "--write-out=json"))["header"]["revision"]
            for number, title in enumerate(filter(self.selects, maintenance)):
                # Replacing an earlier snapshot would add work for the disk.
                file = member.directory.with_name(f"snapshot-{number}.db")
                values = {"keystead": Path(keystead).absolute(), "revision": revision, "file": file}
                command = [word.format_map(values) for word in maintenance[title].split()]
                yield Figure(title, self.slowest_put_ms(member, keys, *command), "ms")

    def selects(self, title: str) -> bool:
        return bool(self.options.only.search(title))

    @contextlib.contextmanager
    def cluster(self, size: int) -> Iterator[list[Member]]:
        """A new cluster that serves, and has `KEY`."""
        with contextlib.ExitStack() as cleanup:
            directory = tempfile.TemporaryDirectory(prefix="keystead-bench-", dir=self.options.scratch)
            scratch = Path(cleanup.enter_context(directory))
            peers = peer_urls(self.name, size)
            members = [Member(name, self.command, scratch, peers) for name in peers]
            for member in members:
                cleanup.callback(member.kill)
                member.launch()
            for member in members:
                first_response(member)
            self.call(members[0], "etcdctl", "put", KEY, "v" * VALUE_BYTES)
            yield members

    def scaled(self, count: int) -> int:
        return round(count * float(self.options.scale))

    def lone_puts(self, title: str, members: list[Member]) -> Figure:
        report = self.benchmark([self.leader(members)], *puts(10_000), f"--total={self.scaled(5000)}", clients=1)
        return Figure(title, number_after("Requests/sec", report), more_is_better=True)

    def write_pause_ms(self, members: list[Member], fault: signal.Signals) -> float:
        """Signals the leader, and later restarts it. Returns the time from the signal until a follower responds to a put."""
        time.sleep(SETTLE_SECS)
        leader = self.leader(members)
        follower = next(member for member in members if member is not leader)
        begin = time.monotonic()
        os.kill(leader.pid, fault)
        first_response(follower, "put", PUT_TIMEOUT_SECS)
        elapsed = time.monotonic() - begin
        leader.kill()
        leader.launch()
        first_response(leader)
        return elapsed * 1e3

    def leader(self, members: list[Member]) -> Member:
        return next(member for member in members if self.leads(member))

    def leads(self, member: Member) -> bool:
        status = self.status(member)
        return bool(status.get("leader") == status["header"]["member_id"])

    def status(self, member: Member) -> dict[str, Any]:
        return dict(json.loads(self.call(member, "etcdctl", "endpoint", "status", "--write-out=json"))[0]["Status"])

    def slowest_put_ms(self, member: Member, keys: int, *command: str) -> float:
        """Puts 1,000 keys a second, from a second before a client's command until after its end.

        Returns infinity if a put times out, as on etcd during a long defragmentation.
        """

        def maintain() -> None:
            time.sleep(1)
            self.call(member, *command)

        slowest = 0.0
        with ThreadPoolExecutor(1) as pool:
            maintenance = pool.submit(maintain)
            # `benchmark` ends after a number of requests, not after a time.
            while not maintenance.done():
                report = self.benchmark([member], *puts(keys), "--total=5000", "--rate=1000", may_time_out=True)
                slowest = max(slowest, math.inf if TIMED_OUT in report else number_after("Slowest", report))
            maintenance.result()
        return slowest * 1e3

    def benchmark(self, members: list[Member], *workload: str, clients: int = 100, may_time_out: bool = False) -> str:
        """Runs etcd's `benchmark`, and returns its report."""
        endpoints = ",".join(member.endpoint for member in members)
        options = [f"--endpoints={endpoints}", f"--clients={clients}", f"--conns={min(clients, 10)}", "--precise"]
        report = self.run("benchmark", *workload, *options)
        # etcd's `benchmark` exits with 0 even if requests fail.
        errors = report.partition("Error distribution:")[2].strip().splitlines()
        if "Slowest" not in report or not all(may_time_out and TIMED_OUT in error for error in errors):
            sys.exit(f"requests to {self.name} failed:\n{report[-2000:]}")
        return report

    def call(self, member: Member, program: str, *command: str) -> str:
        """Runs etcdctl or `keystead` as a client of the member."""
        return self.run(program, f"--endpoints={member.endpoint}", f"--command-timeout={STEP_TIMEOUT_SECS}s", *command)

    def run(self, program: str, *arguments: str) -> str:
        """`program` is one of etcd's, or an absolute path."""
        command = [str(self.oracle / program), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=STEP_TIMEOUT_SECS)
        if done.returncode != 0:
            sys.exit(f"{program} failed on {self.name}:\n{done.stderr[-2000:]}")
        return done.stdout


def costs(servers: list[Measurement], options: argparse.Namespace, *, concurrently: bool = False) -> Columns:
    """The selected CPU times. Each row has rounds of its own, because the machine's speed drifts."""
    by_name = {server.name: server for server in servers}

    def row(workload: Workload) -> Columns:
        return in_rounds(
            options.rounds, by_name, lambda name: [by_name[name].cost(workload)], concurrently=concurrently
        )

    rows = [row(workload) for workload in selected_workloads(options)]
    return {name: [figure for cells in rows for figure in cells[name]] for name in by_name}


def number_after(label: str, report: str) -> float:
    return float(report.split(f"{label}:")[1].split()[0])


def restart_secs(member: Member) -> float:
    member.kill()
    begin = time.monotonic()
    member.launch()
    response = first_response(member)
    elapsed = time.monotonic() - begin
    if "kvs" not in json.loads(response):
        sys.exit(f"{member.name} has lost its data")
    return elapsed


def first_response(member: Member, call: str = "range", timeout_secs: float = STEP_TIMEOUT_SECS) -> bytes:
    """Repeats a call for `KEY` until it succeeds. It uses HTTP, because etcdctl reconnects only after a second."""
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
