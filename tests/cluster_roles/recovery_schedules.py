"""The schedules of disaster recovery, fixed and random. recovery_steps.py says what each step does."""

import random
from collections.abc import Iterator

from ledger import NO_LOSS, NO_SPLIT, ONE_HISTORY
from recovery_steps import RecoverySteps
from schedules import parse

OTHER_SNAPSHOT = """
    init, save a, until a serves, save a, kill a b c, restore a b 1, restore c 0, start a b, until a b serves,
    start c, until c either, check
"""
FORGOTTEN_FLAG = """
    init, kill b c, force a, start a, until a serves, replace b, until b serves, replace c, until c serves,
    stop a, until b serves, start a, until a serves, check
"""
LONE_RESTORES = "init, save a, kill a b c, restore a b 0 alone, recover a b, start a b, until a b either, check"

# Each invariant in the situations that have broken it.
FIXED = {
    "one volume is cloned, reverted and emptied": """
        init, copy c, clone b, until spare stopped, check, stop c, until a serves, revert c, start c, until c stopped,
        wipe c, start c, until c stopped, until a b serves, check
    """,
    "a majority is emptied": """
        init, stop a, wipe b c, start b c, until b c serves, start a, until a stopped, check,
        stop b c, recover a, start a, until a serves, start b c, until b c stopped, until a serves,
        stop a, start b c, until b c stopped
    """,
    "an older copy completes a quorum": """
        init, stop c, copy b, until a b serves, kill b, stop a, revert b, start b c, until b c serves,
        start a, until a stopped, check
    """,
    "two members are recovered": "init, kill a b c, recover a b, start a b, until a b serves, check",
    "members are restored from different snapshots": OTHER_SNAPSHOT,
    "members are restored alone": LONE_RESTORES,
    "--force-new-cluster stays in the file": FORGOTTEN_FLAG,
}

# A bug, the invariant that it must break, and a schedule that meets it.
PLANTED = {
    "accept_other_history": (ONE_HISTORY, OTHER_SNAPSHOT),
    "accept_lone_restore": (NO_SPLIT, LONE_RESTORES),
    "force_again": (NO_LOSS, FORGOTTEN_FLAG),
}


def search(steps: RecoverySteps, seed: int, length: int) -> Iterator[str]:
    """Each choice depends on the state at its time, so a seed repeats a run only as far as the timing is the same."""
    rng = random.Random(seed)
    yield from ["init", "save a", "copy a b c"]
    for _ in range(length):
        weights, choices = zip(*options(steps, rng), strict=True)
        yield from parse(rng.choices(choices, weights)[0])
        if rng.random() < 0.6:
            yield from [f"pause {rng.choice([0.3, 1, 3])}", "check"]
    yield "repair"


def options(steps: RecoverySteps, rng: random.Random) -> Iterator[tuple[float, str]]:
    """What can be done now, with weights. Starts and repairs weigh more than faults, so that members often meet."""
    world = steps.world
    serving = [host for host in world.hosts if host in world.serving]
    some = " ".join(host.name for host in rng.sample(world.hosts, rng.randint(1, 3)))
    snapshot = rng.randrange(len(steps.snapshots))
    restart = rng.choice(["", f", start {some}", f", start {some}"])
    yield 1 if serving else 4, "repair"
    yield 2, f"{rng.choice(['kill', 'stop'])} {some}"
    yield 2, f"wipe {some}{restart}"
    yield 3, f"revert {some}{restart}"
    yield 2.5, f"restore {some} {snapshot}{restart}"
    yield 0.5, f"restore {some} {snapshot} alone{restart}"
    yield 1.5, f"copy {some}"
    yield 2 if world.spare.runs else 0, "kill spare"
    for host in world.hosts:
        yield 0.4, f"clone {host}"
        yield 0.3 if serving else 1.5, f"recover {host}, start {host}"
        yield 0.2, f"force {host}, start {host}"
        yield 0 if host.runs else 3, f"start {host}"
        yield (3, f"thaw {host}") if host.is_frozen else (0.4, f"freeze {host}")
        if host in serving:
            yield 0.4, f"save {host}"
        if set(serving) - {host} and (host not in serving or serving == world.hosts):
            yield 0.2 if host in serving else 2, f"replace {host}"
