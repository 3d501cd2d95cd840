"""Ports, members and relays for tests in Python. src/bin/keystead-testbed/main.rs describes the operations.

The first call starts `keystead-testbed serve`, which removes everything when this process exits. Any thread may call.
The module starts no thread, and a forked child cannot affect its parent's members and relays.
"""

import atexit
import itertools
import json
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Literal, Self, TypeVar

# What a relay does with bytes. `hold` delivers them when it is open again. `discard` loses them, and the first bytes
# after that break their connection. `refuse` closes existing and new connections.
Link = Literal["open", "hold", "discard", "refuse"]
# Bytes, with `None` for any byte.
Pattern = Sequence[int | None]

_T = TypeVar("_T")
_BUILT = Path(os.environ.get("CARGO_TARGET_DIR") or Path(__file__).resolve().parents[3] / "target") / "debug"
_COMMAND_TIMEOUT_SECS = 120


def until(
    condition: Callable[[], _T | None],
    what: str = "a condition",
    limit_secs: float = 180,
    *,
    ignoring: type[Exception] | tuple[()] = (),
    pause_secs: float | None = None,
) -> _T:
    """Returns the first true result of `condition`, or raises `TimeoutError`. The limit allows for a busy machine."""
    deadline, cause = time.monotonic() + limit_secs, None
    while (asked := time.monotonic()) < deadline:
        try:
            if result := condition():
                return result
        except ignoring as error:
            cause = error
        # An expensive condition, such as a command, must not occupy a core.
        time.sleep(min(0.01 + 4 * (time.monotonic() - asked), 0.2) if pause_secs is None else pause_secs)
    raise TimeoutError(f"waited {limit_secs} s for {what}") from cause


class _Connection:
    """The process of the testbed. The waiting threads take turns reading its responses."""

    def __init__(self) -> None:
        command = [os.environ.get("KEYSTEAD_TESTBED") or str(_BUILT / "keystead-testbed"), "serve"]
        if not Path(command[0]).exists():
            raise RuntimeError(f"{command[0]} is missing; run: cargo build -p keystead-testbed")
        # In a session of its own it outlives a Ctrl-C, and cleans up.
        pipe = subprocess.PIPE
        self._process = subprocess.Popen(command, bufsize=0, stdin=pipe, stdout=pipe, start_new_session=True)
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._input, self._output = self._process.stdin, self._process.stdout
        self._ids = itertools.count()
        self._responses: dict[int, dict[str, Any]] = {}
        self._is_reading = False
        self._changed = threading.Condition()
        atexit.register(self._close)
        os.register_at_fork(after_in_child=self._close)

    @property
    def is_closed(self) -> bool:
        return self._input.closed

    def call(self, op: str, **fields: object) -> Any:
        if self.is_closed:
            raise RuntimeError("the testbed has exited, or belongs to the parent process")
        with self._changed:
            number = next(self._ids)
            self._input.write(json.dumps({"id": number, "op": op, **fields}, default=os.fspath).encode() + b"\n")
            while number not in self._responses:
                if self._is_reading:
                    self._changed.wait()
                else:
                    self._read()
            response = self._responses.pop(number)
        if "error" in response:
            raise RuntimeError(f"{op}: {response['error']}")
        return response["result"]

    def _read(self) -> None:
        """Reads one response. Releases the lock meanwhile, so that other threads can send."""
        self._is_reading = True
        self._changed.release()
        try:
            line = self._output.readline()
        finally:
            self._changed.acquire()
            self._is_reading = False
            self._changed.notify_all()
        if not line:
            raise RuntimeError("the testbed has exited")
        response = json.loads(line)
        self._responses[response["id"]] = response

    def _close(self) -> None:
        self._input.close()
        # In a forked child this returns at once.
        self._process.wait()
        self._output.close()


# By process id, so that a forked child gets its own.
_connections: dict[int, _Connection] = {}
_locks: dict[int, threading.Lock] = {}


def _connect() -> _Connection:
    pid = os.getpid()
    with _locks.setdefault(pid, threading.Lock()):
        if pid not in _connections:
            _connections[pid] = _Connection()
        return _connections[pid]


def free_port(count: int = 1) -> int:
    """Reserves up to 15 consecutive ports of 127.0.0.1 until this process exits, and returns the first."""
    return int(_connect().call("ports", count=count))


