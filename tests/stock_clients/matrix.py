"""Runs each scenario on etcd, the last release and the working tree, and prints a table of the harm to their clients.

Fails if a client is worse off with the working tree, or if that breaks one of the promises in rules.py.
"""

import argparse
import fnmatch
import os
import pickle
import sys
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import rules
from comparison import LEASES, MEASURES, WATCHES, count, exception, may_trail_release, worse
from faults import Hung
from members import KEYSTEAD, RESULTS, last_release, oracle
from scenarios import SCENARIOS, Scenario
from trial import Trial

SERVERS = ["etcd", "release", "tree"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Scenarios: " + " ".join(map(str, SCENARIOS)))
    parser.add_argument("patterns", nargs="*", default=["*"], help="select scenarios, such as 'hung-*-7s'")
    parser.add_argument("--servers", nargs="+", choices=SERVERS, default=SERVERS)
    parser.add_argument("--results", type=Path, default=RESULTS, help="for results and logs")
    parser.add_argument("--reuse", nargs="+", choices=SERVERS, default=[], help="take these servers' stored results")
    parser.add_argument("--jobs", type=int, default=2 * len(os.sched_getaffinity(0)), help="concurrent clusters")
    parser.add_argument("--patience", type=int, default=1, help="multiplies every duration, for a busy machine")
    parser.add_argument("--losses-only", action="store_true", help="judge no calls and dials, which vary with the load")
    options = parser.parse_args()
    scenarios = [it for it in SCENARIOS if any(fnmatch.fnmatch(str(it), pattern) for pattern in options.patterns)]
    if not scenarios:
        parser.error("no scenario matches")
    if any(it.fault is Hung for it in scenarios) and (reason := Hung.reason_to_skip()):
        scenarios = [it for it in scenarios if it.fault is not Hung]
        with Path(os.environ.get("KEYSTEAD_SKIPS", "/dev/stderr")).open("a") as skips:
            print(f"tests/stock_clients, hung: {reason}", file=skips)
    paths = {it: KEYSTEAD if it == "tree" else oracle(it) if it == "etcd" else last_release() for it in options.servers}

    judged = [WATCHES, LEASES] if options.losses_only else MEASURES
    failures: list[str] = []
    print(f"Each cell has: {' / '.join(paths)}\n\n| scenario | {' | '.join(MEASURES)} |\n|---|---|---|---|---|")
    with ProcessPoolExecutor(options.jobs, max_tasks_per_child=1) as pool:
        runs = {(it, name): pool.submit(run, it, name, paths[name], options) for it in scenarios for name in paths}
        for scenario in scenarios:
            try:
                found = judge(scenario, {it: runs[scenario, it].result() for it in paths}, judged)
            except Exception as error:
                found = [f"{error!r}{error.__cause__ or ''}"]
            failures += [f"FAILED {scenario}: {it}" for it in found]
    print("", *failures, f"The logs are in {options.results}.", sep="\n")
    return bool(failures)


def run(scenario: Scenario, server: str, binary: Path, options: argparse.Namespace) -> Trial | None:
    if server == "etcd" and not scenario.fault.runs_on_etcd:
        return None
    stored = options.results / server / str(scenario) / f"patience-{options.patience}.pickle"
    trial = Trial(scenario, options.patience)
    if server in options.reuse and stored.exists():
        trial = pickle.loads(stored.read_bytes())
    else:
        trial.run(binary, stored.parent)
        stored.write_bytes(pickle.dumps(trial))
    return trial


def judge(scenario: Scenario, trials: dict[str, Trial | None], judged: list[str]) -> list[str]:
    """Prints the scenario's row, and returns its failures."""
    ours, cells = trials.get("tree"), []
    failures = list(rules.violations(ours)) if ours else []
    for measure in MEASURES:
        marks = set()
        for server, control in trials.items() if measure in judged else []:
            if not ours or not control or (server == "release" and may_trail_release(measure, scenario)):
                continue
            for name in worse(measure, ours, control):
                if server == "etcd" and (mark := exception(measure, ours, control, name)):
                    marks.add(mark)
                else:
                    marks.add("**worse**")
                    failures.append(f"{name} has more {measure} than on {server}: {cell(measure, trials, name)}")
        cells.append(" ".join([cell(measure, trials), *sorted(marks)]))
    print(f"| {scenario} | {' | '.join(cells)} |", flush=True)
    return failures


def cell(measure: str, trials: dict[str, Trial | None], name: str | None = None) -> str:
    return " / ".join(str(count(measure, it, name)) if it else "-" for it in trials.values())


if __name__ == "__main__":
    sys.exit(main())
