"""What the scheduled programs share with their test. Each runs in a directory of its own, beside `runs` and `late`."""

import os
import time
from pathlib import Path

PERIOD_SECS = 6


def tick_at(unix_secs: float) -> int:
    return int(unix_secs // PERIOD_SECS * PERIOD_SECS)


def start_late_if_asked(tick: int, delay_secs: float) -> None:
    if Path("../late").read_text() == str(tick):
        time.sleep(delay_secs)


def record(tick: int) -> None:
    with Path("../runs").open("a") as runs:
        runs.write(f"{tick} {os.getsid(0)} {time.time() - tick}\n")
