"""Processes with many clients that each hold a lock: `keystead-bench hold`, or its counterpart in Go."""

import contextlib
import resource
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from member import built

SETUP_TIMEOUT_SECS = 60


def keystead_holders() -> list[str]:
    return [built("keystead-bench", "KEYSTEAD_BENCH_BIN"), "hold"]


class Holders:
    """Follows the output of one process."""

    def __init__(self, process: subprocess.Popen[str], clients: int) -> None:
        self.process = process
        self.states = [""] * clients
        self.losses = 0
        self.losers: set[str] = set()
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self) -> None:
        assert self.process.stdout
        for number, state in map(str.split, self.process.stdout):
            self.states[int(number)] = state
            if state == "lost":
                self.losses += 1
                self.losers.add(number)

    def all(self, state: str) -> bool:
        if self.process.poll() is not None:
            raise subprocess.CalledProcessError(self.process.returncode, self.process.args)
        return self.states.count(state) == len(self.states)

    def acquire(self) -> bool:
        """Returns whether all clients get their locks in time."""
        deadline = time.monotonic() + SETUP_TIMEOUT_SECS
        while not self.all("holds") and time.monotonic() < deadline:
            time.sleep(0.1)
        return self.all("holds")

    def announce_restart(self) -> None:
        """From now on, a client's state is "back" once it has its lock and a response."""
        assert self.process.stdin
        self.process.stdin.close()


@contextlib.contextmanager
def holding(program: list[str], clients: int, profile: Path) -> Iterator[Holders]:
    """Runs the clients during the block."""
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    command = [*program, str(clients), str(profile)]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    try:
        yield Holders(process, clients)
    finally:
        process.kill()
        process.wait()
