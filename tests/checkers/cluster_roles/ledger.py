"""Every write that the checker has sent, as a tree, and the names of the rules.

A write is a transaction that changes a few keys and sets the key `HEAD` to its number, if `HEAD` still names its parent.
So one read tells which write a cluster has, and what all its keys must be.
"""

import random
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

PREFIX = "tracked/"
HEAD = f"{PREFIX}head"
KEYS = [f"{PREFIX}{number}" for number in range(12)]

ONE_PRIMARY = "there is at most one primary, unless an operator forces it and is told"
WHOLE_STATE = "a standby keeps a whole state"
NO_LAG = "no lag means that the newest state can be restored"
ONE_HISTORY = "members that form one cluster have one history"
NO_SPLIT = "the endpoints of one profile never serve two histories without an error or an alert"
NO_LOSS = "no acknowledged write is discarded, except by a command that says so and runs once"
MAJORITY = "a healthy majority keeps running, with all its writes, whatever is done to the other member"
BACKED_UP = "a repaired cluster is backed up again"
FENCED = "a lock has one holder, and fencing tokens rise, even if history is lost"
CURRENT = "every watcher is current or has been told, and a held standby serves no application"
UNDISTURBED = "a brief fault of the source or of the link sends no client away from a standby"
TERMS = "the Raft term of a cluster id never falls"
PROGRESS = "what should work does work"


class BrokenRule(Exception):
    def __init__(self, rule: str, evidence: str) -> None:
        super().__init__(f"The rule that {rule} is broken: {evidence}")
        self.rule = rule


class Entry(NamedTuple):
    value: str
    lease: int


State = dict[str, Entry]


@dataclass(eq=False)
class Write:
    number: int
    parent: "Write | None"
    state: State
    cluster: str = ""
    # When it was acknowledged, or first read. Times are of the checker's monotonic clock.
    committed: float = inf
    # When a primary that passed its health check last wrote on top of it.
    newest_until: float = -inf
    # The committed write that continues it without an operator's force.
    child: "Write | None" = field(default=None, repr=False)

    def includes(self, other: "Write") -> bool:
        write: Write | None = self
        while write and write.number > other.number:
            write = write.parent
        return write is other

    def __str__(self) -> str:
        return f"write {self.number} at {self.cluster}" if self.parent else "the empty state"


class Ledger:
    def __init__(self, rng: random.Random) -> None:
        self.empty = Write(0, None, {}, committed=-inf)
        self.writes = [self.empty]
        self._rng = rng

    def draft(self, parent: Write, cluster: str, lease: int) -> Write:
        """A write that deletes one key and puts another, with the lease unless that is 0."""
        number = len(self.writes)
        deleted, put = self._rng.sample(KEYS, 2)
        state = {key: entry for key, entry in parent.state.items() if key != deleted}
        state |= {put: Entry(str(number), lease), HEAD: Entry(str(number), 0)}
        self.writes.append(Write(number, parent, state, cluster))
        return self.writes[-1]

    def commit(self, write: Write, now: float, was_forced: bool) -> None:
        """Two primaries, or a planned promotion that loses a write, give a write a second child."""
        write.committed = now
        if write.parent and not was_forced:
            if child := write.parent.child:
                raise BrokenRule(ONE_PRIMARY, f"both {child} and {write} continue {write.parent}")
            write.parent.child = write

    def identify(self, state: State, where: str, rule: str) -> Write:
        """The write after which a cluster had exactly this state."""
        write = self.writes[int(state[HEAD].value)] if HEAD in state else self.empty
        if differences := sorted(state.items() ^ write.state.items()):
            raise BrokenRule(rule, f"{where} has a state that never existed; it differs from {write} in {differences}")
        return write
