"""What each client may expect, and the cells in which it cannot."""

import math
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from clients import PROXY_DELAY_SECS, Cell

# To one member in a run. The GOAWAYs cause about 8, and gRPC's backoff after a kill about 5.
MAX_CONNECTIONS = 25


@dataclass
class Timeline:
    deadline_secs: float
    kills: list[float]
    # All clients work. Nothing earlier is checked.
    began: float = 0
    # The state has ended.
    left: float = 0
    # The member that serves again afterwards.
    returned: int | None = None
    # The periods from a fault until it was noticed, with the grace. Calls that overlap one may fail.
    transitions: list[tuple[float, float]] = field(default_factory=list)
    # When each version of the watched key was written.
    ticks: dict[int, float] = field(default_factory=dict)

    def with_grace(self, more_secs: float) -> "Timeline":
        return replace(self, transitions=[(start, end + more_secs) for start, end in self.transitions])

    def is_excused(self, began: float, ended: float) -> bool:
        return began < self.began or any(began <= end and start <= ended for start, end in self.transitions)


def violations(cell: Cell, timeline: Timeline) -> Iterator[tuple[str, str]]:
    """Yields the name of each broken rule, and the evidence."""
    if cell.route == "delayed":
        # gRPC's backoff has grown meanwhile.
        timeline = timeline.with_grace(1.6 * PROXY_DELAY_SECS)

    calls = cell.select("grant", "put", "get", "failure")
    ends = [it.at for it in calls[1:] + calls[-1:]]
    failed = [
        it for it, end in zip(calls, ends, strict=True) if it.kind == "failure" and not timeline.is_excused(it.at, end)
    ]
    if failed:
        yield (
            "calls",
            f"{len(failed)} of {len(calls)} failed, first at {failed[0].at - timeline.began:.1f} s: {failed[0].detail}",
        )

    for what in ("lease", "watch"):
        if loss := next((it for it in cell.select("loss") if it.detail.lower().startswith(what)), None):
            yield what, f"lost at {loss.at - timeline.began:.1f} s: {loss.detail}"

    versions = [int(it.detail) for it in cell.select("event")]
    if versions != list(range(1, len(versions) + 1)):
        yield "events", f"missed or repeated: {versions}"

    for version, written in timeline.ticks.items():
        # A late client starts at the end of the first transition, and takes one call to get its lease.
        due = max(written, timeline.transitions[0][1] + timeline.deadline_secs) if cell.route == "late" else written
        due += timeline.deadline_secs
        if not timeline.is_excused(written, due) and not cell.has_seen(version, due):
            yield "stale", f"the write at {written - timeline.began:.1f} s was not seen by {due - timeline.began:.1f} s"
            break
    if not cell.has_seen(max(timeline.ticks), math.inf):
        yield "stale", "the last write was never seen"

    if (count := connections(cell, timeline)) > MAX_CONNECTIONS:
        yield "connections", f"{count} to one member"

    if not cell.works(timeline.left):
        yield "recovery", "its calls or renewals have stopped"
    elif not has_recovered(cell, timeline):
        yield "return", "it does not use the member again"


def connections(cell: Cell, timeline: Timeline) -> int:
    return max(Counter(it.member for it in cell.select("connection", since=timeline.began)).values(), default=0)


def has_recovered(cell: Cell, timeline: Timeline) -> bool:
    must_return = cell.uses_all_members and timeline.returned
    return cell.works(timeline.left) and (not must_return or timeline.returned in cell.members(timeline.left))


def exception(state: str, cell: Cell, rule: str, timeline: Timeline) -> str | None:
    """Why a cell cannot keep a rule."""
    is_admitted = state == "partitioned" and cell.library in ("jetcd", "grpcio") and cell.is_direct
    if is_admitted and rule not in ("events", "connections"):
        return "without --prefer-failover the member admits Java and C-core clients, for serializable reads"

    if cell.library == "jetcd" and rule in ("watch", "stale") and _kill_has_closed_watch(cell, timeline):
        return "grpc-java may report a killed member as UNKNOWN, after which jetcd does not reopen its watch"

    if state in ("standby", "demoted") and (cell.library, rule) == ("patroni", "stale") and cell.is_direct:
        retry_timeout_secs = 2 * timeline.deadline_secs
        if rule not in dict(violations(cell, timeline.with_grace(retry_timeout_secs))):
            return (
                "when one of Patroni's threads finds the new cluster, the other retries the old one for retry_timeout"
            )
    return None


def _kill_has_closed_watch(cell: Cell, timeline: Timeline) -> bool:
    closed = [it.at for it in cell.select("interruption") if re.fullmatch("watch: .*: channel closed", it.detail)]
    return any(0 <= at - kill < 2 for at in closed for kill in timeline.kills)
