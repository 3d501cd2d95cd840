"""One round: a holder takes the lock, a rival asks for it, faults happen, and everything is repaired."""

import contextlib
import random
import subprocess
import time
from collections.abc import Callable
from typing import NamedTuple

import rules
from cluster import Cluster
from holders import TTL_SECS, Holder
from journal import NEVER, Attempt, Journal, within
from testbed import Link

import keystead

# The limit of every wait that must end, with room for a loaded machine.
TIMEOUT_SECS = 60
# The limit of a rival that does not wait for ever.
LIMIT_MS = 1500
OUTAGES: list[Link] = ["refuse", "discard", "hold"]


class Plan(NamedTuple):
    holder: str
    rival: str
    # Names of methods of `Round`, in their order.
    faults: list[str]
    rival_gives_up: bool = False


class Round:
    def __init__(self, plan: Plan, holders: dict[str, Holder], cluster: Cluster, journal: Journal, seed: str) -> None:
        self._plan, self._cluster, self._journal = plan, cluster, journal
        self._holder, self._rival = holders[plan.holder], holders[plan.rival]
        self._rng = random.Random(seed)
        self._first = len(journal.attempts)
        self._members_were_healthy = True
        self._operators: list[subprocess.Popen[bytes]] = []
        # When the last fault has had its effect.
        self._until = 0.0

    def run(self) -> list[str]:
        """Returns the violations."""
        # Otherwise the faults would meet the start of the rival's process, and not its attempt.
        if self._rival.needs_start():
            first = self._take_free_lock(self._rival)
            self._rival.finish()
            within(TIMEOUT_SECS, lambda: first.vacated < NEVER)
        self._held = self._take_free_lock(self._holder)
        if "isolate_rival" in self._plan.faults:
            self._rival.cut(self._outage())
        self._waiting = self._rival.take(LIMIT_MS if self._plan.rival_gives_up else 0)
        if self._plan.rival_gives_up:
            self._last(TIMEOUT_SECS)
        for name in self._plan.faults:
            # Short pauses meet an acquisition in its course, long ones a holder that watches its key.
            time.sleep(self._rng.uniform(0, self._rng.choice([0.02, 0.3, 1.0])))
            self._journal.note(f"fault: {name}")
            FAULTS[name](self)
        within(self._until - time.monotonic(), lambda: min(self._waiting.began, self._waiting.done) < NEVER)
        attempts = self._repair()
        return [*rules.told(attempts, self._members_were_healthy), *rules.abandoned(attempts), *rules.busy(attempts)]

    def _take_free_lock(self, holder: Holder) -> Attempt:
        # An attempt may fail while its client still recovers from the round before.
        for _ in range(5):
            attempt = holder.take(0)
            if self._responded(attempt) and attempt.began < NEVER:
                return attempt
        raise TimeoutError(f"{holder.name} did not get the free lock")

    def _responded(self, attempt: Attempt) -> bool:
        return within(TIMEOUT_SECS, lambda: min(attempt.began, attempt.done) < NEVER)

    def _repair(self) -> list[Attempt]:
        self._journal.note("repair")
        attempts = self._journal.attempts[self._first :]
        self._cluster.start()
        for holder in (self._holder, self._rival):
            holder.heal()
            holder.finish()
        if not within(TIMEOUT_SECS, lambda: all(attempt.done < NEVER for attempt in attempts)):
            self._journal.note("an attempt has not ended")
        for operator in self._operators:
            operator.kill()
            operator.wait()
        # A killed holder's key lasts a TTL, a released one's two, and an election starts the time again.
        within(6 * TTL_SECS, lambda: all(attempt.vacated < NEVER for attempt in attempts))
        return attempts

    def _last(self, secs: float) -> None:
        """Lets the round go on for this long, unless the rival gets its response."""
        self._until = max(self._until, time.monotonic() + secs)

    def _outage(self) -> Link:
        return self._rng.choice(OUTAGES)

    def finish(self) -> None:
        self._holder.finish()
        self._last(2)

    def cut_holder(self) -> None:
        self._holder.cut(self._outage())
        self._last(3 * TTL_SECS)

    def cut_rival(self) -> None:
        self._rival.cut(self._outage())
        self._last(TTL_SECS / 2)

    def isolate_rival(self) -> None:
        """`run` has cut the rival off before it asked."""
        self._last(1)

    def kill_leader(self) -> None:
        self._members_were_healthy = False
        self._cluster.leader().kill()
        self._last(TTL_SECS / 2)

    def kill_majority(self) -> None:
        self._members_were_healthy = False
        for member in self._rng.sample(self._cluster.members, 2):
            member.kill()
        self._last(self._rng.uniform(0, 1.5 * TTL_SECS))

    def kill_holder(self) -> None:
        self._holder.kill()
        self._last(3 * TTL_SECS)

    def exit_holder(self) -> None:
        self._holder.exit()
        self._last(3 * TTL_SECS)

    def cancel_holder(self) -> None:
        self._holder.cancel(self._rng)
        self._last(1.5)

    def cancel_rival(self) -> None:
        self._rival.cancel(self._rng)
        self._last(0.5)

    def release(self) -> None:
        # The command takes the lock from its holder of that moment, which may be the rival already.
        self._held.released = min(self._held.released, time.monotonic())
        self._operators.append(self._cluster.release())
        self._last(3 * TTL_SECS)

    def delete_key(self) -> None:
        with contextlib.suppress(keystead.KeysteadError):
            if key := self._cluster.key_of(self._held):
                self._held.deleted = min(self._held.deleted, time.monotonic())
                self._cluster.delete(key)
                within(rules.NOTICE_SECS + 1, lambda: min(self._held.told, self._held.done) < NEVER)


FAULTS: dict[str, Callable[[Round], None]] = {
    fault.__name__: fault
    for fault in (
        Round.finish,
        Round.cut_holder,
        Round.cut_rival,
        Round.isolate_rival,
        Round.kill_leader,
        Round.kill_majority,
        Round.kill_holder,
        Round.exit_holder,
        Round.cancel_holder,
        Round.cancel_rival,
        Round.release,
        Round.delete_key,
    )
}
