"""The schedules of disaster recovery, fixed and random. recovery_steps.py says what each step does."""

import os
import random
from collections.abc import Iterator

from ledger import FENCED, MAJORITY, NO_LOSS, NO_SPLIT, ONE_HISTORY
from programs import FAKETIME
from recovery_steps import RecoverySteps
from schedules import parse

OTHER_SNAPSHOT = """
    init, save a, until a serves, save a, kill a b c, restore a b 1, restore c 0, start a b, until a b serves,
    start c, until c either, check
"""
FORGOTTEN_FLAG = """
    init, kill b c, force a, start a, until a serves, replace b, until b serves, replace c, until c serves,
    stop a, until b serves
"""
LONE_RESTORES = "init, save a, kill a b c, restore a b 0 alone, recover a b, start a b, until a b either, check"
NEEDLESS_FORCE = "init auto, protect b c, force a, until b c serves, start a, until a stopped, until b c serves"
LOST_LOCK = """
    init, session a, until a serves, kill a, until b serves, lock b, kill b c, recover a, start a, until a serves,
    session a, save a, lock a
"""

# Each invariant in the situations that have broken it.
FIXED = {
    "one volume is cloned, reverted and emptied": """
        init, copy c, clone b, until spare stopped, check, stop c, until a serves, revert c, start c, until c stopped,
        wipe c, start c, until c stopped, obey c, until a b c serves, check
    """,
    "a majority is emptied": """
        init, stop a, wipe b c, start b c, until b c serves, start a, until a stopped, check,
        stop b c, recover a, start a, until a serves, start b, until b stopped, start c, until c stopped, until a serves
    """,
    "an older copy completes a quorum": """
        init, stop c, copy b, until a b serves, kill b, stop a, revert b, start b c, until b c serves,
        start a, until a stopped, check
    """,
    "dropped members return": """
        init, kill a b c, recover a, start a, until a serves, start b, until b stopped, start c, until c stopped,
        stop a, start b c, until b c stopped
    """,
    "one member is forced alongside a majority": f"{NEEDLESS_FORCE}, wipe a, start a, until a serves",
    "a backup is restored at new addresses": "init, rebuild elsewhere, backup",
    "a recovery and a restore each lose a lock": f"""
        {LOST_LOCK}, restore a b c, start a b c, until a b c serves, session a, lock a
    """,
    "two members are recovered": "init, kill a b c, recover a b, start a b, until a b serves, check",
    "members are restored from different snapshots": OTHER_SNAPSHOT,
    "members are restored alone": LONE_RESTORES,
    "--force-new-cluster stays in the file": f"{FORGOTTEN_FLAG}, start a, until a serves, check",
}
if FAKETIME:
    FIXED["a member with an expired certificate is recovered"] = """
        init, protect b c, expire a, recover a, renew a, start a, until a b c serves
    """
# The long run has further schedules, and ends each with a repair.
if os.environ.get("KEYSTEAD_TEST_LONG"):
    FIXED |= {
        "a restored member has an id that the old cluster has removed": """
            init, replace a, until a serves, save b, kill a b c, start c, reinstall a, restore a, start a, pause 3,
            reinstall b c, restore b c, start a b c, until a b c serves
        """,
        "a member that was restored alone is forced": """
            init auto, save a, copy a, replace a, until a serves, kill a b c, revert a, restore a c 0 alone,
            force a, start a, until a serves, wipe b, start b, until b serves
        """,
        "all members are lost before the last one is replaced": """
            init, save a, kill a b c, recover a, start a, until a serves, replace b, until b serves,
            reinstall a b c
        """,
        "all members are lost after old volumes have brought replaced members back": """
            init, save a, copy a b c, replace b, until b serves, replace c, until c serves, revert a b c,
            restore a b c, start a b c, until a b c serves, replace a, until a serves, reinstall a b c
        """,
        "all volumes move to new addresses": "init, keep, move a b c",
        "copies of a stopped cluster start together": """
            init, stop a b c, copy a b c, start a b c, until a serves, revert a b c, start a b c, until a b c serves
        """,
        "the newest of several copies is recovered": """
            init, copy b c, until a serves, keep, copy a, revert a b c, recover a, start a, until a serves
        """,
    }
    FIXED = {name: f"{steps.replace(',', ', backup,', 1)}, repair" for name, steps in FIXED.items()}

# A bug, the invariant that it must break, and a schedule that meets it.
PLANTED = {
    "accept_other_history": (ONE_HISTORY, OTHER_SNAPSHOT),
    "accept_lone_restore": (NO_SPLIT, LONE_RESTORES),
    # A running majority would stop the member before it serves.
    "force_again": (NO_LOSS, f"{FORGOTTEN_FLAG}, kill b c, start a, until a serves"),
    "obey_any_removal": (MAJORITY, NEEDLESS_FORCE),
    "renew_after_loss": (FENCED, LOST_LOCK),
}


def search(steps: RecoverySteps, seed: int, length: int) -> Iterator[str]:
    """Each choice depends on the state at its time, so a seed repeats a run only as far as the timing is the same."""
    rng = random.Random(seed)
    yield from [rng.choice(["init", "init auto"]), "backup", "save a", "copy a b c"]
    is_healthy = True
    for _ in range(length):
        draw = options_when_healthy if is_healthy and rng.random() < 0.6 else options
        weights, choices = zip(*draw(steps, rng), strict=True)
        chosen = parse(rng.choices(choices, weights)[0])
        yield from chosen
        is_healthy = "repair" in chosen
        if rng.random() < 0.6:
            yield from [f"pause {rng.choice([0.3, 1, 3])}", "check"]
    yield "repair"


def options_when_healthy(steps: RecoverySteps, rng: random.Random) -> Iterator[tuple[float, str]]:
    """Procedures that are run by mistake on one host, perhaps twice, and disasters that strike all hosts."""
    one, *others = rng.sample("abc", 3)
    mistakes = ["recover {0}", "force {0}", "wipe {0}", "revert {0}", "restore {0}", "restore {0} -1 alone"]
    mistakes += ["expire {0}, recover {0}", "expire {0}, force {0}"] if FAKETIME else []
    drawn = [f"{it.format(one)}, start {one}, pause 2" for it in rng.choices(mistakes, k=rng.randint(1, 2))]
    yield 4, f"protect {' '.join(others)}, {', '.join(drawn)}, repair"
    # After a revert, a host may run a member that the operator's directory no longer has.
    if all(host.config.read_text().startswith(f"name: '{host.member}'") for host in steps.world.hosts):
        yield 1, f"rebuild{rng.choice(['', ' elsewhere'])}, repair, copy a b c"
        yield 1, "keep, move a b c, repair, copy a b c"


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
        yield 0.2 if FAKETIME else 0, f"expire {host}, start {host}"
        yield 0 if host.runs else 3, f"start {host}"
        yield (3, f"thaw {host}") if host.is_frozen else (0.4, f"freeze {host}")
        if host in serving:
            yield 0.4, f"save {host}"
        if set(serving) - {host} and (host not in serving or serving == world.hosts):
            yield 0.2 if host in serving else 2, f"replace {host}"
