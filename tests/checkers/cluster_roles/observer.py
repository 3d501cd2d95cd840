"""What the checks of roles, of disaster recovery and of two sites share: the ledger, the trace of a run, and waiting.

One thread does everything. Whenever it waits, it calls `look`, so writes meet every stage of a procedure.
"""

import random
import subprocess
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable

from ledger import PROGRESS, BrokenRule, Ledger
from programs import TIMEOUT_SECS, Machine

# How long a status, health check or metric may be wrong. The product needs about two seconds, and the rest is for a loaded machine.
SETTLE_SECS = 30
# The same once a planted bug was hit, when it is known to stay wrong.
PLANTED_SETTLE_SECS = 3


class Observer(ABC):
    look_interval_secs = 0.15

    def __init__(self, machine: Machine, seed: int) -> None:
        self.machine = machine
        self._rng = random.Random(seed)
        self.ledger = Ledger(self._rng)
        self.trace: list[str] = []
        # The rules that were broken without ending the run.
        self.broken: list[BrokenRule] = []
        self.counts = Counter[str]()
        self._began = time.monotonic()

    @abstractmethod
    def look(self) -> None:
        """Reads and writes everywhere once, and checks the results."""

    def note(self, text: str) -> None:
        self.trace.append(f"{time.monotonic() - self._began:7.2f}  {text}")

    def record(self, command: subprocess.CompletedProcess[str]) -> bool:
        """Notes what a command printed, and returns whether it succeeded."""
        printed = " ".join((command.stdout + command.stderr).split())
        self.note(f"    exit {command.returncode}: {printed[-400:]}")
        return command.returncode == 0

    def wait(self, condition: Callable[[], object], limit_secs: float) -> bool:
        deadline = time.monotonic() + limit_secs
        while not condition():
            if time.monotonic() > deadline:
                return False
            time.sleep(self.look_interval_secs)
            self.look()
        return True

    def expect(self, condition: Callable[[], object], failure: str) -> None:
        if not self.wait(condition, TIMEOUT_SECS):
            raise BrokenRule(PROGRESS, failure)

    def check_eventually(self, rule: str, fault: Callable[[], str | None], limit_secs: float = SETTLE_SECS) -> None:
        """Fails if a fault lasts."""
        deadline = time.monotonic() + limit_secs
        while evidence := fault():
            if time.monotonic() > deadline:
                raise BrokenRule(rule, evidence)
            if self.machine.has_hit_bug():
                deadline = min(deadline, time.monotonic() + PLANTED_SETTLE_SECS)
            self.wait(lambda: False, 0.5)
