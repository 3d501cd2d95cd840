"""Lets holders in all languages contend for one lock under faults, and checks the rules of rules.py after each round.

tests/checkers/holders/run starts it. Without `--rounds` it runs a fixed schedule.
"""

import argparse
import logging
import os
import random
import sys
import time

import rules
from cluster import Cluster
from holders import PROGRAMS, Holder, ShellHolder
from journal import NEVER, Journal
from rounds import FAULTS, Plan, Round

# Every holder and every fault, and the situations in which two holders have run.
FIXED = [
    Plan("rust", "shell", ["release"]),
    Plan("shell", "threads", ["cut_holder"]),
    Plan("stubborn-shell", "java", ["cut_holder"]),
    Plan("java", "asyncio", ["cancel_holder"]),
    Plan("asyncio", "cpp", ["cancel_holder"]),
    Plan("threads", "rust", ["cancel_holder"]),
    Plan("shell", "cpp", ["cancel_holder"]),
    Plan("cpp", "java", ["cancel_rival", "release"]),
    Plan("java", "threads", ["isolate_rival"], rival_gives_up=True),
    Plan("threads", "shell", ["cut_rival", "finish"], rival_gives_up=True),
    Plan("asyncio", "java", [], rival_gives_up=True),
    Plan("rust", "asyncio", [], rival_gives_up=True),
    Plan("shell", "rust", ["delete_key"]),
    Plan("daemon", "asyncio", ["exit_holder"]),
    Plan("shell", "daemon", ["kill_holder"]),
    Plan("java", "rust", ["kill_leader", "release"]),
    Plan("cpp", "threads", ["kill_majority"]),
]

# These follow the random rounds, which may happen to meet no lost lock or no busy one.
CLOSING = [Plan("rust", "shell", ["release"]), Plan("rust", "asyncio", [], rival_gives_up=True)]

# A bug in the Rust client, the round that meets it, and the rule that it must break.
PLANTED = {
    "ignore_release": (Plan("rust", "threads", ["release"]), rules.TOLD),
    "keep_abandoned_key": (Plan("rust", "threads", ["cancel_rival", "cancel_holder"]), rules.ABANDONED),
    "outage_as_busy": (Plan("threads", "rust", ["isolate_rival"], rival_gives_up=True), rules.BUSY),
}


def main() -> None:
    options = parse_options()
    # The checker's own client warns of every killed member.
    logging.disable()
    journal = Journal()
    cluster = Cluster(options.etcd, journal)
    holders = all_holders(options, cluster, journal)
    if options.planted == "outage_as_busy":
        # A short session would end before the attempt's time is up, and the attempt would never reach the bug.
        holders["rust"].ttl_secs = 30
    plans = schedule(options, list(holders))
    try:
        violations = play(plans, options, holders, cluster, journal)
    finally:
        for holder in holders.values():
            holder.kill()
    if options.planted:
        rule = PLANTED[options.planted][1]
        if not any(violation.startswith(rule) for violation in violations):
            sys.exit(f"holders: the planted bug {options.planted} has not broken the rule that {rule}")
        print(f"holders: the planted bug {options.planted} was found")
    elif violations:
        sys.exit(1)
    else:
        report(journal, f"{len(plans) - options.skip} rounds of seed {options.seed}")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rust", required=True, help="the holder in Rust")
    parser.add_argument("--cpp", help="the holder in C++")
    parser.add_argument("--java", help="the class path of the holder in Java")
    parser.add_argument("--etcd", help="run on this etcd")
    parser.add_argument("--rounds", type=int, help="search with this many random rounds")
    parser.add_argument("--seed", type=int, default=os.environ.get("KEYSTEAD_SEED"))
    parser.add_argument("--skip", type=int, default=0, help="leave out the first rounds, to repeat a failed one")
    parser.add_argument("--planted", choices=PLANTED, help="succeed only if this bug is found")
    parser.add_argument("--verbose", action="store_true", help="print what happened in every round")
    options = parser.parse_args()
    if options.seed is None:
        options.seed = random.randrange(1 << 32) if options.rounds else 1
    return options


def all_holders(options: argparse.Namespace, cluster: Cluster, journal: Journal) -> dict[str, Holder]:
    commands = {
        "rust": ["env", f"KEYSTEAD_FAILPOINT={options.planted}", options.rust] if options.planted else [options.rust]
    }
    commands |= {
        style: [sys.executable, str(PROGRAMS / "holder.py"), style] for style in ("threads", "daemon", "asyncio")
    }
    if options.cpp:
        commands["cpp"] = [options.cpp]
    if options.java:
        commands["java"] = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", options.java, "Holder"]
    holders = [Holder(name, command, cluster.endpoints, journal) for name, command in commands.items()]
    holders.append(ShellHolder("shell", [], cluster.endpoints, journal))
    holders.append(ShellHolder("stubborn-shell", ["--ignore-signals"], cluster.endpoints, journal))
    return {holder.name: holder for holder in holders}


def schedule(options: argparse.Namespace, names: list[str]) -> list[Plan]:
    if options.planted:
        return [PLANTED[options.planted][0]]
    if not options.rounds:
        return [plan for plan in FIXED if plan.holder in names and plan.rival in names]
    rng = random.Random(options.seed)

    def plan() -> Plan:
        holder, rival = rng.sample(names, 2)
        return Plan(holder, rival, rng.sample(list(FAULTS), rng.choice([0, 1, 1, 2, 2, 3])), rng.random() < 0.3)

    return [plan() for _ in range(options.rounds)] + CLOSING


def play(
    plans: list[Plan], options: argparse.Namespace, holders: dict[str, Holder], cluster: Cluster, journal: Journal
) -> list[str]:
    """Runs rounds until one breaks a rule, and returns its violations."""
    for number, plan in list(enumerate(plans))[options.skip :]:
        began = time.monotonic()
        try:
            violations = Round(plan, holders, cluster, journal, f"{options.seed}/{number}").run()
        except TimeoutError as error:
            violations = [str(error)]
        if options.verbose or (violations and not options.planted):
            print(f"round {number} of seed {options.seed}: {plan}", journal.trace(began), *violations, sep="\n")
        if violations:
            return violations
    return []


def report(journal: Journal, run: str) -> None:
    counts = {
        "held the lock": sum(attempt.began < NEVER for attempt in journal.attempts),
        "were told of a loss": sum(attempt.told < NEVER for attempt in journal.attempts),
        "found it busy": sum(attempt.busy < NEVER for attempt in journal.attempts),
    }
    outcomes = ", ".join(f"{count} {what}" for what, count in counts.items())
    print(f"holders: {run} keep the rules: of {len(journal.attempts)} attempts, {outcomes}")
    if not all(counts.values()):
        sys.exit("holders: a rule was never put to the test")


if __name__ == "__main__":
    main()
