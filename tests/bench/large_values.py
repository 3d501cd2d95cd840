"""The measurements of `compare --large`: large values, and reads from a cold page cache."""

import signal
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from page_cache import can_evict, evict
from servers import Cluster, Server, commands, new_cluster, without_errors
from table import Figure, collect, print_table

SMALL_BYTES = 256
LARGE_BYTES = 16_384
LISTED_BYTES = 2500
# The values of the list have 610 MB if the store of small values has a million keys.
LISTED_SHARE = 0.244
# Long enough for a server's background work on the last requests, which counts for its CPU.
SETTLE_SECS = 1.5
# Other threads do not work for each put.
THREADS = ("shard", "core", "wal", "flusher")


@dataclass
class Settings:
    seconds: float
    keys: int
    content: str
    scratch: str | None
    is_selected: Callable[[str], bool]


def compare_large_values(settings: Settings, with_etcd: bool) -> None:
    """Prints the table of all figures, and that of Keystead's threads."""
    measurements = [Measurement(name, command, settings) for name, command in commands(with_etcd).items()]
    columns: dict[str, list[Figure]] = {measurement.name: [] for measurement in measurements}
    for name, step in STEPS.items():
        if not settings.is_selected(name):
            continue
        if name.startswith("cold") and not can_evict():
            print(f"skipped {name}: evicting a member's pages needs CAP_SYS_NICE", file=sys.stderr)
            continue
        for measurement in measurements:
            columns[measurement.name] += collect(measurement.name, step(measurement))
    print_table(columns)
    if measurements[-1].threads:
        print_table(measurements[-1].threads)


@dataclass
class Measurement:
    """The steps on one server program. Each has a new cluster."""

    name: str
    command: list[str]
    settings: Settings
    threads: dict[str, list[Figure]] = field(default_factory=dict)

    def puts(self, size: str, value_bytes: int, members: int) -> Iterator[Figure]:
        with new_cluster(self.name, self.command, self.settings.scratch, members) as cluster:
            first = cluster.members[0]
            before = first.thread_cpu_secs()
            cpu_us, calls = self.calls(cluster, "put", f"--value-bytes={value_bytes}")
            after = first.thread_cpu_secs()
        if members == 1:
            self.threads[f"put of {size}"] = [
                Figure(name, (after[name] - before[name]) * 1e6 / calls, "µs") for name in THREADS
            ]
        yield Figure(f"CPU for a put of {size}" + (", sum of three members" if members > 1 else ""), cpu_us, "µs")

    def ranges(self) -> Iterator[Figure]:
        with new_cluster(self.name, self.command, self.settings.scratch, 3) as cluster:
            self.fill(cluster.members[0], 10_000, SMALL_BYTES)
            time.sleep(SETTLE_SECS)
            cpu_us, _ = self.calls(cluster, "range")
        yield Figure("CPU for a linearizable range, sum of three members", cpu_us, "µs")

    def cold_snapshot(self) -> Iterator[Figure]:
        with new_cluster(self.name, self.command, self.settings.scratch) as cluster:
            (member,) = cluster.members
            self.fill(member, self.settings.keys, SMALL_BYTES)
            restart_cold(member)
            took = member.act("snapshot")["elapsed_secs"]
        yield Figure(f"cold snapshot of {self.settings.keys:,} keys of 256 B", took, "s")

    def cold_list(self, is_scattered: bool) -> Iterator[Figure]:
        keys = round(self.settings.keys * LISTED_SHARE)
        with new_cluster(self.name, self.command, self.settings.scratch) as cluster:
            (member,) = cluster.members
            self.fill(member, keys, LISTED_BYTES, *(["--scattered"] if is_scattered else []))
            restart_cold(member)
            file_bytes = member.act("status")["db_size_bytes"]
            # Enough connections that one shares its thread with the list.
            with member.meanwhile("range-serializable", "--keys=1", "--rate=1000", "--connections=64") as reads:
                listed = member.act("list")
        if listed["keys"] != keys:
            sys.exit(f"{self.name} listed {listed['keys']} of {keys} keys")
        if is_scattered:
            yield Figure("the same for keys that were written in a random order", listed["pages"]["p50_ms"], "ms")
        else:
            yield Figure(
                f"database file for {keys * LISTED_BYTES / 1e6:.0f} MB in values of 2.5 KB", file_bytes / 1e6, "MB"
            )
            yield Figure("cold page of 500 such values, median", listed["pages"]["p50_ms"], "ms")
        for title, key in [("99th percentile", "p99_ms"), ("longest", "max_ms")]:
            yield Figure(f"small read during that list, {title}", without_errors(reads)[key], "ms")

    def calls(self, cluster: Cluster, *workload: str) -> tuple[float, int]:
        """Runs 100 clients. Returns the CPU of all members for a call, and the number of calls."""
        before = cluster.cpu_secs()
        options = [f"--seconds={self.settings.seconds}", f"--content={self.settings.content}", "--keys=10000"]
        calls = without_errors(cluster.load("run", *workload, *options))["calls"]
        time.sleep(SETTLE_SECS)
        return (cluster.cpu_secs() - before) * 1e6 / calls, calls

    def fill(self, member: Server, keys: int, value_bytes: int, *more: str) -> None:
        shape = [f"--keys={keys}", f"--value-bytes={value_bytes}", f"--content={self.settings.content}"]
        without_errors(member.load("run", "fill", "--clients=4", *shape, *more))


def restart_cold(member: Server) -> None:
    """The restart empties the member's own caches. etcd reads its whole file at a start, so the eviction follows it."""
    member.stop(signal.SIGTERM)
    member.start()
    evict(member)


STEPS: dict[str, Callable[[Measurement], Iterator[Figure]]] = {
    "put-large": lambda measurement: measurement.puts("16 KB", LARGE_BYTES, 1),
    "three-put-large": lambda measurement: measurement.puts("16 KB", LARGE_BYTES, 3),
    "put-small": lambda measurement: measurement.puts("256 B", SMALL_BYTES, 1),
    "three-range": Measurement.ranges,
    "cold-snapshot": Measurement.cold_snapshot,
    "cold-list": lambda measurement: measurement.cold_list(is_scattered=False),
    "cold-scattered": lambda measurement: measurement.cold_list(is_scattered=True),
}
