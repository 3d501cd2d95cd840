"""What the benchmarks share: etcd's programs, and the process of one member."""

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path

from testbed import free_port

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).absolute()
SKIPPED = 77
QUOTA_BYTES = 8 << 30
STOP_TIMEOUT_SECS = 300


def built(name: str, variable: str, package: str = "") -> str:
    """The path of one of our programs, which the environment may set."""
    program = Path(os.environ.get(variable, TARGET / "release" / name))
    if not program.exists():
        sys.exit(f"{program} is missing; run: cargo build --release -p {package or name}")
    return str(program)


def build_oracle() -> Path:
    """Returns the directory with etcd's programs. Ends the script as skipped if they cannot be had."""
    built = subprocess.run([ROOT / "tests/oracle/build"], stdout=subprocess.PIPE, text=True)
    if built.returncode == SKIPPED:
        print("skipped: etcd is not installed")
        sys.exit(SKIPPED)
    built.check_returncode()
    return Path(built.stdout.strip())


def free_address() -> str:
    return f"127.0.0.1:{free_port()}"


def peer_urls(name: str, size: int) -> dict[str, str]:
    """The names and peer URLs of a new cluster's members."""
    return {f"{name}-{number}": f"http://{free_address()}" for number in range(size)}


class Member:
    """One member: etcd or Keystead, started with the same flags. `identity` is a certificate's file and its key's.

    It is a direct child, because requests to the testbed would add to the measured times of restarts and failovers.
    """

    def __init__(
        self,
        name: str,
        command: list[str],
        scratch: Path,
        peers: dict[str, str] | None = None,
        identity: tuple[str, str] | None = None,
        quota_bytes: int = QUOTA_BYTES,
        listen_peer_url: str | None = None,
    ) -> None:
        self.name = name
        self.quota_bytes = quota_bytes
        self.directory = scratch / name
        self.log = scratch / f"{name}.log"
        address = free_address()
        self.peers = peers = peers or {name: f"http://{free_address()}"}
        client = f"{'https' if identity else 'http'}://{address}"
        self.endpoint = client if identity else address
        self.command = [
            *command,
            f"--name={name}",
            f"--data-dir={self.directory}",
            "--log-level=warn",
            f"--listen-client-urls={client}",
            f"--advertise-client-urls={client}",
            f"--listen-peer-urls={listen_peer_url or peers[name]}",
            f"--initial-advertise-peer-urls={peers[name]}",
            "--initial-cluster=" + ",".join(f"{name}={peer}" for name, peer in peers.items()),
            f"--quota-backend-bytes={quota_bytes}",
        ]
        if identity:
            self.command += ["--cert-file", identity[0], "--key-file", identity[1]]
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        assert self.process
        return self.process.pid

    def launch(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def stop(self, how: signal.Signals) -> None:
        if self.process:
            self.process.send_signal(how)
            self.process.wait(STOP_TIMEOUT_SECS)

    def kill(self) -> None:
        self.stop(signal.SIGKILL)

    def log_end(self) -> str:
        return self.log.read_text(errors="replace")[-2000:]

    def cpu_secs(self) -> float:
        """The CPU time of the running process, in user mode and in the kernel."""
        # Linux's ID of a process's CPU clock, as from clock_getcpuclockid(3). /proc counts only in ticks of 10 ms.
        return time.clock_gettime(~self.pid << 3 | 2)

    def thread_cpu_secs(self) -> defaultdict[str, float]:
        """The same by the names of its threads, without their numbers."""
        used = defaultdict[str, float](float)
        for thread in Path(f"/proc/{self.pid}/task").iterdir():
            # A thread may end meanwhile.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                used[(thread / "comm").read_text().rstrip("\n-0123456789")] += cpu_secs(thread)
        return used

    def wake_ups(self) -> int:
        """How often its running threads have gone to sleep."""
        count = 0
        for status in Path(f"/proc/{self.pid}/task").glob("*/status"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                count += int(status.read_text().split("\nvoluntary_ctxt_switches:")[1].split()[0])
        return count

    def memory_bytes(self, kind: str) -> int:
        """The resident memory: `RssAnon` for anonymous pages, `RssFile` for mapped files."""
        return int(Path(f"/proc/{self.pid}/status").read_text().split(f"{kind}:")[1].split()[0]) * 1024


def cpu_secs(thread: Path) -> float:
    fields = (thread / "stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
