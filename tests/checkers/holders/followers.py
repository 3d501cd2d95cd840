"""Takes the long-lived objects of each language through the same faults, and checks that each is current, or reports
that it is not. tests/checkers/holders/run starts it, with one `NAME=COMMAND` for each language.

A follower gets its endpoint and its name as arguments. It logs in as `follower:secret`, opens these objects, and prints
`OBJECT STATE` for each, at least whenever the state changes:

    resolver      of services/api: the metadata of its first endpoint
    cache         of config/: the value of config/value, read after each notice of a subscription
    observer      of elections/observed: the leader's value, or `stale`. It tries again after an error.
    registration  of services/NAME, with the metadata in the key `metadata`: `registered`, or `stale`
    candidate     of elections/NAME: `leads`, or `stale`
    resolver.error, cache.error: `none`, or the message

The registration and the candidate have a TTL of 2 s. On the JVM, `listener` is a resolver that only its listener refers
to. In Java, `grpc` is a gRPC name resolver: the port of its first address, or `stale`.

After the line `gc` a follower collects garbage and prints `gc done`. After `close` it closes each object, prints
`OBJECT ended` when the wait on that object has ended, and exits at the end of its input.
"""

import argparse
import contextlib
import json
import os
import random
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from testbed import Cluster, Member, Relay

import keystead

# For a busy machine. A run without a violation never waits this long.
TIMEOUT_SECS = 120
CLOSED = ["resolver", "cache", "observer", "registration", "candidate"]
NUMBERS = ["0", "-0.0", "1.10", "1E2", "1e-7", "18446744073709551616", "0.1000000000000000055", "-9007199254740993"]
STRINGS = ['""', '"a b"', '"é✓𝄞"', r'"\u00e9\ud834\udd1e"', r'"\"\\\/\n\u0000"', '"<&>"']


class ViolationError(Exception):
    """An object is not current and does not report that, or has ended."""


def generated_json(rng: random.Random, depth: int = 3) -> str:
    """JSON that parsing and printing would change: in its numbers, escapes, spaces and the order of its fields."""
    if depth == 0:
        return rng.choice([*NUMBERS, *STRINGS, "true", "null"])
    values = [generated_json(rng, rng.randrange(depth)) for _ in range(rng.randint(3, 6))]
    comma = rng.choice([",", ", "])
    if rng.random() < 0.3:
        return f"[{comma.join(values)}]"
    names = rng.sample("abcdefé", len(values))
    return "{" + comma.join(f'"{name}":{value}' for name, value in zip(names, values, strict=True)) + "}"


