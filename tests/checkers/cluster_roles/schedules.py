"""The fixed schedules, and the random ones of the search. steps.py says what each step does."""

import random
from collections.abc import Iterator

from ledger import FENCED, NO_LAG, ONE_PRIMARY, WHOLE_STATE
from steps import Steps
from traps import TRAPS
from world import FOLLOWING

LOST_LOCK = """
    bootstrap a, follow b a, session a, until b current, kill b, write 20, lock a, kill a, start b, force b,
    session b, lock b
"""

# Each rule in the situations that have broken it.
FIXED = {
    "switchover": """
        bootstrap a, follow b a, follow c a, until b current, until c current,
        promote b after stop, until a ROLE DEMOTED, undo a, heal b, until a healthy, until b current,
        promote b after commit, undo a, restart b, heal b, abort b, until a healthy, until b current,
        promote b, until b healthy, promote c, until c ROLE STANDBY,
        point c b, until c current, force c, check, until b SUPERSEDED
    """,
    "switchover from etcd": """
        bootstrap a etcd, follow b a, follow c a, until b current,
        promote b after stop, until a ALARM, undo a, cut b, heal b, pause 2, abort b, until b current,
        promote b before commit, undo a, heal b, until a ALARM, abort b, until a healthy, until b current,
        cut b, until c current, force b 0, pause 2, compact b, point c b, check
    """,
    "force while an abort waits": """
        bootstrap a, follow b a, until b current,
        promote b after commit, begin_abort b, force b, heal b, pause 2, until a ROLE DEMOTED
    """,
    "force after an abort at etcd has timed out": """
        bootstrap a etcd, follow b a, follow c a, until b current, until c current,
        promote b after commit, abort b, force c, heal b, pause 2, until a ALARM
    """,
    "abort that reaches another cluster": """
        bootstrap a, follow b a, follow c a, until b current, until c current,
        promote b after commit, kill b, heal b, point b c, abort b, kill b, point b a, abort b, until a healthy
    """,
    "second migration from etcd": """
        bootstrap a etcd, follow b a, follow c a, until b current, until c current,
        promote b, point c b, until c current, promote c, until c healthy
    """,
    "undo at etcd while a repeated promotion waits": """
        bootstrap a etcd, follow b a, until b current,
        promote b after commit, restart b, promote b, undo a, heal b, pause 2
    """,
    "restore beside a running primary": """
        bootstrap a, follow b a, until b current, promote b, until b healthy, cut b,
        backup start, until agent current, backup kill, restore a backup bump, point a b, until a alert,
        follow c a, until c current, check, until b healthy
    """,
    "a forced promotion loses a lock": LOST_LOCK,
    "a restore of a backup loses a lock": """
        bootstrap a, session a, backup start, until agent current, backup kill, lock a, restore a backup bump,
        session a, lock a
    """,
    "a standby is forced after a bump of its source": """
        bootstrap a, follow b a, save a, write 3, until b current, restore a snapshot bump, write 60, session a, lock a,
        check, until b informed, kill a, force b, session b, lock b
    """,
    "whole state": """
        bootstrap a etcd, follow b a, until b current, strand b, until b ROLE LOADING, force b, kill b,
        bootstrap a, follow c a, until c current, bootstrap a, check, cut c, restart c, check, force c
    """,
    "backup": """
        bootstrap a etcd, follow b a, backup start, until b current, until agent current,
        clock agent +30d, promote b, until b healthy, until agent current, check,
        clock agent +0, backup empty, check, until agent current, check,
        backup kill, restore a backup, check
    """,
    "backup that is lost while there is no primary": """
        bootstrap a, backup start, until agent current, pause 3, demote a, pause 3, backup empty, check
    """,
    "backup that loses its source in a slow start": """
        bootstrap a, follow b a, follow c a, backup start, until b current, until c current,
        promote c, until c healthy, until agent current, force b, until b healthy,
        demote c, pause 3, backup cut, pause 10, check
    """,
}

# A bug, the rule that it must break, and a schedule that meets it.
PLANTED = {
    "switch_over_twice": (
        ONE_PRIMARY,
        """bootstrap a, follow b a, follow c a, until b current, until c current,
        promote c before stop, promote b, until b healthy, cut b, heal c, until bug hit, promote c, until c healthy""",
    ),
    "forget_lost_source": (WHOLE_STATE, "bootstrap a, follow b a, until b current, bootstrap a, check"),
    "promote_half_loaded": (WHOLE_STATE, "bootstrap a etcd, follow b a, until b current, strand b, force b"),
    "reuse_lost_revisions": (FENCED, LOST_LOCK),
    "trust_vanished_backup": (NO_LAG, "bootstrap a, backup start, until agent current, backup empty, check"),
}


