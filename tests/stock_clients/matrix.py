"""Checks that etcd's stock clients keep working while a member cannot serve.

Each state and scheme gets a cluster, which all clients use concurrently by all routes. `https` is mutual TLS.
A cell of the output has the result, the number of failed calls, and the most connections to one member.
"""

import argparse
import contextlib
import itertools
import os
import shutil
import sys
import time
from functools import partial
from pathlib import Path

import rules
from clients import CLIENTS, ROUTES, TICK, Cell, Clients
from members import issue_certificates
from scope import Scope
from states import STATES, State
from testbed import until

TTL_SECS = 20
DEADLINE_SECS = 5
PROBE_TIMEOUT_SECS = 3
# A client that reconnects before the proxy has noticed stays until the next GOAWAY.
GRACE_SECS = 3
# gRPC's backoff grows to about 20 s during the state.
RETURN_SECS = 30


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--states", nargs="+", choices=STATES, default=list(STATES))
    parser.add_argument("--schemes", nargs="+", choices=["http", "https"], default=["http", "https"])
    parser.add_argument(
        "--member", choices=["follower", "leader"], help="default: a follower with http, else the leader"
    )
    parser.add_argument(
        "--patience", type=int, default=1, help="multiplies the TTL and all timeouts, for a busy machine"
    )
    parser.add_argument("--logs", type=Path, help="a directory for the logs of the members and clients")
    options = parser.parse_args()

    results = []
    for name, scheme in itertools.product(options.states, options.schemes):
        if reason := STATES[name].reason_to_skip():
            print(f"skipped {name}: {reason}")
            with Path(os.environ.get("KEYSTEAD_SKIPS", os.devnull)).open("a") as skips:
                print(f"tests/stock_clients, {name}: {reason}", file=skips)
        else:
            results.append(check(name, scheme, options))
    return int(not all(results))


def check(name: str, scheme: str, options: argparse.Namespace) -> bool:
    role = options.member or ("follower" if scheme == "http" else "leader")
    role = role if STATES[name].may_lead else "follower"
    print(f"\n{name}, {scheme}, {role}", flush=True)
    with Scope() as scope:
        issue_certificates(scope)
        state = STATES[name](
            scope, scheme, [f"--election-timeout={1000 * options.patience}"], on_leader=role == "leader"
        )
        clients = Clients(state, scheme, TTL_SECS * options.patience, DEADLINE_SECS * options.patience)
        timeline = rules.Timeline(DEADLINE_SECS * options.patience, state.kills)
        if options.logs:
            scope.callback(save_logs, options.logs / f"{name}-{scheme}", state, clients, timeline)
        try:
            run(state, clients, timeline, options.patience)
        except (AssertionError, TimeoutError) as error:
            print(f"FAILED: {error}", error.__cause__ or "")
            return False
        return print_results(name, list(clients.cells.values()), timeline)


def run(state: State, clients: Clients, timeline: rules.Timeline, patience: int) -> None:
    """Takes the member into its state and out of it."""
    cells = clients.cells.values()

    def tick() -> None:
        previous = state.healthy.post("kv/put", key=TICK, prev_kv=True).get("prev_kv", {})
        timeline.ticks[int(previous.get("version", 0)) + 1] = time.time()

    def end_transition(began: float) -> None:
        time.sleep(GRACE_SECS * patience)
        timeline.transitions.append((began, time.time()))

    for member in state.members:
        state.scope.repeat(0.5, partial(member.probe, PROBE_TIMEOUT_SECS * patience))
    stop_ticking = state.scope.repeat(0.5, tick)
    until(lambda: sum(it.is_ready for it in state.members) == 3, "the probes")
    if not state.serves_before:
        clients.unpinned.set()
    for route in ("direct", "proxied", "delayed"):
        clients.start(route)
    for name, cell in clients.cells.items():
        until(
            partial(cell.has_started, state.bad.id if state.serves_before else None), f"{name} to start", 60 * patience
        )
    clients.unpinned.set()
    until(lambda: all(len(it.members()) >= 3 for it in cells if it.uses_all_members), "the clients to use all members")

    timeline.began = time.time()
    state.enter()
    time.sleep(state.notice_secs * patience)
    until(lambda: state.healthy.is_ready and not state.bad.is_ready, "the probes to notice", 10 * patience)
    end_transition(timeline.began)
    clients.start("late")
    time.sleep(TTL_SECS)
    assert not state.bad.is_ready, "the state has ended by itself"
    assert state.bad.process.poll() is None, "the member has exited"
    assert max(timeline.ticks.values()) > time.time() - TTL_SECS, "the healthy members accept no writes"

    leaving = time.time()
    state.leave()
    if any(at >= leaving for at in state.kills):
        end_transition(leaving)
    if state.serves_after:
        until(lambda: state.bad.is_ready, "the member to return")
        timeline.returned = state.bad.id
    timeline.left = time.time()

    # The rules report a client for which these waits end in vain.
    with contextlib.suppress(TimeoutError):
        until(
            lambda: all(rules.has_recovered(it, timeline) for it in cells),
            limit_secs=RETURN_SECS * patience,
            pause_secs=0.5,
        )
    recovered = time.time()
    until(lambda: max(timeline.ticks.values()) > recovered, "a last write")
    stop_ticking()
    with contextlib.suppress(TimeoutError):
        until(
            lambda: all(it.has_seen(max(timeline.ticks), time.time()) for it in cells),
            limit_secs=timeline.deadline_secs,
        )


def print_results(state: str, cells: list[Cell], timeline: rules.Timeline) -> bool:
    """Returns whether all cells have passed."""
    table, failures, exceptions = {}, [], set()
    for cell in cells:
        result = "ok"
        for rule, evidence in rules.violations(cell, timeline):
            if reason := rules.exception(state, cell, rule, timeline):
                result = result.replace("ok", "exception")
                exceptions.add(f"exception: {reason}")
            else:
                result = "FAILED"
                failures.append(f"FAILED {cell.client}, {cell.route}, {rule}: {evidence}")
        failed = len(cell.select("failure", since=timeline.began))
        table[cell.client, cell.route] = f"{result} {failed}/{rules.connections(cell, timeline)}"

    for row in [["", *CLIENTS], *([route, *(table[it, route] for it in CLIENTS)] for route in ROUTES)]:
        print(f"{row[0]:8}", *(f"{it:18}" for it in row[1:]))
    periods = ", ".join(
        f"{start - timeline.began:.1f} to {end - timeline.began:.1f} s" for start, end in timeline.transitions
    )
    print(
        f"calls may fail from {periods}; the state ended at {timeline.left - timeline.began:.1f} s",
        *sorted(exceptions),
        *failures,
        sep="\n",
        flush=True,
    )
    return not failures


def save_logs(directory: Path, state: State, clients: Clients, timeline: rules.Timeline) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    names = {it.id: "bad" if it is state.bad else it.process.name for it in state.members}
    for member in state.members:
        shutil.copy(member.process.log, directory / f"{names[member.id]}.log")
    for log in state.scope.directory.glob("*.log"):
        shutil.copy(log, directory)
    for cell in clients.cells.values():
        lines = [
            f"{it.at - timeline.began:.2f} {it.kind} {names.get(it.member, '-')} {it.detail}\n"
            for it in sorted(cell.reports)
        ]
        (directory / f"{cell.client}-{cell.route}.txt").write_text("".join(lines))


if __name__ == "__main__":
    sys.exit(main())
