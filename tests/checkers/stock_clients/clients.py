"""Starts the clients, and collects what they report.

One program runs all clients of a library. Its arguments are the TTL, a call's deadline and the time between two calls,
in seconds, and its working directory has the profiles. Each input line `NAME URL...` starts a client, which holds a
lease, watches `TICK`, and puts and gets. A call does not wait for the last one, or slow failures would count less than
fast ones. Each output line is `NAME KIND UNIX_MILLISECONDS MEMBER_ID DETAIL`, with these kinds:

    grant, put, get, renewal   a success; the member is 0 if the library hides it
    failure                    a failed call, with the time at which it began
    event, cached              the version of `TICK` in an event, or in Patroni's cache
    waiting, woken             a quiet client has begun a wait, or has seen the revocation of `GATE_LEASE`
    interruption, loss         a stream has ended and is reopened; the lease, the watch or a wait is gone
    connection                 a new connection; the proxies report these too
"""

import math
import sys
import time
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from subprocess import PIPE
from threading import Event, Thread
from typing import IO, NamedTuple

import proxy
from faults import Fault
from members import Member, oracle

TICK, GATE_LEASE = "/service/db/tick", 1
TTL_SECS, DEADLINE_SECS, INTERVAL_SECS = 20, 5, 1
PROGRAMS = Path(__file__).resolve().parent / "programs"
COMMON = ["clientv3", "jetcd", "grpcio-round_robin", "grpcio-pick_first", "patroni-leader", "patroni-replica"]
ALL = [*COMMON, "clientv3-password", "clientv3-quiet", "grpcio-never_resumes", "keystead"]
# A late client is a direct one that starts during the fault.
ROUTES = {"direct": ALL, "proxied": ALL, "delayed": COMMON, "late": COMMON}
# The delayed proxy keeps choosing an unready member for this long, as with the three failed probes of the Helm chart.
PROXY_DELAY_SECS = 6


class Report(NamedTuple):
    at: float
    kind: str
    member: int
    detail: str
    received: float


@dataclass
class Client:
    name: str
    route: str
    reports: list[Report] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.library, self.is_quiet = self.name.partition("-")[0], self.name == "clientv3-quiet"
        self.is_direct = self.route in ("direct", "late")
        self.uses_all_members = self.name in ("clientv3", "jetcd", "grpcio-round_robin") and self.is_direct

    def __str__(self) -> str:
        return f"{self.name}/{self.route}"

    def select(self, *kinds: str, since: float = 0) -> list[Report]:
        return [it for it in self.reports if it.kind in kinds and it.at >= since]

    def losses(self, what: str) -> list[Report]:
        return [it for it in self.select("loss") if it.detail.lower().startswith(what)]

    def has_seen(self, version: int, by: float = math.inf) -> bool:
        return any(it.at <= by and int(it.detail) >= version for it in self.select("event", "cached"))

    def unfinished(self, version: int) -> int:
        """How many of its watches and waits have not seen the last write."""
        return len(self.select("waiting")) - len(self.select("woken")) if self.is_quiet else 1 - self.has_seen(version)

    def members(self, since: float = 0) -> set[int]:
        return {it.member for it in self.select("put", "get", since=since)}

    def has_started(self, member: int | None) -> bool:
        return bool(self.select("waiting") or (self.select("event", "cached") and self.works(member=member)))

    def works(self, since: float = 0, member: int | None = None) -> bool:
        """Whether its calls and renewals have had a response, from `member` if that is given."""
        kinds = {"renewal"} if self.name == "patroni-replica" else {"renewal", "put", "get"}
        return kinds == {it.kind for it in self.select(*kinds, since=since) if not member or it.member in (0, member)}


class Clients:
    def __init__(self, fault: Fault, patience: int) -> None:
        self._cluster, self._bad, self._inputs = fault.cluster, fault.bad, {}
        self.started: list[Client] = []
        # Until this is set, only the bad member is reachable, so that all streams begin there.
        self.unpinned = Event()
        commands = {it: [sys.executable, "-B", f"{PROGRAMS}/with_{it}.py"] for it in ("grpcio", "patroni", "keystead")}
        commands["jetcd"] = [
            "java",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-XX:-UsePerfData",
            "-noverify",
            "Jetcd",
        ]
        commands["clientv3"] = [str(oracle("stockclient"))]
        times = [str(it * patience) for it in (TTL_SECS, DEADLINE_SECS, INTERVAL_SECS)]
        for library, command in commands.items():
            process = fault.scope.spawn(library, *command, *times, cwd=fault.cluster.directory, stdin=PIPE, stdout=PIPE)
            self._inputs[library] = process.stdin
            Thread(target=self._collect, args=[process.stdout], daemon=True).start()
        fault.scope.callback(self._save_reports)

    def start(self, *routes: str) -> None:
        for client in (Client(name, route) for route in routes for name in ROUTES[route]):
            if "password" in self._cluster.logins or "password" not in client.name:
                self.started.append(client)
                print(client, *self._endpoints(client), file=self._inputs[client.library], flush=True)

    def _endpoints(self, client: Client) -> list[str]:
        """The bad member comes first. A direct client has one port for each member, which counts its connections."""
        members = sorted(self._cluster.primary + self._cluster.standby, key=lambda it: it is not self._bad)

        def choose(fixed: Member | None) -> Member | None:
            known_until = time.time() - (PROXY_DELAY_SECS if client.route == "delayed" else 0)
            member = fixed or next((it for it in members if it.is_ready or it.last_ready > known_until), None)
            client.reports.append(Report(time.time(), "connection", 0, member.name if member else "", time.time()))
            if member is self._bad or self.unpinned.is_set():
                return member
            return fixed if fixed and self.unpinned.wait() else None

        if client.library == "patroni" and client.is_direct:
            # It would replace other addresses with those in the member list.
            return [it.url for it in members]
        choices = [partial(choose, it) for it in members] if client.is_direct else [partial(choose, None)]
        return [f"{self._cluster.scheme}://{proxy.listen(self._cluster.scope, it)}" for it in choices]

    def _collect(self, output: IO[str]) -> None:
        for line in output:
            name, kind, at_ms, member, detail = line.split(" ", 4)
            if "requested lease not found" in detail:
                kind, detail = "loss", f"lease: {detail}"
            client = next(it for it in self.started if str(it) == name)
            client.reports.append(Report(int(at_ms) / 1000, kind, int(member), detail.strip(), time.time()))

    def _save_reports(self) -> None:
        for client in self.started:
            lines = (f"{it.at:.2f} {it.kind} {it.member:x} {it.detail}\n" for it in sorted(client.reports))
            (self._cluster.scope.logs / f"{client.name}-{client.route}.txt").write_text("".join(lines))