def parse(schedule: str) -> list[str]:
    return [step.strip() for step in schedule.split(",")]


def search(steps: Steps, seed: int, length: int, has_etcd: bool) -> Iterator[str]:
    """Each choice depends on the roles at its time, so a seed repeats a run only as far as the timing is the same."""
    rng = random.Random(seed)
    kind = "etcd" if has_etcd and rng.random() < 0.35 else "keystead"
    yield from [f"bootstrap a {kind}", "follow b a", "follow c a", "backup start", "until b current"]
    for _ in range(length):
        weights, choices = zip(*options(steps, rng), strict=True)
        yield from parse(rng.choices(choices, weights)[0])
        if rng.random() < 0.4:
            yield f"pause {rng.choice([0.3, 1, 2.5])}"
    for cluster in steps.world.clusters:
        yield from [f"start {cluster}", f"heal {cluster}"]
    yield from ["backup heal", "backup start", "pause 4", "check"]


def options(steps: Steps, rng: random.Random) -> Iterator[tuple[float, str]]:
    """What can be done now, with weights. Repairs weigh more than faults, so that most steps meet working clusters."""
    world = steps.world
    yield 5, "check"
    yield 1.5, "backup " + rng.choice(["kill", "empty", "cut"])
    yield 0 if world.agent.runs else 6, "backup start"
    yield 0 if world.agent.links[0].is_healthy else 6, "backup heal"
    yield 1.5, f"clock {rng.choice(['agent', 'agent', *'abc'])} {rng.choice(['+30d', '-1d', '+0'])}"
    primaries = [one for one in world.running() if world.known[one].health == "healthy"]
    for one in world.clusters:
        known = world.known[one]
        other = rng.choice([it for it in primaries if it is not one] or [it for it in world.clusters if it is not one])
        bump = rng.choice(["", "bump"])
        is_source = any(it.source is one for it in world.clusters)
        is_idle = not (one.source in primaries and known.health in FOLLOWING) or known.is_held
        yield 2.5 if is_idle and primaries != [one] else 0.2, f"follow {one} {other}, pause 1"
        yield 0.4 if is_source else 0.1, f"bootstrap {one} {'etcd' if one.is_etcd else 'keystead'}"
        yield 0.4, f"restore {one} backup {bump}"
        yield 0.8 if steps.snapshots else 0, f"restore {one} snapshot {bump}"
        yield 0 if one.link.is_healthy else 6, f"heal {one}"
        if not one.runs:
            yield 8, f"start {one}"
            continue
        yield 1, f"{rng.choice(['kill', 'restart'])} {one}"
        yield 0.7, f"save {one}"
        is_stopped = known.health.startswith(("ROLE DEMOTED", "ALARM"))
        yield 3 if is_stopped else 0, f"undo {one}"
        yield 1 if one in primaries else 0, f"compact {one}"
        if one.is_etcd:
            continue
        yield 3 if is_idle and one.source is not other else 0.3, f"point {one} {other}"
        yield 0.7 if primaries else 4, f"force {one} {rng.choice([0, 1000000, 1000000])}"
        yield 3 if known.is_held or known.health == "SUPERSEDED" else 0.1, f"resume {one}"
        if known.health not in FOLLOWING:
            yield 2 if len(primaries) > 1 or known.health == "SUPERSEDED" else 0.5, f"demote {one}"
        elif source := one.source:
            weight = 0.3 if is_idle else 1
            yield 1, f"{rng.choice(['cut', 'stall'])} {one}"
            yield 3 if known.may_take_over else 0.2, f"abort {one}"
            yield 4 * weight, f"switch {one}"
            yield 0.7 if not is_idle and known.head else 0, f"strand {one}"
            rival = next(it for it in world.clusters if it not in (one, source))
            meddlings = [f"restart {one}", f"cut {one}", f"abort {one}", f"force {one}"]
            if source.runs:
                meddlings += [f"restart {source}", f"undo {source}", f"undo {source}, cut {one}"]
            if rival.runs and not rival.is_etcd:
                meddlings += [f"promote {rival}", f"promote {rival} {rng.choice(TRAPS)}"]
            meddling = ", ".join(rng.sample(meddlings, rng.randint(1, 3)))
            bypass = rng.choice(["", f"bypass {one}, "])
            yield 7 * weight, f"promote {one} {rng.choice(TRAPS)}, {bypass}{meddling}, heal {one}"
