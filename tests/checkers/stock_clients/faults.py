"""The faults: how each begins, and how it ends."""

import mmap
import os
import shutil
import signal
import socket
import subprocess
import time
from functools import cache, partial
from pathlib import Path

from deployments import Clusters
from members import Member, oracle
from testbed import Network, until

import keystead

# These fill a disk quickly, and keep all keys in one file. etcd ignores them.
SMALL_FILES = {"shards": 1, "wal-segment-bytes": 1 << 20, "unflushed-limit-bytes": 2 << 20, "flush-bytes": 1 << 20}


@cache
def admin(member: Member) -> keystead.Client:
    files = member.file.parents[1] / "admin"
    ca, cert, key = (files / it if "https" in member.url else None for it in ("ca.crt", "client.crt", "client.key"))
    return keystead.Client(member.url, ca=ca, cert=cert, key=key, lazy=True)


class Fault:
    """Starts a cluster. The fault hits the `victims`. All clients begin at `bad`, and the rig writes to `healthy`."""

    has_small_files = False
    serves_before = serves_after = runs_on_etcd = True
    # How long the member may take to notice, even if its probe fails earlier.
    notice_secs = 0

    def __init__(self, cluster: Clusters, target: str, settings: dict[str, object]) -> None:
        self.cluster, self.scope, self.settings = cluster, cluster.scope, settings
        # When members were killed, which loses the calls in flight.
        self.kills: list[float] = []
        for member in cluster.primary:
            subprocess.run(["mount", "--mkdir", "-t", "tmpfs", "-o", "size=200m", "tmpfs", member.disk], check=True)
            self.scope.callback(subprocess.call, ["umount", "--lazy", str(member.disk)])
            member.configure({"data-dir": f"{member.disk}/data", **settings})
            member.configure(SMALL_FILES if self.has_small_files else {})
        self.start()
        cluster.wait_until_usable()
        self.bad = cluster.member(leader=target == "leader")
        self.healthy = next(it for it in cluster.primary if it is not self.bad)
        self.victims = cluster.primary if target == "all" else [self.bad]

    def start(self) -> None:
        self.cluster.start()

    def prepare(self) -> None:
        """Runs before the clients start."""

    def enter(self) -> None:
        raise NotImplementedError

    def leave(self) -> None:
        """Restarts the members that have exited, as their supervisor would."""
        for member in self.victims:
            if member.process.poll() is not None:
                member.start()

    def kill(self, members: list[Member]) -> None:
        for member in members:
            self.kills.append(time.time())
            member.stop(signal.SIGKILL)

    def write(self, size_bytes: int) -> None:
        admin(self.healthy).put("load", os.urandom(size_bytes))


class Killed(Fault):
    def enter(self) -> None:
        self.kill(self.victims)


class Restarted(Fault):
    """A rolling restart."""

    def enter(self) -> None:
        self.cluster.restart_in_turn(before_each=Member.wait_for_probe)


class Frozen(Fault):
    def enter(self) -> None:
        for member in self.victims:
            member.process.send_signal(signal.SIGSTOP)

    def leave(self) -> None:
        for member in self.victims:
            member.process.send_signal(signal.SIGCONT)


class Full(Fault):
    has_small_files = True

    def enter(self) -> None:
        self.fillers = [self.scope.repeat(0.05, partial(self.fill, it.disk)) for it in self.victims]
        stop_writing = self.scope.repeat(0.1, partial(self.write, 200_000), keystead.KeysteadError)
        until(lambda: not all(it.is_healthy() for it in self.victims), "a full disk", pause_secs=0.2)
        stop_writing(wait=False)

    def fill(self, disk: Path) -> None:
        """Also takes the space that the member releases."""
        with (disk / "filler").open("ab", buffering=0) as filler:
            while True:
                filler.write(bytes(1 << 20))

    def leave(self) -> None:
        for member, stop_filling in zip(self.victims, self.fillers, strict=True):
            stop_filling()
            (member.disk / "filler").unlink()
        super().leave()


