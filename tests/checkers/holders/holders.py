"""The processes that contend for the lock, each behind relays of its own."""

import contextlib
import os
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from cluster import LOCK
from journal import NEVER, Attempt, Journal
from testbed import Link, Relay

TTL_SECS = 4
PROGRAMS = Path(__file__).parent / "programs"
# The exit code of `keystead lock` if the lock was busy.
BUSY = 75


class Holder:
    """A program that uses a library. It serves one attempt after another, and is started again when it has ended."""

    def __init__(self, name: str, command: list[str], endpoints: list[str], journal: Journal) -> None:
        self.name = name
        self.ttl_secs = TTL_SECS
        self._command = command
        self._journal = journal
        self._relays = [Relay(endpoint) for endpoint in endpoints]
        self._cut_off = NEVER
        self._process: subprocess.Popen[bytes] | None = None
        self._attempt: Attempt | None = None

    def needs_start(self) -> bool:
        return self._process is None or self._process.poll() is not None

    def take(self, limit_ms: int) -> Attempt:
        """Starts an attempt. A limit of 0 means none."""
        attempt = self._attempt = self._journal.begin(self.name)
        attempt.cut_off = self._cut_off
        self._ask(attempt, limit_ms)
        return attempt

    def finish(self) -> None:
        self._tell("finish")

    def cancel(self, _: random.Random) -> None:
        self._tell("cancel")

    def exit(self) -> None:
        self._tell("exit")

    def kill(self) -> None:
        if self._process:
            self._process.kill()

    def cut(self, link: Link) -> None:
        for relay in self._relays:
            relay.set(link)
        self._cut_off = min(self._cut_off, time.monotonic())
        if self._attempt and self._attempt.done == NEVER:
            self._attempt.cut_off = self._cut_off

    def heal(self) -> None:
        self._cut_off = NEVER
        for relay in self._relays:
            relay.set("open")

    def _tell(self, command: str) -> None:
        if self._process and self._process.stdin:
            with contextlib.suppress(BrokenPipeError):
                self._process.stdin.write(f"{command}\n".encode())

    def _ask(self, attempt: Attempt, limit_ms: int) -> None:
        if self._process is None or self.needs_start():
            self._process = self._spawn([*self._command, LOCK, str(self.ttl_secs)])
        attempt.pid = self._process.pid
        self._tell(f"take {attempt.number} {limit_ms}")

    def _spawn(self, command: list[str]) -> subprocess.Popen[bytes]:
        environment = os.environ | {"ETCDCTL_ENDPOINTS": ",".join(relay.endpoint for relay in self._relays)}
        process = subprocess.Popen(
            command,
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=self._journal.descriptor,
            stderr=subprocess.PIPE,
            env=environment,
        )
        threading.Thread(target=self._follow, args=[process], daemon=True).start()
        return process

    def _follow(self, process: subprocess.Popen[bytes]) -> None:
        """Keeps the process's messages, and ends its attempt when it and its children have ended."""
        for line in process.stderr or []:
            self._journal.note(f"{self.name} logs: {line.decode(errors='replace').rstrip()}")
        code = process.wait()
        self._journal.note(f"{self.name} has exited with {code}")
        for attempt in self._journal.attempts:
            if attempt.pid == process.pid and attempt.done == NEVER:
                if code == BUSY:
                    self._journal.write(attempt, "busy")
                self._journal.write(attempt, "done")


class ShellHolder(Holder):
    """`keystead lock` with a script whose child does the work. Each attempt is a new process."""

    def __init__(self, name: str, command: list[str], endpoints: list[str], journal: Journal) -> None:
        super().__init__(name, command, endpoints, journal)
        self._scratch = tempfile.TemporaryDirectory()
        # The program has no standard input, so this file tells it to finish.
        self._finished = Path(self._scratch.name, "finished")

    def needs_start(self) -> bool:
        return False

    def finish(self) -> None:
        self._finished.touch()

    def cancel(self, rng: random.Random) -> None:
        if self._process:
            self._process.send_signal(rng.choice([signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGUSR1]))

    def exit(self) -> None:
        if self._process:
            self._process.terminate()

    def _ask(self, attempt: Attempt, limit_ms: int) -> None:
        self._finished.unlink(missing_ok=True)
        limit = [f"--timeout={limit_ms}ms"] if limit_ms else []
        script = ["sh", "-c", '"$@"; exit', "sh", sys.executable, str(PROGRAMS / "work.py"), str(attempt.number)]
        lock = [os.environ["KEYSTEAD_BIN"], "lock", f"--ttl={self.ttl_secs}", *limit, LOCK, "--"]
        self._process = self._spawn([*lock, *script, str(self._finished), *self._command])
        attempt.pid = self._process.pid
