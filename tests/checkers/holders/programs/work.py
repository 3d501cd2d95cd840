"""The unguarded work of holders in Python.

As the program `work.py NUMBER FILE [--ignore-signals]` it works under `keystead lock`, until FILE exists.
"""

import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path

STEP_SECS = 0.02
STEPS_TO_STOP = 5


def say(number: int, event: str) -> None:
    os.write(1, f"{number} {event}\n".encode())


def work(number: int, is_held: Callable[[], bool], is_finished: Callable[[], bool]) -> None:
    def step() -> None:
        say(number, "working")
        time.sleep(STEP_SECS)

    if not is_held():
        return
    say(number, "began")
    while is_held() and not is_finished():
        step()
    if not is_held():
        say(number, "told")
    for _ in range(STEPS_TO_STOP):
        step()


def main() -> None:
    number, finished, signals = int(sys.argv[1]), Path(sys.argv[2]), list[int]()

    def note(received: int, _: object) -> None:
        say(number, "told")
        signals.append(received)

    for stop in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGUSR1):
        signal.signal(stop, note)
    work(number, lambda: not signals or "--ignore-signals" in sys.argv, finished.exists)


if __name__ == "__main__":
    main()
