"""The sequences of procedures on two sites, fixed and random. site_steps.py says what each step does."""

import os
import random
from collections.abc import Iterator

from ledger import CURRENT, TERMS
from schedules import parse
from site_steps import SiteSteps
from sites import Site

UNDO = "sites 1 1, kill a, start a, check, save, check, kill a, pause 2, restore snapshot, check"

# Each invariant in the situations that have broken it.
FIXED = {
    "a restore holds the standby, which is restarted and promoted": f"{UNDO}, kill a, kill b, start b, force, check",
    "a recovery is followed by a switchover": """
        sites 3 1, lag a, kill a, recover a, check, rebuild, check, switch, check
    """,
    "a survivor has missed a switchover": "sites 3 1, lag a, switch, check, kill a, recover a, check",
}
if os.environ.get("KEYSTEAD_TEST_LONG"):
    FIXED |= {
        "brief faults send no client away from a standby": """
            sites 3 1, attach, cut, pause 15, heal, check, stays, stall, pause 15, heal, check, stays,
            freeze a, pause 15, heal, check, stays, kill a, pause 10, start a, check, stays
        """,
        "a standby loses its source": "sites 1 1, attach, cut, check, leaves, heal, check, attach",
        "a restore changes the cluster id": "sites 1 1, switch, check, kill b, pause 2, restore backup, check",
    }

# A bug, the invariant that it must break, and a schedule that meets it.
PLANTED = {"serve_while_held": (CURRENT, UNDO), "restart_terms": (TERMS, UNDO)}


def search(steps: SiteSteps, seed: int, length: int) -> Iterator[str]:
    """Each choice depends on the state at its time, so a seed repeats a run only as far as the timing is the same."""
    rng = random.Random(seed)
    yield rng.choices(["sites 3 1", "sites 1 3", "sites 3 3"], [6, 3, 1])[0]
    for _ in range(length):
        yield from preparations(steps, rng)
        weights, choices = zip(*procedures(steps, rng), strict=True)
        yield from parse(rng.choices(choices, weights)[0])
        yield "check"


def preparations(steps: SiteSteps, rng: random.Random) -> Iterator[str]:
    """What has no effect until a later procedure meets it."""
    if not steps.snapshot and rng.random() < 0.5:
        yield from ["save", "pause 1"]
    for site in steps.world.sites:
        if len(site.running) == 3 and rng.random() < 0.5:
            yield from [f"lag {site}", "pause 1"]


def procedures(steps: SiteSteps, rng: random.Random) -> Iterator[tuple[float, str]]:
    """What the operator can do now, with weights."""
    primary, other = steps.world.sites
    is_lost = other.state in ("lost", "retired")
    # The standby may be restarted while the primary is down, or be down itself during the procedure.
    outage = f"kill {primary}, pause 2"
    restart = "" if is_lost else rng.choice(["", f", kill {other}, start {other}"])
    before, after = ("", "") if is_lost or rng.random() < 0.8 else (f"kill {other}, ", f", start {other}")

    yield 4 * (other.state == "follows"), "switch"
    yield 0 if is_lost else 1.5 if other.state == "follows" else 4, f"{outage}{restart}, force"
    yield 4 * can_recover(primary), f"{before}{outage}, recover {primary}{after}"
    yield 2 * can_recover(other), f"kill {other}, recover {other}"
    yield 1, f"{before}{outage}, restore backup{after}"
    yield 2 * bool(steps.snapshot), f"{before}{outage}, restore snapshot{after}"
    yield 0.3 if other.state == "follows" else 3, "rebuild"
    yield 2 * (other.state == "lost"), "demote"
    for site in (primary, other) if other.state == "follows" else (primary,):
        yield 0.7 * (len(site.hosts) == 3), f"replace {site}"
    yield 0.3 * (other.state == "follows"), f"{rng.choice(['cut', 'stall'])}, pause 3, heal"


def can_recover(site: Site) -> bool:
    return len(site.members) == 3
