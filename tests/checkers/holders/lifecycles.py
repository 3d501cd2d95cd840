"""Runs the situations of lifecycles.toml in each language. tests/checkers/holders/run starts it, with one `NAME=COMMAND`
for each.

A language's program reads lines of the form `ID STEP`, and prints one line for each: its state, as `field=value` pairs.
Each ID has its own client and its own keys below `ID/`. The program performs these steps:

    connect ENDPOINT
    session THROWN               opens a session of 30 s with the key `key`, the lock `lock`, and a callback for its loss
    lead WORK REFUSALS [BYTES]   campaigns in `election`, with that session if there is one. The value is `ID-value`,
                                 padded to BYTES. REFUSALS is `retry`, `give_up` or `default`. WORK is THROWN, `return`,
                                 `wait`, or `invalid_call`, which passes on the error of a call.
    config [RUNTIME]             follows the key `config`, whose values `parser:THROWN` and `callback:THROWN` trigger
                                 that. Rust can open it on an `idle_runtime` or a `dropped_runtime`.
    unblock                      lets a function return that `block` has blocked
    stop candidate, close candidate|session|config|client
    leave session                ends it as the end of a block does in that language
    state                        does nothing

THROWN is `none`, `error` for an ordinary one, `exotic` for one that an ordinary handler misses (a panic, a
`BaseException`, an `int`, an `Error`), `exit` for the end of the thread, or `block`.

The fields are `active`, `leads`, `terms` and `error` of the candidate, `held` and `notified` of the session, and `value`
and `config_error`. Rust and Java have no error before a candidate gives up, so they print `unknown`.

This file performs the other steps, and adds the fields `candidates`, `keys` (of the session) and `failures`:

    fail CODE MESSAGE, repair    the server responds to campaigns with this status, or stops doing so
    occupy                       another candidate leads
    revoke                       revokes the leases of the ID's keys, except that of `occupy`
    put VALUE, delete            changes `config`
    expect CONDITION... [within SECONDS]    waits until all hold at once. Each has `=`, `!=` or `>=`.
"""

import argparse
import concurrent.futures
import contextlib
import re
import shlex
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from failing_proxy import FailingProxy
from testbed import Cluster

import keystead

HERE = Path(__file__).resolve().parent
# For a busy machine. Only `within` is a promise.
TIMEOUT_SECS = 120
# The situations of one language that run at once. They wait most of the time.
CONCURRENCY = 12
# C++ prints the number of a kind.
KINDS = {
    number: name
    for name, number in re.findall(
        r"KS_ERROR_KIND_(\w+) = (\d+)", (HERE / "../../../bindings/c/include/keystead.h").read_text()
    )
}


class ViolationError(Exception):
    """A language has not done what the table says."""


@dataclass
class Situation:
    name: str
    steps: list[str]


def situations(language: str) -> Iterator[Situation]:
    table = tomllib.loads((HERE / "lifecycles.toml").read_text())
    for row in table["situation"]:
        each = row.get("each", [{}])
        for fields in table["lists"][each] if isinstance(each, str) else each:
            if language in (row | fields).get("only", [language]):
                yield Situation(row["name"].format(**fields), [step.format(**fields) for step in row["steps"]])


class Program:
    """The running program of one language. Any thread may call it."""

    def __init__(self, language: str, command: str) -> None:
        self.language = language
        self.errors = tempfile.TemporaryFile("a+")  # noqa: SIM115
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(shlex.split(command), stdin=pipe, stdout=pipe, stderr=self.errors, text=True)
        self._lock = threading.Lock()

    def perform(self, line: str) -> dict[str, str]:
        """Returns the state after the step. A step that hangs kills the program."""
        assert self.process.stdout is not None
        with self._lock, contextlib.suppress(BrokenPipeError):
            watchdog = threading.Timer(TIMEOUT_SECS, self.process.kill)
            watchdog.start()
            try:
                print(line, file=self.process.stdin, flush=True)
                if response := self.process.stdout.readline():
                    return dict(field.split("=", 1) for field in response.split())
            finally:
                watchdog.cancel()
        raise ViolationError(f"the program has exited with {self.process.wait()}")


