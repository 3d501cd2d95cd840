"""Makes a server's syncs take longer, with strace."""

import os
import shutil
import subprocess
import sys

from member import SKIPPED


def require_strace() -> None:
    if not shutil.which("strace"):
        print("skipped: strace is not installed")
        sys.exit(SKIPPED)
    with subprocess.Popen(["sleep", "2"]) as sibling:
        if subprocess.run(["strace", "-p", str(sibling.pid)], capture_output=True).returncode != 0:
            print("skipped: the tests may not trace a process")
            sys.exit(SKIPPED)


def delayed_syncs(delay_ms: int) -> list[str]:
    """The command of strace, without the process to trace."""
    injection = ["-e", "trace=fsync,fdatasync", "-e", f"inject=fsync,fdatasync:delay_enter={delay_ms}ms"]
    return ["strace", "-f", "-qq", "-o", os.devnull, *injection]


def on_slow_disk(command: list[str], delay_ms: int) -> list[str]:
    """The server stays the caller's own child, and its other system calls do not stop for strace."""
    return [*delayed_syncs(delay_ms), "--daemonize", "--seccomp-bpf", *command]
