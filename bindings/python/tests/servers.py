"""Starts members for tests: Keystead, and real etcd if tests/oracle/build has built it."""

import contextlib
import itertools
import os
import pathlib
import signal
import socket
import time

import keystead

REPOSITORY = pathlib.Path(__file__).parents[3]
ETCD = REPOSITORY / "tests/oracle/bin/etcd"
# Below the ports that the system assigns, so that no other program takes one that a test has found free.
PORTS = range(30_000, 31_500)
port_offsets = itertools.count(os.getpid() * 37)


def free_port():
    for _ in PORTS:
        port = PORTS[next(port_offsets) % len(PORTS)]
        with socket.socket() as listener, contextlib.suppress(OSError):
            listener.bind(("127.0.0.1", port))
            return port
    raise RuntimeError("no port is free")


def stop(process):
    """Pauses a process and waits until all its threads have stopped."""
    os.kill(process, signal.SIGSTOP)
    # `kill` returns before the threads have stopped.
    until(lambda: states(process) == {"T"}, "halt")


def states(process):
    """The states of the process's threads, as in /proc."""
    threads = pathlib.Path(f"/proc/{process}/task").iterdir()
    return {(thread / "stat").read_text().rpartition(")")[2].split()[0] for thread in threads}


class Member:
    """A cluster of one member on ports of its own."""

    def __init__(self, kind):
        self.kind = kind
        self.server = keystead.Server(binary=ETCD if kind == "etcd" else None).start()
        self.url = self.server.endpoint

    def start(self):
        self.server.start()

    def kill(self):
        """Kills the member, like a power cut."""
        self.server.kill()

    def pause(self):
        stop(self.server.pid)

    def resume(self):
        os.kill(self.server.pid, signal.SIGCONT)

    def close(self):
        # `stop` would wait for a paused member, so kill it.
        self.kill()
        self.server.close()


def until(condition, what, limit=60.0):
    """Waits for a condition. The limit allows for a busy machine."""
    deadline = time.monotonic() + limit
    while not condition():
        assert time.monotonic() < deadline, f"no {what} within {limit} s"
        time.sleep(0.01)