class _Resource:
    """Exists until it is closed, its `with` block ends, or this process exits."""

    def __init__(self, handle: int) -> None:
        self._connection, self._handle = _connect(), handle

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        if not self._connection.is_closed:
            self._call("close")

    def _call(self, op: str, **fields: object) -> Any:
        return self._connection.call(op, handle=self._handle, **fields)


class Member(_Resource):
    """A member of a `Cluster`. Changes of `binary`, `flags` and `environment` apply at its next start."""

    def __init__(self, prepared: Mapping[str, Any]) -> None:
        super().__init__(prepared["handle"])
        self.name: str = prepared["name"]
        self.endpoint: str = prepared["endpoint"]
        self.peer_url: str = prepared["peer_url"]
        self.data, self.log = Path(prepared["data"]), Path(prepared["log"])
        # A binary whose name is not `etcd` gets the argument `serve`.
        self.binary: str | Path | None = None
        self.flags: list[str] = []
        self.environment: dict[str, str] = {}
        # Of the last start.
        self.pid = 0

    def start(self, *, wait: bool = True) -> None:
        """Starts it on its existing data, unless it runs."""
        self.pid = self._call("start", binary=self.binary, flags=self.flags, environment=self.environment)
        if wait:
            self.ready()

    def ready(self) -> None:
        """Waits until it serves a linearizable read. A standby and a member with TLS never do."""
        self._call("ready")

    def kill(self) -> None:
        self._call("kill")

    def pause(self) -> None:
        self._call("pause")

    def resume(self) -> None:
        self._call("resume")

    def poll(self) -> int | None:
        """The exit code, negative for a signal, if it has exited by itself since its last start."""
        code: int | None = self._call("poll")
        return code


class Cluster:
    """Members of Keystead or etcd, named m1, m2... unless `members` has their names. `start` or `with` starts them."""

    def __init__(
        self,
        members: int | Sequence[str] = 1,
        *,
        etcd: bool = False,
        binary: str | Path | None = None,
        flags: Sequence[str] = (),
    ) -> None:
        names = [f"m{number + 1}" for number in range(members)] if isinstance(members, int) else list(members)
        self.members = [Member(one) for one in _connect().call("cluster", names=names, etcd=etcd)]
        self.endpoints = [member.endpoint for member in self.members]
        for member in self.members:
            member.binary, member.flags = binary, list(flags)

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self, *, wait: bool = True) -> None:
        """Starts the members that do not run, and waits until all are ready."""
        for member in self.members:
            member.start(wait=False)
        for member in self.members if wait else []:
            member.ready()

    def close(self) -> None:
        for member in self.members:
            member.close()


class Deployment:
    """A cluster's directory, as `keystead init` writes it, and the commands of its operator.

    It starts no member, so that a test can control their processes, volumes and clocks.
    """

    def __init__(self, directory: Path, binary: str | Path | None = None, options: Sequence[str] = ()) -> None:
        """`binary` is the command line, which gets the `options` in each call."""
        self.directory = directory.absolute()
        self.admin = self.directory / "admin"
        # The application's, after `add_user("app")`.
        self.profile = self.directory / "app"
        program = Path(binary or os.environ.get("KEYSTEAD_BIN") or _BUILT / "keystead").absolute()
        self._keystead = [str(program), *options]

    def init(self, addresses: Iterable[str]) -> None:
        self._output([*self._keystead, "init", str(self.directory), *addresses])

    def write_profile(self, name: str, endpoints: Iterable[str], **files: str) -> Path:
        """Creates or changes a profile, for members that are started with flags."""
        profile = self.directory / name
        profile.mkdir(parents=True, exist_ok=True)
        for file, text in {"endpoints": "\n".join(endpoints), **files}.items():
            (profile / file).write_text(text)
        return profile

    def add_user(self, name: str, *options: str) -> Path:
        """Returns the profile of a new user, who may use the keys below `app/`."""
        self.run(f"cert user {self.directory.name} {name} --prefix app/ {' '.join(options)}", repeat=True)
        return self.directory / name

    def member_names(self) -> set[str]:
        return {file.parent.name for file in self.directory.glob("*/keystead.yaml")}

    def configuration(self, member: str) -> Path:
        return self.directory / member / "keystead.yaml"

    def as_admin(self, *arguments: object) -> list[str]:
        """The command line of `keystead` with the profile of root."""
        return [*self._keystead, f"--profile={self.admin}", *map(str, arguments)]

    def run(self, words: str, at: Sequence[str] = (), *, repeat: bool = False) -> str:
        """Runs `keystead` as root in the directory's parent, and returns its output.

        `at` replaces the profile's endpoints. A failure raises `RuntimeError`, unless `repeat` retries it.
        """
        endpoints = [f"--endpoints={','.join(at)}"] if at else []
        command = self.as_admin(*endpoints, *words.split())
        if not repeat:
            return self._output(command)
        # In a list, an empty output counts as a result too.
        return until(lambda: [self._output(command)], f"`keystead {words}` to succeed", ignoring=RuntimeError)[0]

    def _output(self, command: list[str]) -> str:
        parent = self.directory.parent
        ran = subprocess.run(command, cwd=parent, capture_output=True, text=True, timeout=_COMMAND_TIMEOUT_SECS)
        if ran.returncode:
            raise RuntimeError(f"{' '.join(command)}: {ran.stdout}{ran.stderr}")
        return ran.stdout


