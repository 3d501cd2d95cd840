"""Lets an operator work under faults, and checks the rules of ledger.py. The operator changes the roles of three clusters
alongside a backup (steps.py), recovers the reference deployment from disasters (recovery_steps.py), or runs all
procedures in any order on two sites (site_steps.py).

tests/checkers/cluster_roles/run starts it. Without an option it runs the fixed schedules and the planted bugs.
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
from types import ModuleType
from typing import Any

import recovery_schedules
import schedules
import site_schedules
from histories import Histories
from ledger import BrokenRule
from programs import FAKETIME, ORACLE, Machine
from recovery_steps import RecoverySteps
from site_steps import SiteSteps
from sites import Sites
from steps import Steps
from world import World

HAS_ETCD = (ORACLE / "etcd").exists()


@dataclass
class Kind:
    """A world of the checker."""

    schedules: ModuleType
    search: Callable[..., Iterable[str]]
    steps: Callable[[Machine, int], Steps | RecoverySteps | SiteSteps]
    # The random choices of a seed.
    length: int = 25
    # The members of all runs compete for the cores. With too many, they miss the product's own timeouts.
    jobs_per_core: int = 1


ROLES = Kind(schedules, partial(schedules.search, has_etcd=HAS_ETCD), lambda *it: Steps(World(*it)))
RECOVERY = Kind(recovery_schedules, recovery_schedules.search, lambda *it: RecoverySteps(Histories(*it)))
SITES = Kind(site_schedules, site_schedules.search, lambda *it: SiteSteps(Sites(*it)), length=3, jobs_per_core=3)


@dataclass
class Run:
    name: str
    schedule: Callable[[Any], Iterable[str]]
    seed: int = 1
    planted: str | None = None


def main() -> None:
    options = parse_options()
    if not FAKETIME:
        skip("jumps of the clock and expired certificates: libfaketime is missing")
    if not HAS_ETCD:
        skip("etcd as a source, and Go's watch: tests/oracle/build has not built it")
    kind = {"init": RECOVERY, "sites": SITES}.get(
        (options.steps or "").replace(",", " ").partition(" ")[0], options.kind
    )
    runs = chosen_runs(kind, options)
    counts, failures = Counter[str](), 0
    with ThreadPoolExecutor(options.jobs or kind.jobs_per_core * (os.cpu_count() or 1)) as pool:
        for outcome in pool.map(partial(execute, kind, is_verbose=options.verbose), runs):
            counts.update(outcome or {})
            failures += outcome is None
    summary = ", ".join(f"{count} {what}" for what, count in sorted(counts.items()) if count)
    print(f"roles: {len(runs) - failures} of {len(runs)} runs passed, with {summary}")
    sys.exit(failures > 0)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    for flag, kind, subject in [("--recovery", RECOVERY, "disaster recovery"), ("--sites", SITES, "two sites")]:
        parser.add_argument(flag, dest="kind", action="store_const", const=kind, default=ROLES, help=f"check {subject}")
    parser.add_argument("--seeds", type=int, help="search with this many seeds")
    parser.add_argument("--seed", type=int, default=os.environ.get("KEYSTEAD_SEED"), help="the first of them")
    parser.add_argument("--length", type=int, help="the random choices of each seed")
    parser.add_argument("--steps", help="run this schedule, such as 'bootstrap a, follow b a, force b, check'")
    parser.add_argument("--jobs", type=int, help="concurrent runs; by default one per core, or three with --sites")
    parser.add_argument("--verbose", action="store_true", help="print the trace of a run that passes too")
    return parser.parse_args()


def chosen_runs(kind: Kind, options: argparse.Namespace) -> list[Run]:
    def fixed(schedule: str) -> Callable[[Any], list[str]]:
        return lambda _: schedules.parse(schedule if HAS_ETCD else schedule.replace(" etcd", ""))

    if options.steps:
        return [Run("the schedule", fixed(options.steps))]
    if options.seeds:
        first = random.randrange(1 << 32) if options.seed is None else options.seed
        print(f"roles: the first seed is {first}", flush=True)
        return [
            Run(f"seed {seed}", partial(kind.search, seed=seed, length=options.length or kind.length), seed)
            for seed in range(first, first + options.seeds)
        ]
    chosen = [(name, schedule) for name, schedule in kind.schedules.FIXED.items() if HAS_ETCD or "etcd" not in name]
    runs = [Run(f"the schedule '{name}'", fixed(schedule)) for name, schedule in chosen]
    for bug, (_, schedule) in kind.schedules.PLANTED.items():
        runs.append(Run(f"the planted bug {bug}", fixed(schedule), planted=bug))
    return runs


def execute(kind: Kind, run: Run, is_verbose: bool) -> Counter[str] | None:
    """Returns what has happened, or `None` if the run has failed. Then its trace is printed, and its logs are kept."""
    machine = Machine(Path(tempfile.mkdtemp(prefix="keystead-roles-")), run.planted, has_clocks=kind is not SITES)
    steps = kind.steps(machine, run.seed)
    world, broken = steps.world, None
    try:
        for step in run.schedule(steps):
            steps.take(step)
    except BrokenRule as error:
        broken = error
    finally:
        machine.close()
    failure = "\n".join(str(error) for error in [*world.broken, broken] if error)
    if run.planted:
        rule = kind.schedules.PLANTED[run.planted][0]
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
    print(f"skipped tests/checkers/cluster_roles, {reason}")
    with Path(os.environ.get("KEYSTEAD_SKIPS", os.devnull)).open("a") as skips:
        skips.write(f"tests/checkers/cluster_roles, {reason}\n")


if __name__ == "__main__":
    main()
