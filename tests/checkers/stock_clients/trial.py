"""Runs one scenario on one server, with all clients at once, and records what happens. It judges nothing."""

import contextlib
import fcntl
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from clients import DEADLINE_SECS, GATE_LEASE, TICK, TTL_SECS, Client, Clients
from deployments import DEPLOYMENTS
from faults import Fault, admin
from scenarios import Scenario
from scope import Scope
from testbed import until

from keystead import KeysteadError

PROBE_TIMEOUT_SECS = 3
# A fault starts about this long before a renewal of Patroni, whose dials depend on how long it has to retry.
RENEWAL_LEAD_SECS = 1.5
# The late clients start this long after the fault.
LATE_SECS = 12
# gRPC's backoff grows to about 20 s during a lasting fault.
RETURN_SECS = 30


@dataclass
class Trial:
    scenario: Scenario
    # Multiplies every duration.
    patience: int
    clients: list[Client] = field(default_factory=list)
    # When the fault was started, was in effect, was about to end, and had ended.
    began: float = 0
    entered: float = 0
    leaving: float = 0
    left: float = 0
    # From then until `leaving`, the bad member was running but not ready, and a healthy one was ready.
    noticed: float | None = None
    kills: list[float] = field(default_factory=list)
    # For each victim, the time from `left` until it was ready again, in ascending order.
    return_secs: list[float] = field(default_factory=list)
    # The member that serves again afterwards.
    returned: int | None = None
    # When each version of the watched key was written.
    ticks: dict[int, float] = field(default_factory=dict)

    def run(self, binary: Path, logs: Path) -> None:
        scenario = self.scenario
        settings: dict[str, object] = {"election-timeout": 1000 * self.patience}
        settings["prefer-failover"] = scenario.prefers_failover
        with Scope(logs) as scope, (logs.parents[1] / "starting").open("w") as turn:
            # Only the start takes much CPU, so concurrent trials take turns with it.
            fcntl.flock(turn, fcntl.LOCK_EX)
            fault = scenario.fault(DEPLOYMENTS[scenario.deployment](scope, binary), scenario.target, settings)
            fault.prepare()
            clients = Clients(fault, self.patience)
            self.clients, self.kills = clients.started, fault.kills
            for member in fault.cluster.primary + fault.cluster.standby:
                scope.repeat(0.5, partial(member.probe, PROBE_TIMEOUT_SECS * self.patience))
            stop_ticking = scope.repeat(0.5 * self.patience, partial(self._tick, fault), KeysteadError)

            admin(fault.healthy).lease(3600, id=GATE_LEASE)
            self._start(fault, clients)
            turn.close()
            self._compact(fault)
            self._suffer(fault, clients)
            self._recover(fault)
            stop_ticking()
            until(partial(self._tick, fault), "a last write", 60, ignoring=KeysteadError)
            fault.cluster.run(f"lease revoke {GATE_LEASE:x}", [fault.healthy.url])
            self._wait_for_each(lambda it: it.unfinished(max(self.ticks)) <= len(it.losses("watch")))

    def _tick(self, fault: Fault) -> int:
        put = admin(fault.healthy).put(TICK, "", prev_kv=True)
        self.ticks[put.prev_kv.version + 1 if put.prev_kv else 1] = time.time()
        return int(put.revision)

    def _start(self, fault: Fault, clients: Clients) -> None:
        until(lambda: all(it.is_ready for it in fault.cluster.primary), "the probes")
        if not fault.serves_before:
            clients.unpinned.set()
        clients.start("direct", "proxied", "delayed")
        first = fault.bad.id() if fault.serves_before else None
        for client in self.clients:
            until(partial(client.has_started, first), f"{client} to start", 60 * self.patience, pause_secs=0.3)
        clients.unpinned.set()

    def _compact(self, fault: Fault) -> None:
        balancing = [it for it in self.clients if it.uses_all_members]
        until(lambda: all(len(it.members()) >= 3 for it in balancing), "calls to all members", pause_secs=0.3)

        # Only the quiet clients have seen nothing since this revision.
        revision, version = self._tick(fault), max(self.ticks)
        until(lambda: all(it.is_quiet or it.has_seen(version) for it in self.clients), "an event", pause_secs=0.3)
        admin(fault.healthy).compact(revision)
        assert not any(it.select("loss") for it in self.clients), "a client has failed before the fault"

    def _suffer(self, fault: Fault, clients: Clients) -> None:
        period = TTL_SECS * self.patience / 3
        time.sleep(period - (time.time() + RENEWAL_LEAD_SECS) % period)
        if fault.serves_before:
            fault.bad.wait_for_probe()
        self.began = time.time()
        fault.enter()
        self.entered, is_late_due = time.time(), self.scenario.must_move_clients
        while (elapsed := (time.time() - self.entered) / self.patience) < self.scenario.secs:
            if fault.bad.is_ready or fault.bad.process.poll() is not None:
                self.noticed = None
            elif fault.healthy.is_ready and elapsed >= fault.notice_secs:
                self.noticed = self.noticed or time.time()
            if is_late_due and elapsed >= LATE_SECS:
                clients.start("late")
                is_late_due = False
            time.sleep(0.1)
        self.leaving = time.time()
        fault.leave()
        self.left = time.time()

    def _recover(self, fault: Fault) -> None:
        if fault.serves_after:
            until(lambda: self._note_returns(fault), "the members to return", 90, pause_secs=0.05)
            self.returned = fault.bad.id()
        # The calls that began during the fault end in this time.
        time.sleep(max(0, self.left + DEADLINE_SECS * self.patience - time.time()))
        self._wait_for_each(lambda it: it.is_quiet or it.losses("lease") or self.has_recovered(it))

    def _note_returns(self, fault: Fault) -> bool:
        """Times the victims that are newly ready, and returns whether all are."""
        ready = sum(it.last_ready > self.left for it in fault.victims)
        self.return_secs += [time.time() - self.left] * (ready - len(self.return_secs))
        return ready == len(fault.victims)

    def _wait_for_each(self, condition: Callable[[Client], object]) -> None:
        with contextlib.suppress(TimeoutError):
            until(lambda: all(map(condition, self.clients)), limit_secs=RETURN_SECS * self.patience, pause_secs=0.3)

    def has_recovered(self, client: Client) -> bool:
        must_return = client.uses_all_members and self.returned and self.scenario.must_move_clients
        return client.works(self.left) and (not must_return or self.returned in client.members(self.left))
