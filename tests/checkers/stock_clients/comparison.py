"""Counts the harm that trials have done, and decides where the working tree is worse than a control.

Each kind of client is compared by itself, so that one's gain cannot hide another's loss.
"""

from collections.abc import Iterator
from fractions import Fraction
from statistics import mean

from clients import ALL, DEADLINE_SECS, Client
from faults import Full, Hung, Killed, Lagging, Starting
from rules import has_dropped_watch
from scenarios import STREAM_PATIENCE_SECS, Scenario
from trial import Trial

CALLS, WATCHES, LEASES, DIALS = MEASURES = ["failed calls", "ended watches and waits", "lost leases", "dials"]
# Elections and backoffs are random, so two runs on one server differ: by this much for each client, and by this factor.
# A kind of client that loses no watch or lease on the control must lose none.
NOISE = {CALLS: (2, 1.25), WATCHES: (0, 2), LEASES: (0, 1.5), DIALS: (2, 1.25)}
# The restart time is judged only after all members were killed, so it has no column in the table.
RESTART = "restart time"
# The time from a restart until a member is ready varies by this much between runs: the election's timer is random.
RESTART_NOISE_SECS = 0.9


def count(measure: str, trials: list[Trial], name: str | None = None) -> Fraction:
    """The mean over the trials of one scenario on one server."""
    total = sum(_harm(it, trial)[measure] for trial in trials for it in trial.clients if name in (None, it.name))
    return Fraction(total, len(trials))


def _harm(client: Client, trial: Trial) -> dict[str, int]:
    failed = [it.at - trial.began for it in client.select("failure", since=trial.began)]
    # Patroni waits for each call, so its failures count once per `retry_timeout`, however fast they are.
    rounds = {at // (2 * DEADLINE_SECS * trial.patience) for at in failed}
    return {
        CALLS: len(rounds if client.library == "patroni" else failed),
        WATCHES: 0 if has_dropped_watch(client, trial) else client.unfinished(max(trial.ticks)),
        LEASES: bool(client.losses("lease")),
        DIALS: len(client.select("connection", since=trial.began)),
    }


def worse(measure: str, ours: list[Trial], control: list[Trial]) -> Iterator[str]:
    """The kinds of clients that are worse off."""
    each, factor = NOISE[measure]
    for name in ALL:
        noise = each * sum(it.name == name for it in ours[0].clients)
        if count(measure, ours, name) > Fraction(factor) * count(measure, control, name) + noise:
            yield name


def restart_delay(ours: list[Trial], control: list[Trial]) -> float | None:
    """How much longer than on the control a member takes to become ready after all restart, if that exceeds the noise.

    The first member is compared with the control's first, and so on. The clients' harm would not show a short delay,
    because they are still waiting for their next dial.
    """
    if (ours[0].scenario.fault, ours[0].scenario.target) != (Killed, "all"):
        return None
    secs = max(mine - theirs for mine, theirs in zip(_return_secs(ours), _return_secs(control), strict=True))
    return secs if secs > RESTART_NOISE_SECS * ours[0].patience else None


def _return_secs(trials: list[Trial]) -> list[float]:
    """The mean time until the first member was ready, until the second was, and so on."""
    return [mean(secs) for secs in zip(*(it.return_secs for it in trials), strict=True)]


def exception(measure: str, ours: list[Trial], etcd: list[Trial], name: str) -> str | None:
    """The mark under which the manual explains why this client is worse off than on etcd."""
    fault, target, secs, _, prefers_failover = ours[0].scenario
    is_left_behind = fault in (Hung, Lagging) and target != "all"
    ends_streams = prefers_failover or (is_left_behind and secs > STREAM_PATIENCE_SECS)
    if measure == WATCHES and ends_streams and name in ("clientv3-quiet", "grpcio-never_resumes"):
        return "(1)"
    is_sent_away = ends_streams or fault is Starting or (is_left_behind and name != "clientv3-quiet")
    # One for each round of GOAWAY.
    allowed = (5 + secs / 3) * sum(it.name == name for it in ours[0].clients)
    if measure == DIALS and is_sent_away and count(DIALS, ours, name) <= count(DIALS, etcd, name) + allowed:
        return "(2)"
    return "(3)" if (measure, fault, target) == (CALLS, Full, "all") else None


def may_trail_release(measure: str, scenario: Scenario) -> bool:
    # The first full member still sees a healthy majority, and chance decides whether the clients are there.
    return scenario.target == "all" and scenario.fault is Full and measure in (WATCHES, DIALS)
