"""Starts the clients, and collects what they report.

One program runs all clients of a library. Its arguments are the TTL and a call's deadline in seconds, and its working
directory has the certificates. Each input line `NAME URL...` starts a client, which holds a lease, watches `TICK`, and
puts and gets in turn. Each output line is `NAME KIND UNIX_MILLISECONDS MEMBER_ID DETAIL`, with these kinds:

    grant, put, get, renewal   a success
    failure                    a failed call, with the time at which it began
    event, cached              the version of `TICK` in an event, or in Patroni's cache
    interruption, loss         a stream has ended and is reopened; the lease or the watch is gone
    connection                 a new connection; the proxies report these too
"""

import os
import sys
import time
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from subprocess import PIPE
from threading import Event, Thread
from typing import IO, NamedTuple

import proxy
from members import Member
from states import State

TICK = b"/service/db/tick"
PROGRAMS = Path(__file__).resolve().parent / "programs"
CLIENTS = ["clientv3", "jetcd", "grpcio-round_robin", "grpcio-pick_first", "patroni-leader", "patroni-replica"]
# A late client is a direct one that starts when the member is in its state already.
ROUTES = ["direct", "late", "proxied", "delayed"]
# The delayed proxy keeps choosing an unready member for this long, as with the three failed probes of the Helm chart.
PROXY_DELAY_SECS = 6


class Report(NamedTuple):
    at: float
    kind: str
    member: int
    detail: str


@dataclass
class Cell:
    client: str
    route: str
    reports: list[Report] = field(default_factory=list)

    @property
    def library(self) -> str:
        return self.client.partition("-")[0]

    @property
    def is_direct(self) -> bool:
        return self.route in ("direct", "late")

    @property
    def uses_all_members(self) -> bool:
        return self.client in ("clientv3", "jetcd", "grpcio-round_robin") and self.is_direct

    def select(self, *kinds: str, since: float = 0) -> list[Report]:
        return [it for it in self.reports if it.kind in kinds and it.at >= since]

    def has_seen(self, version: int, by: float) -> bool:
        return any(it.at <= by and int(it.detail) >= version for it in self.select("event", "cached"))

    def members(self, since: float = 0) -> set[int]:
        return {it.member for it in self.select("put", "get", since=since)}

    def has_started(self, member: int | None) -> bool:
        watches = self.select("cached") or any(member in (None, it.member) for it in self.select("event"))
        return bool(watches) and self.works(member=member)

    def works(self, since: float = 0, member: int | None = None) -> bool:
        """Whether its calls and renewals have had a response, from `member` if that is given."""
        kinds = {"renewal"} if self.client == "patroni-replica" else {"renewal", "put", "get"}
        return kinds == {it.kind for it in self.select(*kinds, since=since) if member in (None, it.member)}


class Clients:
    def __init__(self, state: State, scheme: str, ttl_secs: int, deadline_secs: int) -> None:
        self._state, self._scheme = state, scheme
        self.cells: dict[str, Cell] = {}
        # Until this is set, only the bad member is reachable, so that all streams begin there.
        self.unpinned = Event()
        commands = {
            "clientv3": [f"{os.environ['KEYSTEAD_ORACLE']}/stockclient"],
            "jetcd": ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "Jetcd"],
            "grpcio": [sys.executable, "-B", f"{PROGRAMS}/with_grpcio.py"],
            "patroni": [sys.executable, "-B", f"{PROGRAMS}/with_patroni.py"],
        }
        self._inputs = {}
        for library, command in commands.items():
            with (state.scope.directory / f"{library}.log").open("w") as log:
                process = state.scope.spawn(
                    *command, str(ttl_secs), str(deadline_secs), stdin=PIPE, stdout=PIPE, stderr=log
                )
            self._inputs[library] = process.stdin
            Thread(target=self._collect, args=[process.stdout], daemon=True).start()

    def start(self, route: str) -> None:
        for client in CLIENTS:
            name = f"{client}/{route}"
            cell = self.cells[name] = Cell(client, route)
            print(name, *self._endpoints(cell), file=self._inputs[cell.library], flush=True)

    def _endpoints(self, cell: Cell) -> list[str]:
        """The bad member comes first. A direct client has one port for each member, which counts its connections."""
        bad = self._state.bad
        members = sorted(self._state.members, key=lambda it: it is not bad)

        def choose(fixed: Member | None) -> Member | None:
            known_until = time.time() - (PROXY_DELAY_SECS if cell.route == "delayed" else 0)
            member = fixed or next((it for it in members if it.is_ready or it.last_ready > known_until), None)
            cell.reports.append(Report(time.time(), "connection", member.id if member else 0, ""))
            if member is bad or self.unpinned.is_set():
                return member
            return fixed if fixed and self.unpinned.wait() else None

        if cell.library == "patroni" and cell.is_direct:
            # It would replace other addresses with those in the member list.
            return [it.url for it in members]
        choices = [partial(choose, it) for it in members] if cell.is_direct else [partial(choose, None)]
        return [f"{self._scheme}://{proxy.listen(self._state.scope, it)}" for it in choices]

    def _collect(self, output: IO[str]) -> None:
        for line in output:
            name, kind, at_ms, member, detail = line.split(" ", 4)
            self.cells[name].reports.append(Report(int(at_ms) / 1000, kind, int(member), detail.strip()))
