"""Lets an operator work under faults, and checks the rules of ledger.py. The operator changes the roles of three clusters
alongside a backup (steps.py), or recovers the reference deployment from disasters (recovery_steps.py).

tests/cluster_roles/run starts it. Without an option it runs the fixed schedules and the planted bugs.
"""

import argparse
import os
import random
import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import recovery_schedules
import schedules
from histories import Histories
from ledger import BrokenRule
from programs import FAKETIME, ORACLE, Machine
from recovery_steps import RecoverySteps
from steps import Steps
from world import World

HAS_ETCD = (ORACLE / "etcd").exists()


@dataclass
class Run:
    name: str
    is_recovery: bool
    schedule: Callable[[Any], Iterable[str]]
    seed: int = 1
    planted: str | None = None


def main() -> None:
    options = parse_options()
    if not FAKETIME:
        skip("jumps of the clock and expired certificates: libfaketime is missing")
    if not HAS_ETCD:
        skip("etcd as a source: tests/oracle/build has not built it")
    runs = chosen_runs(options)
    counts, failures = Counter[str](), 0
    with ThreadPoolExecutor(options.jobs) as pool:
        for outcome in pool.map(partial(execute, is_verbose=options.verbose), runs):
            counts.update(outcome or {})
            failures += outcome is None
    summary = ", ".join(f"{count} {what}" for what, count in sorted(counts.items()) if count)
    print(f"roles: {len(runs) - failures} of {len(runs)} runs passed, with {summary}")
    sys.exit(failures > 0)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--recovery", action="store_true", help="check disaster recovery instead of roles")
    parser.add_argument("--seeds", type=int, help="search with this many seeds")
    parser.add_argument("--seed", type=int, default=os.environ.get("KEYSTEAD_SEED"), help="the first of them")
    parser.add_argument("--length", type=int, default=25, help="the random choices of each seed")
    parser.add_argument("--steps", help="run this schedule, such as 'bootstrap a, follow b a, force b, check'")
    # The members of all runs compete for the cores. With too many, they miss the product's own timeouts.
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="concurrent runs; by default one per core")
    parser.add_argument("--verbose", action="store_true", help="print the trace of a run that passes too")
    return parser.parse_args()


def chosen_runs(options: argparse.Namespace) -> list[Run]:
    def fixed(schedule: str) -> Callable[[Any], list[str]]:
        return lambda _: schedules.parse(schedule if HAS_ETCD else schedule.replace(" etcd", ""))

    if options.steps:
        return [Run("the schedule", options.steps.startswith("init"), fixed(options.steps))]
    if options.seeds:
        first = random.randrange(1 << 32) if options.seed is None else options.seed
        print(f"roles: the first seed is {first}", flush=True)
        search = recovery_schedules.search if options.recovery else partial(schedules.search, has_etcd=HAS_ETCD)
        return [
            Run(f"seed {seed}", options.recovery, partial(search, seed=seed, length=options.length), seed)
            for seed in range(first, first + options.seeds)
        ]
    kind = recovery_schedules if options.recovery else schedules
    chosen = [(name, schedule) for name, schedule in kind.FIXED.items() if HAS_ETCD or "etcd" not in name]
    runs = [Run(f"the schedule '{name}'", options.recovery, fixed(schedule)) for name, schedule in chosen]
    for bug, (_, schedule) in kind.PLANTED.items():
        runs.append(Run(f"the planted bug {bug}", options.recovery, fixed(schedule), planted=bug))
    return runs


def execute(run: Run, is_verbose: bool) -> Counter[str] | None:
    """Returns what has happened, or `None` if the run has failed. Then its trace is printed, and its logs are kept."""
    machine = Machine(Path(tempfile.mkdtemp(prefix="keystead-roles-")), run.planted)
    steps = RecoverySteps(Histories(machine, run.seed)) if run.is_recovery else Steps(World(machine, run.seed))
    world, broken = steps.world, None
    try:
        for step in run.schedule(steps):
            steps.take(step)
    except BrokenRule as error:
        broken = error
    finally:
        machine.close()
    failure = str(broken or "")
    if run.planted:
        rule = (schedules.PLANTED | recovery_schedules.PLANTED)[run.planted][0]
        is_found = broken and broken.rule == rule and machine.has_hit_bug()
        failure = "" if is_found else f"The bug has not broken the rule that {rule}. {failure}"
    if failure or is_verbose:
        verdict = f"FAILED, see {machine.directory}. {failure}" if failure else f"passed. {broken or ''}"
        print("\n".join([*world.trace, f"roles: {run.name} {verdict}\n"]), flush=True)
    if failure:
        return None
    shutil.rmtree(machine.directory)
    return world.counts


def skip(reason: str) -> None:
    print(f"skipped tests/cluster_roles, {reason}")
    with Path(os.environ.get("KEYSTEAD_SKIPS", os.devnull)).open("a") as skips:
        skips.write(f"tests/cluster_roles, {reason}\n")


if __name__ == "__main__":
    main()
