"""Which fault hits which members, and for how long."""

from typing import NamedTuple

import faults
from faults import Fault, Frozen, Full, Hung, Killed, Lagging, Partitioned

# A member that is left behind ends its watches after this time.
STREAM_PATIENCE_SECS = 30
# Just past that threshold, and twice the clients' TTL.
LASTING_SECS = 40
# Just past the others: a slow sync (1 s), no leader (3 s after the election timeout), a hung WAL or a lag (5 s), and a
# hung store (10 s). A full disk has none.
BRIEF_SECS = {Hung: [2, 7, 12], Partitioned: [7], Frozen: [7], Full: [3]}
# gRPC redials about 5 s after a kill, and again after about 9 s. The election after this outage ends well before the
# later dial. If the two coincided, gRPC's jitter would decide whether a client waits for one more and loses its lease.
OUTAGE_SECS = 5


class Scenario(NamedTuple):
    fault: type[Fault]
    target: str
    secs: int = LASTING_SECS
    deployment: str = "secure"
    prefers_failover: bool = False

    def __str__(self) -> str:
        variant = "-plain" * (self.deployment == "plain") + "-failover" * self.prefers_failover
        return f"{self.fault.__name__.lower()}-{self.target}-{self.secs}s{variant}"

    @property
    def keeps_streams(self) -> bool:
        return self.fault in (Hung, Lagging, Partitioned) and not self.prefers_failover

    @property
    def weight(self) -> int:
        """How many light trials this one counts as. A second cluster or a bulk writer needs more CPU."""
        return 2 if issubclass(self.fault, (faults.Demoted, Lagging)) else 1

    @property
    def must_move_clients(self) -> bool:
        """Whether a running member cannot serve for long, while others can."""
        return self.secs == LASTING_SECS and self.target != "all" and self.fault not in (Frozen, Killed)


def _lasting(fault: type[Fault], *, prefers_failover: bool = False) -> list[Scenario]:
    pairs = [("follower", "plain"), ("follower" if fault is Lagging else "leader", "secure")]
    return [Scenario(fault, target, LASTING_SECS, deployment, prefers_failover) for target, deployment in pairs]


SCENARIOS: list[Scenario] = []
for fault, durations in BRIEF_SECS.items():
    SCENARIOS += [Scenario(fault, target, secs) for secs in durations for target in ("follower", "leader", "all")]
    SCENARIOS += [*_lasting(fault), Scenario(fault, "all")]
SCENARIOS += [Scenario(faults.Restarted, "all", 0), Scenario(Killed, "all", OUTAGE_SECS)]
SCENARIOS += [Scenario(Lagging, "follower", 7)]
for fault in (Killed, Lagging, faults.Starting, faults.Damaged, faults.Standby, faults.Demoted):
    SCENARIOS += _lasting(fault)
for fault in (Hung, Partitioned, Lagging):
    SCENARIOS += _lasting(fault, prefers_failover=True)