class Damaged(Fault):
    MARK = b"this value lies in the damaged page"
    has_small_files, runs_on_etcd = True, False

    def prepare(self) -> None:
        admin(self.healthy).put("marked", self.MARK)

    def enter(self) -> None:
        stop = self.scope.repeat(0.5, self.damage, RuntimeError)
        until(lambda: not self.bad.is_ready, "the member to notice the damage")
        stop(wait=False)

    def damage(self) -> None:
        path = self.bad.disk / "data/member/store/env-00000001/data.mdb"
        with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as store:
            while (at := store.find(self.MARK)) >= 0:
                store[at] = 0
        self.cluster.run("endpoint hashkv", [self.bad.url])

    def leave(self) -> None:
        old_id = self.bad.id()
        self.kill([self.bad])
        shutil.rmtree(self.bad.disk / "data")
        self.cluster.swap(old_id, self.bad)
        if self.cluster.scheme == "https":
            self.cluster.run(f"cert renew cluster {self.bad.name} --new-keys")
        self.bad.start()


class Hung(Fault):
    """Its syncs do not return, so it also lags."""

    notice_secs = 5

    @staticmethod
    def reason_to_skip() -> str | None:
        status = subprocess.run(["sh", "-c", "sleep 3 & strace -p $!"], capture_output=True).returncode
        return {0: None, 127: "strace is missing"}.get(status, "the tests may not trace a process")

    def enter(self) -> None:
        command = "strace -fqq -o /dev/null -e trace=fdatasync,fsync -e inject=fdatasync,fsync:delay_enter=1000s"
        self.strace = self.scope.spawn("strace", *command.split(), *(f"-p{it.process.pid}" for it in self.victims))

    def leave(self) -> None:
        assert self.strace.poll() is None, "strace has exited"
        self.strace.kill()


class Partitioned(Fault):
    notice_secs = 5

    def start(self) -> None:
        for member in self.cluster.primary:
            member.configure({"listen-peer-urls": member.relayed_url})
        super().start()
        self.connect()

    def connect(self) -> None:
        for member in self.cluster.primary:
            # A closed network releases its ports in the background.
            until(partial(socket.create_server, ("127.0.0.1", member.port + 1)), "a port", ignoring=OSError).close()
        ends = [(it.peer_url, it.relayed_url, it.process.pid) for it in self.cluster.primary]
        self.network = self.scope.enter_context(Network(*zip(*ends, strict=True)))

    def enter(self) -> None:
        for member in self.victims:
            self.network.set(self.cluster.primary.index(member), "hold")

    def leave(self) -> None:
        for member in self.victims:
            self.network.set(self.cluster.primary.index(member), "open")


class Lagging(Partitioned):
    """Its links carry less than the cluster writes. A leader would slow the writes down instead."""

    def enter(self) -> None:
        self.network.throttle(self.cluster.primary.index(self.bad), 20_000)
        self.stop_writing = self.scope.repeat(0.1, partial(self.write, 20_000), keystead.KeysteadError)

    def leave(self) -> None:
        self.stop_writing()
        super().leave()


class Starting(Partitioned):
    """It has restarted, and reaches no peer."""

    notice_secs = 0

    def enter(self) -> None:
        self.kill([self.bad])
        self.bad.start()
        self.bad.process.send_signal(signal.SIGSTOP)
        # The network knows a member by its process id.
        self.network.close()
        self.connect()
        super().enter()
        self.bad.process.send_signal(signal.SIGCONT)


class Demoted(Fault):
    """A switchover, after which the former primary keeps running until it is retired."""

    serves_after = runs_on_etcd = False

    def start(self) -> None:
        # Only a signed token is valid in both clusters. Any file serves as the secret.
        for member in self.cluster.primary:
            member.configure({"auth-token": f"jwt,sign-method=HS256,priv-key={__file__}"})
        super().start()

    def prepare(self) -> None:
        self.cluster.start_standby(
            self.cluster.spare.binary, self.settings | {"data-dir": "data", "prefer-failover": True}
        )

    def enter(self) -> None:
        self.cluster.promote()
        self.healthy = self.cluster.primary[0]

    def leave(self) -> None:
        self.kill(self.cluster.standby)


class Standby(Demoted):
    """The migration from etcd in docs/migration.md, where the switchover comes last."""

    serves_before, serves_after = False, True

    def start(self) -> None:
        for member in self.cluster.primary:
            member.binary = oracle("etcd")
        super().start()

    def prepare(self) -> None:
        super().prepare()
        self.bad = self.cluster.standby[0]
        self.victims = [self.bad]

    def enter(self) -> None:
        """It has been a standby from the start."""

    def leave(self) -> None:
        super().enter()
        super().leave()