class Follower:
    """A running program, and the last state that it printed for each object."""

    def __init__(self, name: str, command: list[str], endpoint: str) -> None:
        self.name = name
        self.states: dict[str, str] = {}
        self.errors = tempfile.TemporaryFile("w+")  # noqa: SIM115
        self.process = subprocess.Popen(
            [*command, endpoint, name],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self.errors,
            encoding="utf-8",
        )
        threading.Thread(target=self._read, daemon=True).start()

    def send(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def has_same_json(self, found: str, expected: str) -> bool:
        """Python's API has values and not texts, so there the values and their order must be the same."""
        with contextlib.suppress(ValueError):
            if self.name == "python":
                return json.dumps(json.loads(found)) == json.dumps(json.loads(expected))
        return found == expected

    def _read(self) -> None:
        for line in self.process.stdout or []:
            name, _, state = line.rstrip("\n").partition(" ")
            self.states[name] = state


class Scenario:
    """One member behind a relay, and the values that the followers should have."""

    def __init__(self, server: Member, relay: Relay, seed: int) -> None:
        self.server, self.relay, self.rng = server, relay, random.Random(seed)
        self.followers: list[Follower] = []
        self.version, self.metadata = 0, ""
        self.registered = generated_json(self.rng)
        with keystead.Client(server.endpoint) as client:
            client.put("metadata", self.registered)
            for name in ("root", "follower"):
                client.auth.add_user(name, "secret")
                client.auth.add_role(name)
                client.auth.grant_role(name, name)
            client.auth.grant_permission("follower", "readwrite", prefix="")
            client.auth.enable()
        self.root = keystead.Client(server.endpoint, user="root", password="secret", deadline=TIMEOUT_SECS)
        self.change()

    def change(self) -> None:
        """Gives everything that the followers read a new value."""
        self.version, self.metadata = self.version + 1, generated_json(self.rng)
        address = f"127.0.0.1:{self.version}"
        self.root.put("services/api/only", f'{{"Op":0,"Addr":"{address}","Metadata":{self.metadata}}}')
        self.root.put("config/value", str(self.version))
        self.root.put("elections/observed/1", str(self.version))

    def not_current(self, follower: Follower) -> list[str]:
        states, version = follower.states, str(self.version)
        stored = self.root.get(f"services/{follower.name}/10.0.0.1:80")
        _, _, metadata = (stored.value.decode() if stored else "").partition('"Metadata":')
        with contextlib.suppress(ValueError):
            metadata = metadata[: json.JSONDecoder().raw_decode(metadata)[1]]
        is_current = {
            "resolver": follower.has_same_json(states.get("resolver", ""), self.metadata),
            "listener": states.get("listener", self.metadata) == self.metadata,
            "grpc": states.get("grpc", version) == version,
            "cache": states.get("cache") == version,
            "observer": states.get("observer") == version,
            "registration": states.get("registration") == "registered"
            and follower.has_same_json(metadata, self.registered),
            "candidate": states.get("candidate") == "leads"
            and self.root.election(f"elections/{follower.name}").leader() is not None,
            "resolver.error": states.get("resolver.error") == "none",
            "cache.error": states.get("cache.error") == "none",
        }
        return [name for name, holds in is_current.items() if not holds]

    def expect(self, what: str, exceptions: Callable[[Follower], list[str]], *, may_end: bool = False) -> None:
        """Waits until no follower has `exceptions`."""
        deadline = time.monotonic() + TIMEOUT_SECS
        for follower in self.followers:
            while names := exceptions(follower):
                has_ended = not may_end and ("ended" in follower.states.values() or follower.process.poll() is not None)
                if has_ended or time.monotonic() > deadline:
                    follower.errors.seek(0)
                    log = follower.errors.read()
                    raise ViolationError(f"{follower.name}: {names} should be {what}: {follower.states}\n{log}")
                time.sleep(0.1)

    def expect_current(self, after: str) -> None:
        self.expect(f"current after {after}", self.not_current)

    def expect_stale(self, during: str, *, cause: str = "") -> None:
        def silent(follower: Follower) -> list[str]:
            states = follower.states
            names = ["observer", "registration", "candidate", *(["grpc"] if cause and "grpc" in states else [])]
            errors = {name: states[name] for name in ("resolver.error", "cache.error")}
            return [name for name in names if states[name] != "stale"] + [
                name for name, error in errors.items() if error == "none" or cause not in error
            ]

        self.expect(f"reported as stale during {during}", silent)

    def outage(self) -> None:
        self.server.kill()
        self.expect_stale("an outage")
        self.server.start()
        self.change()

    def withdrawn_permission(self) -> None:
        self.root.auth.revoke_role("follower", "follower")
        for lease in self.root.leases():
            with contextlib.suppress(keystead.LeaseNotFound):
                self.root.revoke(lease)
        with self._cut_off():
            self.change()
        self.expect_stale("a withdrawn permission", cause="permission denied")
        self.root.auth.grant_role("follower", "follower")

    def compaction(self) -> None:
        with self._cut_off():
            self.change()
            self.root.compact(self.root.put("other", "").header.revision)

    def restore(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            snapshot, saved = Path(directory) / "snapshot", (self.version, self.metadata)
            self.root.maintenance.save_snapshot(snapshot)
            # The followers are then far ahead of the restored revision.
            for _ in range(20):
                self.change()
            self.expect_current("a change")
            self.server.kill()
            shutil.rmtree(self.server.data)
            command = ["snapshot", "restore", str(snapshot), "--data-dir", str(self.server.data), "--bump-revision=0"]
            subprocess.run([os.environ["KEYSTEAD_BIN"], *command], check=True, capture_output=True)
        self.server.start()
        self.version, self.metadata = saved

    def garbage_collection(self) -> None:
        for follower in self.followers:
            follower.send("gc")
        self.expect("done", lambda follower: [] if "gc" in follower.states else ["gc"])
        self.change()

    def close(self) -> None:
        def still_open(follower: Follower) -> list[str]:
            keys = [self.root.range(prefix=f"{kind}/{follower.name}/").kvs for kind in ("services", "elections")]
            return [name for name in CLOSED if follower.states[name] != "ended"] + ["keys"] * any(keys)

        for follower in self.followers:
            follower.send("close")
        self.expect("ended by close", still_open, may_end=True)
        for follower in self.followers:
            if follower.process.stdin is not None:
                follower.process.stdin.close()
        self.expect("at an end", lambda follower: ["process"] * (follower.process.poll() != 0), may_end=True)

    @contextlib.contextmanager
    def _cut_off(self) -> Iterator[None]:
        self.relay.set("refuse")
        self.expect("cut off", lambda follower: ["cache.error"] * (follower.states["cache.error"] == "none"))
        yield
        self.relay.set("open")


def run(commands: dict[str, str], seed: int) -> None:
    # `snapshot restore` gives its member this name.
    with Cluster(["default"], flags=["--bcrypt-cost=4"]) as cluster, Relay(cluster.endpoints[0]) as relay:
        it = Scenario(cluster.members[0], relay, seed)
        try:
            for name, command in commands.items():
                it.followers.append(Follower(name, shlex.split(command), relay.endpoint))
            it.expect_current("the start")
            for fault in (it.garbage_collection, it.withdrawn_permission, it.outage, it.compaction, it.restore):
                fault()
                it.expect_current(f"the {fault.__name__.replace('_', ' ')}")
            it.close()
        finally:
            it.root.close()
            for follower in it.followers:
                follower.process.kill()
                follower.process.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description="Checks that no long-lived object goes stale in silence.")
    parser.add_argument("followers", nargs="+", metavar="NAME=COMMAND")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), help="for the generated metadata")
    parser.add_argument("--planted", help="a bug of support/failpoints that must cause a violation")
    options = parser.parse_args()
    commands = dict(each.split("=", 1) for each in options.followers)
    if options.planted:
        os.environ["KEYSTEAD_FAILPOINT"] = options.planted
    try:
        run(commands, options.seed)
    except ViolationError as violation:
        if not options.planted or "failpoint hit" not in str(violation):
            sys.exit(f"followers, seed {options.seed}: {violation}")
        print(f"followers: the planted bug {options.planted} is found")
    else:
        if options.planted:
            sys.exit(f"followers: the planted bug {options.planted} is not found")
        print(f"followers: {', '.join(commands)} stay current or report that they are not")


if __name__ == "__main__":
    main()