class Run:
    """One situation in one language."""

    def __init__(self, name: str, program: Program, store: keystead.Client, proxy: FailingProxy, limit: float) -> None:
        self.name, self.program, self.store, self.proxy, self.limit_secs = name, program, store, proxy, limit
        self.marker = f"{name}-value".encode()

    def perform(self, steps: list[str]) -> None:
        needs_proxy = any(step.startswith("fail ") for step in steps)
        self._send(f"connect {self.proxy.endpoint if needs_proxy else self.store.endpoints[0]}")
        try:
            for step in steps:
                self._step(step)
        finally:
            self._send("close client")

    def _send(self, step: str) -> dict[str, str]:
        return self.program.perform(f"{self.name} {step}")

    def _step(self, step: str) -> None:
        match step.split():
            case ["fail", code, *message]:
                self.proxy.fail(self.marker, code, " ".join(message))
            case ["repair"]:
                self.proxy.repair(self.marker)
            case ["occupy"]:
                self.store.put(f"{self.name}/election/0", "another candidate")
            case ["revoke"]:
                for lease in {kv.lease for kv in self.store.range(prefix=f"{self.name}/").kvs if kv.lease}:
                    self.store.revoke(lease)
            case ["put", value]:
                self.store.put(f"{self.name}/config", value)
            case ["delete"]:
                self.store.delete(f"{self.name}/config")
            case ["expect", *conditions, "within", seconds]:
                self._expect(conditions, float(seconds))
            case ["expect", *conditions]:
                self._expect(conditions, self.limit_secs)
            case _:
                self._send(step)

    def _expect(self, conditions: list[str], limit_secs: float) -> None:
        deadline = time.monotonic() + limit_secs
        while True:
            is_late = time.monotonic() > deadline
            state = self._send("state")
            if all(self._holds(condition, state) for condition in conditions):
                return
            if is_late:
                raise ViolationError(f"expected {' '.join(conditions)}, found {state}")
            time.sleep(0.2)

    def _holds(self, condition: str, state: dict[str, str]) -> bool:
        field, relation, expected = re.split("([!>]?=)", condition)
        if field not in state:
            state[field] = str(self._count(field))
        found = state[field]
        if field.endswith("error"):
            found, expected = (str(KINDS.get(it, it)).replace("_", "").lower() for it in (found, expected))
        if relation == ">=":
            return int(found) >= int(expected)
        return found == "unknown" or (found == expected) == (relation == "=")

    def _count(self, field: str) -> int:
        if field == "failures":
            return self.proxy.failures[self.marker]
        prefixes = {"candidates": ["election/"], "keys": ["key", "lock/"]}[field]
        return sum(self.store.range(prefix=f"{self.name}/{it}", count_only=True).count for it in prefixes)


def check(program: Program, store: keystead.Client, proxy: FailingProxy, options: argparse.Namespace) -> bool:
    """Runs the situations of one language, and prints the result."""

    def violation(number: int, situation: Situation) -> str | None:
        try:
            Run(f"{program.language}-{number}", program, store, proxy, options.timeout).perform(situation.steps)
        except ViolationError as error:
            return f"lifecycles, {program.language}: FAILED: {situation.name}: {error}"
        return None

    chosen = [it for it in situations(program.language) if re.search(options.filter, it.name)]
    try:
        with concurrent.futures.ThreadPoolExecutor(CONCURRENCY) as pool:
            violations = list(filter(None, pool.map(violation, range(len(chosen)), chosen)))
    finally:
        program.process.kill()
        program.process.wait()
    if violations:
        program.errors.seek(0)
        print(program.errors.read(), *violations, sep="\n")
    else:
        print(f"lifecycles, {program.language}: {len(chosen)} situations passed")
    return not violations


def main() -> None:
    parser = argparse.ArgumentParser(description="Checks that all languages agree with lifecycles.toml.")
    parser.add_argument("programs", nargs="+", metavar="NAME=COMMAND")
    parser.add_argument("--filter", default="", help="only the situations whose name matches this expression")
    parser.add_argument("--timeout", type=float, default=TIMEOUT_SECS, help="the seconds that an `expect` may take")
    options = parser.parse_args()
    with Cluster() as cluster, keystead.Client(cluster.endpoints[0], deadline=TIMEOUT_SECS) as store:
        programs = [Program(*each.split("=", 1)) for each in options.programs]
        proxy = FailingProxy(cluster.endpoints[0])
        with concurrent.futures.ThreadPoolExecutor(len(programs)) as pool:
            passed = list(pool.map(lambda program: check(program, store, proxy, options), programs))
    sys.exit(not all(passed))


if __name__ == "__main__":
    main()
