"""What Keystead promises its clients, whatever etcd does."""

import re
from collections import Counter
from collections.abc import Iterator

from clients import COMMON, DEADLINE_SECS, PROXY_DELAY_SECS, TTL_SECS, Client
from faults import Demoted, Partitioned
from scenarios import STREAM_PATIENCE_SECS
from trial import LATE_SECS, Trial

# To one member in a run. The GOAWAYs cause about 8, and gRPC's backoff after a kill about 5.
MAX_CONNECTIONS = 25
# A client that reconnects before the proxy has noticed stays until the next GOAWAY.
GRACE_SECS = 3
PROBES_SECS = 10


def violations(trial: Trial) -> Iterator[str]:
    for client in trial.clients:
        versions = [int(it.detail) for it in client.select("event")]
        if versions and versions != list(range(versions[0], versions[-1] + 1)):
            yield f"{client} missed or repeated events: {versions}"
    if not trial.scenario.must_move_clients:
        return
    if not any(trial.leaving - TTL_SECS * trial.patience < at < trial.leaving for at in trial.ticks.values()):
        yield "the healthy members accept no writes"
    limit = trial.entered + (trial.scenario.fault.notice_secs + PROBES_SECS) * trial.patience
    if not trial.noticed or trial.noticed > limit:
        yield "the member has exited, or the probes have not noticed its fault"
        return
    for client in trial.clients:
        dials = Counter(it.detail for it in client.select("connection", since=trial.began))
        if max(dials.values(), default=0) > MAX_CONNECTIONS:
            yield f"{client} made too many connections: {dials}"
        # A partitioned member cannot know of a better one, so by default it keeps its connections, as etcd does.
        moves_itself = client.library in ("keystead", "patroni") or (client.library == "clientv3" and client.is_direct)
        is_kept = trial.scenario.fault is Partitioned and trial.scenario.keeps_streams and not moves_itself
        if client.name in (*COMMON, "keystead") and not is_kept:
            yield from (f"{client} {it}" for it in _of_move(client, trial, trial.noticed))


def _of_move(client: Client, trial: Trial, noticed: float) -> Iterator[str]:
    """Once the fault is noticed, the client works as if the member did not exist."""
    fault, deadline_secs = trial.scenario.fault, DEADLINE_SECS * trial.patience
    transitions = [(0, noticed), *((trial.leaving, trial.left) for at in trial.kills if at >= trial.leaving)]
    # Behind the delayed proxy, gRPC's backoff has grown meanwhile.
    grace_secs = GRACE_SECS * trial.patience + (1.6 * PROXY_DELAY_SECS if client.route == "delayed" else 0)

    def is_excused(began: float, ended: float) -> bool:
        return any(began <= end + grace_secs and start <= ended for start, end in transitions)

    eviction = trial.entered + (STREAM_PATIENCE_SECS + fault.notice_secs) * trial.patience
    if trial.scenario.keeps_streams and client.library in ("jetcd", "grpcio") and client.is_direct:
        transitions.append((0, eviction))
    if failed := [it for it in client.select("failure") if not is_excused(it.at, it.received)]:
        yield f"had {len(failed)} failed calls, the first at {failed[0].at - trial.began:.1f} s: {failed[0].detail}"
    if not trial.has_recovered(client):
        yield "has stopped, or does not use the member again"
    for loss in client.losses("lease")[:1]:
        yield f"lost its lease at {loss.at - trial.began:.1f} s: {loss.detail}"

    for end in client.select("interruption") if client.library == "grpcio" else []:
        if not end.detail.startswith("UNAVAILABLE"):
            yield f"was not invited to reopen a stream: {end.detail}"
    if has_dropped_watch(client, trial):
        return
    if client.losses("watch") or not client.has_seen(max(trial.ticks)):
        yield "lost its watch"
    if trial.scenario.keeps_streams and client.name != "keystead":
        transitions.append((0, trial.left if fault is Partitioned else eviction))
        missed = [version for version, written in trial.ticks.items() if written < eviction - deadline_secs]
        if fault is not Partitioned and not client.has_seen(max(missed), trial.leaving):
            yield "still watches the member"
    if issubclass(fault, Demoted) and client.library == "patroni" and client.is_direct:
        # When one of its threads finds the new cluster, the other retries the old one for `retry_timeout`.
        grace_secs += 2 * deadline_secs
    # A late client takes one call to get its lease. Patroni's login can take its `retry_timeout` before that.
    calls = 3 if (client.library, trial.scenario.deployment) == ("patroni", "secure") else 1
    watching = trial.entered + LATE_SECS * trial.patience + calls * deadline_secs if client.route == "late" else 0
    for version, written in trial.ticks.items():
        due = max(written, watching) + deadline_secs
        if not is_excused(written, due) and not client.has_seen(version, due):
            yield f"had not seen the write at {written - trial.began:.1f} s by {due - trial.began:.1f} s"
            return


def has_dropped_watch(client: Client, trial: Trial) -> bool:
    """grpc-java may report any killed server as UNKNOWN, after which jetcd does not reopen its watch."""
    closed = [it.at for it in client.select("interruption") if re.fullmatch("watch: .*: channel closed", it.detail)]
    return any(0 <= at - kill < 2 for at in closed for kill in trial.kills)
