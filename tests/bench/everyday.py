"""Measures three members under everyday load: none, single requests, and clients that only hold a lock."""

import argparse
import json
import subprocess
import sys
import time
from collections.abc import Iterator

from deployment import Deployment, deploy
from holders import holding, keystead_holders
from member import Member, built
from table import Columns, Figure, in_rounds

RATE = 100
HOLDERS = 3000
# On two cores, etcd does not keep as many with mTLS.
MTLS_HOLDERS = 1000
# One cycle of a holder: two renewals and a progress request.
WINDOW_SECS = 6
SETTLE_SECS = 2
OPERATIONS = {"put": "put", "get": "get", "lock": "lock and unlock"}


def everyday(commands: dict[str, list[str]], options: argparse.Namespace, mtls: bool) -> Columns:
    """The selected rows. Each round has one new cluster of each server."""
    table = "everyday mTLS" if mtls else "everyday plain"
    loads = [load for load in ["idle", *OPERATIONS, "holder"] if options.only.search(f"{table} {load}")]
    seconds = WINDOW_SECS * options.scale
    clients = round((MTLS_HOLDERS if mtls else HOLDERS) * options.scale)

    def measure(name: str) -> Iterator[Figure]:
        with deploy(commands[name], options.scratch, mtls) as cluster:
            time.sleep(SETTLE_SECS)
            for load in loads:
                if load == "idle":
                    yield from idle(cluster, seconds)
                elif load == "holder":
                    yield from holders(cluster, clients, seconds)
                else:
                    yield from requests(cluster, load, round(RATE * seconds))

    return in_rounds(options.rounds if loads else 0, commands, measure)


class Meter:
    """Counts what all members use from now on."""

    def __init__(self, members: list[Member]) -> None:
        self.members = members
        self.before = self.totals()

    def totals(self) -> tuple[float, int]:
        return sum(it.cpu_secs() for it in self.members), sum(it.wake_ups() for it in self.members)

    def per(self, title: str, count: float) -> list[Figure]:
        cpu_secs, wake_ups = (now - before for now, before in zip(self.totals(), self.before, strict=True))
        return [
            Figure(f"CPU per {title}", cpu_secs * 1e6 / count, "µs"),
            Figure(f"thread wake-ups per {title}", wake_ups / count),
        ]


def idle(cluster: Deployment, seconds: float) -> list[Figure]:
    meter = Meter(cluster.members)
    time.sleep(seconds)
    return meter.per("idle second", seconds)


def requests(cluster: Deployment, operation: str, count: int) -> list[Figure]:
    generator = built("keystead-bench", "KEYSTEAD_BENCH_BIN")
    command = [generator, "lone", operation, str(cluster.profile), f"--rate={RATE}", f"--count={count}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        assert process.stdout
        process.stdout.readline()
        meter = Meter(cluster.members)
        report = process.stdout.readline()
        figures = meter.per(OPERATIONS[operation], count)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, command)
    return [*figures, Figure(f"median latency of a {OPERATIONS[operation]}", json.loads(report)["p50_ms"], "ms")]


def holders(cluster: Deployment, count: int, seconds: float) -> list[Figure]:
    def memory_kb() -> float:
        return sum(member.memory_bytes("RssAnon") for member in cluster.members) / 1e3

    before_kb = memory_kb()
    with holding(keystead_holders(), count, cluster.profile) as clients:
        if not clients.acquire():
            sys.exit("the clients did not get their locks")
        # The first cycle includes the creation of the watches.
        time.sleep(SETTLE_SECS + seconds)
        meter = Meter(cluster.members)
        time.sleep(seconds)
        figures = meter.per("lock holder and second", count * seconds)
        if clients.losses:
            sys.exit(f"the clients lost {clients.losses} locks")
        return [*figures, Figure("memory per lock holder", (memory_kb() - before_kb) / count, "kB")]