class Reference(Deployment, _Resource):
    """The running reference deployment: members from `keystead init`, and the user `app`."""

    def __init__(self, members: int = 3) -> None:
        started = _connect().call("deployment", members=members)
        _Resource.__init__(self, started["handle"])
        Deployment.__init__(self, Path(started["directory"]))
        self.endpoints: list[str] = started["endpoints"]


class Relay(_Resource):
    """A TCP relay to `IP:PORT`, or to a URL that ends so. Its changes also affect open connections."""

    def __init__(self, target: str, address: str | None = None) -> None:
        started = _connect().call("relay", target=target.rpartition("/")[2], address=address)
        super().__init__(started["handle"])
        self.address: str = started["address"]
        self.endpoint = f"http://{self.address}"

    @property
    def has_sprung(self) -> bool:
        """Whether the trap has caught a request since the last call of `trap`."""
        return bool(self._call("inspect")["has_sprung"])

    @property
    def is_healthy(self) -> bool:
        """Whether it is open, not stalled, and holds no trapped connection."""
        return bool(self._call("inspect")["is_healthy"])

    def set(self, link: Link) -> None:
        self._call("link", link=link)

    def delay(self, one_way_ms: int) -> None:
        """Opens the link, and delays the bytes of both directions."""
        self._call("link", link=_slow(one_way_ms))

    def balance(self, targets: Sequence[str]) -> None:
        """Forwards each new connection to a random `IP:PORT` of `targets`."""
        self._call("balance", targets=targets)

    def stall(self, stalled: bool = True) -> None:
        """Holds back all bytes, whatever the link is. `stall(False)` lets later requests overtake a trapped one."""
        self._call("stall", stalled=stalled)

    def retarget(self, target: str) -> None:
        """Breaks all connections, and forwards new ones to `target`."""
        self._call("retarget", target=target.rpartition("/")[2])

    def trap(
        self, trap: Literal["request", "response"], patterns: Sequence[Pattern], unless: Sequence[Pattern] = ()
    ) -> None:
        """Stalls the relay at the next request with a position at which one of `patterns` begins and none of `unless`.

        That request, or only its response, is held back until `heal`. Without patterns it disarms the trap.
        """
        self._call("trap", trap=trap, patterns=[*map(list, patterns)], unless=[*map(list, unless)])

    def heal(self) -> None:
        """Opens the link, ends a stall, disarms the trap and releases the trapped connections."""
        self._call("heal")


class Network(_Resource):
    """The peer links of running members, each of which advertises one URL and listens on another."""

    def __init__(self, advertised: Sequence[str], listening: Sequence[str], pids: Sequence[int]) -> None:
        relays, targets = ([url.rpartition("/")[2] for url in urls] for urls in (advertised, listening))
        super().__init__(_connect().call("network", relays=relays, targets=targets, pids=pids))

    def set(self, member: int, link: Link) -> None:
        """Changes all links of the member with this index."""
        self._call("isolate", member=member, link=link)

    def delay(self, member: int, one_way_ms: int) -> None:
        """Delays the bytes from and to the member with this index."""
        self._call("isolate", member=member, link=_slow(one_way_ms))

    def throttle(self, member: int, bytes_per_sec: int) -> None:
        """Limits each direction of each link of the member with this index."""
        self._call("isolate", member=member, link={"throttle": bytes_per_sec})


def _slow(one_way_ms: int) -> object:
    return {"slow": {"secs": one_way_ms // 1000, "nanos": one_way_ms % 1000 * 1_000_000}}
