"""What the holders did. All holders write to one pipe, so the journal has their events in the true order.

The checker writes one command a line to a holder:

    take NUMBER LIMIT_MS    ask for the lock, without a limit if it is 0, and work while it is held
    finish                  end the work
    cancel                  cancel the attempt in the language's own way
    exit                    exit the process without a release

A holder writes `NUMBER EVENT`. The events are `began`, `working` every 20 ms, `told` when it learns that the lock is
lost, `busy`, `failed REASON`, and `done` when no code waits or works any more. Work needs 100 ms to stop.
"""

import os
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from math import inf

NEVER = inf


@dataclass
class Attempt:
    """One request for the lock, and the work under it. Times are of the checker's monotonic clock."""

    number: int
    holder: str
    asked: float = field(default_factory=time.monotonic)
    pid: int = 0
    began: float = NEVER
    worked: list[float] = field(default_factory=list)
    told: float = NEVER
    busy: float = NEVER
    done: float = NEVER
    # From this time on the holder reached no member.
    cut_off: float = NEVER
    # An operator has released the lock, or deleted its key.
    released: float = NEVER
    deleted: float = NEVER
    # A read that began after `done` found no key of the holder.
    vacated: float = NEVER

    def __str__(self) -> str:
        return f"attempt {self.number} of {self.holder}"


class Journal:
    """Numbers the attempts, and records their events."""

    def __init__(self) -> None:
        self.attempts: list[Attempt] = []
        self._lines: list[tuple[float, str]] = []
        reading, self.descriptor = os.pipe()
        threading.Thread(target=self._read, args=[reading], daemon=True).start()

    def begin(self, holder: str) -> Attempt:
        self.attempts.append(Attempt(len(self.attempts), holder))
        return self.attempts[-1]

    def write(self, attempt: Attempt, event: str) -> None:
        """Records an event for a holder that cannot, in order with the holders' own."""
        os.write(self.descriptor, f"{attempt.number} {event}\n".encode())

    def note(self, text: str) -> None:
        self._lines.append((time.monotonic(), text))

    def trace(self, since: float) -> str:
        return "\n".join(f"{at - since:7.3f}  {line}" for at, line in self._lines if at >= since)

    def _read(self, descriptor: int) -> None:
        for line in os.fdopen(descriptor):
            number, event, *_ = line.split()
            attempt, now = self.attempts[int(number)], time.monotonic()
            if event == "working":
                attempt.worked.append(now)
                continue
            self.note(f"{attempt}: {line.partition(' ')[2].strip()}")
            if event != "failed":
                setattr(attempt, event, min(now, getattr(attempt, event)))


def within(limit_secs: float, condition: Callable[[], object]) -> bool:
    """Waits until the condition holds. Returns False if the limit has passed first."""
    deadline = time.monotonic() + limit_secs
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.01)
    return True
