"""Runs each scenario on etcd, the last release and the working tree, and prints a table of the harm to their clients.

Fails if a client is worse off with the working tree, if its members restart more slowly, or if it breaks one of the
promises in rules.py.
"""

import argparse
import fnmatch
import os
import pickle
import sys
from collections.abc import Iterable, Iterator
from concurrent.futures import Future, ProcessPoolExecutor
from pathlib import Path

import rules
from comparison import LEASES, MEASURES, RESTART, WATCHES, count, exception, may_trail_release, restart_delay, worse
from faults import Hung
from members import KEYSTEAD, RESULTS, last_release, oracle
from scenarios import SCENARIOS, Scenario
from trial import Trial

SERVERS = ["etcd", "release", "tree"]
# How often a scenario runs on each server if its first trial is worse, which may be due to an unlucky backoff.
TRIALS = 5

# One trial on each server that can run the scenario.
Round = dict[str, Future[Trial]]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Scenarios: " + " ".join(map(str, SCENARIOS)))
    parser.add_argument("patterns", nargs="*", default=["*"], help="select scenarios, such as 'hung-*-7s'")
    parser.add_argument("--servers", nargs="+", choices=SERVERS, default=SERVERS)
    parser.add_argument("--results", type=Path, default=RESULTS, help="for results and logs")
    parser.add_argument("--reuse", nargs="+", choices=SERVERS, default=[], help="take their stored first trials")
    parser.add_argument("--jobs", type=int, default=2 * len(os.sched_getaffinity(0)), help="concurrent light trials")
    parser.add_argument("--patience", type=int, default=1, help="multiplies every duration, for a busy machine")
    parser.add_argument("--losses-only", action="store_true", help="judge nothing that varies with the load")
    options = parser.parse_args()
    scenarios = [it for it in SCENARIOS if any(fnmatch.fnmatch(str(it), pattern) for pattern in options.patterns)]
    if not scenarios:
        parser.error("no scenario matches")
    if any(it.fault is Hung for it in scenarios) and (reason := Hung.reason_to_skip()):
        scenarios = [it for it in scenarios if it.fault is not Hung]
        with Path(os.environ.get("KEYSTEAD_SKIPS", "/dev/stderr")).open("a") as skips:
            print(f"tests/checkers/stock_clients, hung: {reason}", file=skips)
    paths = {it: KEYSTEAD if it == "tree" else oracle(it) if it == "etcd" else last_release() for it in options.servers}

    failures: list[str] = []
    print(f"Each cell has: {' / '.join(paths)}\n\n| scenario | {' | '.join(MEASURES)} |\n|---|---|---|---|---|")
    # Fewer heavy trials run at once. On an overloaded machine, clients stall for seconds, and etcd's logins time out.
    for weight in sorted({it.weight for it in scenarios}):
        group = [it for it in scenarios if it.weight == weight]
        failures += run_all(group, max(1, options.jobs // weight), paths, options)
    print("", *failures, f"The logs are in {options.results}.", sep="\n")
    return bool(failures)


def run_all(scenarios: list[Scenario], jobs: int, paths: dict[str, Path], options: argparse.Namespace) -> Iterator[str]:
    """Prints the row of each scenario, and yields the failures."""
    with ProcessPoolExecutor(jobs, max_tasks_per_child=1) as pool:

        def start(scenario: Scenario, number: int) -> Round:
            servers = [it for it in paths if it != "etcd" or scenario.fault.runs_on_etcd]
            return {it: pool.submit(run, scenario, number, it, paths[it], options) for it in servers}

        for scenario, first in {it: start(it, 0) for it in scenarios}.items():
            further = (start(scenario, it) for it in range(1, TRIALS))
            try:
                for failure in judge(scenario, first, further, options):
                    yield f"FAILED {scenario}: {failure}"
            except Exception as error:
                yield f"FAILED {scenario}: {error!r}{error.__cause__ or ''}"


def run(scenario: Scenario, number: int, server: str, binary: Path, options: argparse.Namespace) -> Trial:
    stored = options.results / server / f"{scenario}.{number}" / f"patience-{options.patience}.pickle"
    trial = Trial(scenario, options.patience)
    # Further trials are never reused, so that all servers run them under the same load.
    if number == 0 and server in options.reuse and stored.exists():
        trial = pickle.loads(stored.read_bytes())
    else:
        trial.run(binary, stored.parent)
        stored.write_bytes(pickle.dumps(trial))
    return trial


def judge(scenario: Scenario, first: Round, further: Iterable[Round], options: argparse.Namespace) -> Iterator[str]:
    """Prints the scenario's row, and yields its failures. The further rounds start only when they are read."""
    judged = [WATCHES, LEASES] if options.losses_only else [*MEASURES, RESTART]
    if "tree" in first:
        yield from rules.violations(first["tree"].result())
    row, failures = compare(scenario, results([first], options.servers), judged)
    if failures:
        print(f"Repeating {scenario}: {'; '.join(failures)}", file=sys.stderr)
        trials = results([first, *further], options.servers)
        for trial in trials["tree"][1:]:
            yield from rules.violations(trial)
        row, failures = compare(scenario, trials, judged)
    print(row, flush=True)
    yield from failures


def results(rounds: list[Round], servers: list[str]) -> dict[str, list[Trial]]:
    return {server: [it[server].result() for it in rounds if server in it] for server in servers}


def compare(scenario: Scenario, trials: dict[str, list[Trial]], judged: list[str]) -> tuple[str, list[str]]:
    """The scenario's row, and what is worse than on a control."""
    ours, failures = trials.get("tree", []), []
    cells = [f"{scenario}, mean of {len(ours)}" if len(ours) > 1 else str(scenario)]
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
    for server, control in trials.items() if RESTART in judged else []:
        if ours and control and (secs := restart_delay(ours, control)):
            failures.append(f"a member is ready {secs:.1f} s later than on {server}")
    return f"| {' | '.join(cells)} |", failures


def cell(measure: str, trials: dict[str, list[Trial]], name: str | None = None) -> str:
    return " / ".join(f"{float(count(measure, it, name)):g}" if it else "-" for it in trials.values())


if __name__ == "__main__":
    sys.exit(main())
