"""The states in which a member cannot serve: how each begins, and how it ends."""

import mmap
import os
import shutil
import subprocess
import time

import members
from scope import Scope
from testbed import until


class State:
    """A running cluster. `bad` is the member that will enter the state, and `healthy` one that accepts writes."""

    flags: tuple[str, ...] = ()
    is_etcd = False
    may_lead = True
    # How long the member may take to notice the state, even if its probe fails earlier.
    notice_secs = 0.0
    serves_before = serves_after = True

    def __init__(self, scope: Scope, scheme: str, flags: list[str], *, on_leader: bool) -> None:
        self.scope = scope
        # When members were killed, which loses the calls in flight.
        self.kills: list[float] = []
        self.members = members.start(scope, "m", scheme, [*flags, *self.flags], etcd=self.is_etcd)
        self.network = members.connect(scope, self.members)
        for member in self.members:
            member.identify()
        self.bad = max(self.members, key=lambda it: it.leads == on_leader)
        self.index = self.members.index(self.bad)
        self.healthy = self.members[self.index - 1]
        self.prepare(scheme, flags)

    @staticmethod
    def reason_to_skip() -> str | None:
        return None

    def prepare(self, scheme: str, flags: list[str]) -> None:
        """Runs before the clients start."""

    def enter(self) -> None:
        raise NotImplementedError

    def leave(self) -> None:
        raise NotImplementedError

    def kill(self, *victims: members.Member) -> None:
        for member in victims:
            self.kills.append(time.time())
            member.process.kill()

    def restart(self, *, isolated: bool) -> None:
        """The network knows a member by its process id, so it is replaced too."""
        self.bad.process.start(wait=False)
        self.bad.process.pause()
        self.network.close()
        self.network = members.connect(self.scope, self.members)
        self.network.set(self.index, "hold" if isolated else "open")
        self.bad.process.resume()


class Full(State):
    def enter(self) -> None:
        self.stop_filling = self.scope.repeat(0.05, self.fill)
        stop_writing = self.scope.repeat(0.2, lambda: self.healthy.post("kv/put", key=b"load", value=bytes(100_000)))
        until(lambda: not self.bad.is_ready, "the member to notice its full disk")
        stop_writing()

    def fill(self) -> None:
        """Also takes the space that the member releases."""
        with (self.bad.disk / "filler").open("ab", buffering=0) as filler:
            while True:
                filler.write(bytes(1 << 20))

    def leave(self) -> None:
        self.stop_filling()
        (self.bad.disk / "filler").unlink()


class Damaged(State):
    MARK = b"this value lies in the damaged page"

    def prepare(self, scheme: str, flags: list[str]) -> None:
        self.healthy.post("kv/put", key=b"marked", value=self.MARK)

    def enter(self) -> None:
        stop = self.scope.repeat(0.5, self.damage)
        until(lambda: not self.bad.is_ready, "the member to notice the damage")
        stop()

    def damage(self) -> None:
        path = self.bad.disk / "data/member/store/env-00000001/data.mdb"
        with path.open("r+b") as file, mmap.mmap(file.fileno(), 0) as store:
            while (at := store.find(self.MARK)) >= 0:
                store[at] = 0
        self.bad.post("maintenance/hashkv")

    def leave(self) -> None:
        process = self.bad.process
        self.kill(self.bad)
        shutil.rmtree(self.bad.disk / "data")
        self.healthy.command(f"member remove {self.bad.id:x}")
        self.healthy.command(f"member add {process.name} --peer-urls={process.peer_url}")
        process.flags.append("--initial-cluster-state=existing")
        self.restart(isolated=False)
        self.bad.identify()


class Hung(State):
    """Its syncs do not return, so it also lags."""

    notice_secs = 5

    @staticmethod
    def reason_to_skip() -> str | None:
        if not shutil.which("strace"):
            return "strace is missing"
        trial = subprocess.run(["sh", "-c", "sleep 3 & strace -p $!"], capture_output=True)
        return "the tests may not trace a process" if trial.returncode else None

    def enter(self) -> None:
        options = "-fqq -o /dev/null -e trace=fdatasync,fsync -e inject=fdatasync,fsync:delay_enter=1000s"
        self.strace = self.scope.spawn("strace", *options.split(), f"-p{self.bad.process.pid}")

    def leave(self) -> None:
        self.strace.kill()


class Lagging(State):
    """Its links carry less than the cluster writes. A leader would slow the writes down instead."""

    may_lead = False
    notice_secs = 5

    def enter(self) -> None:
        self.network.throttle(self.index, 20_000)
        self.stop_writing = self.scope.repeat(
            0.1, lambda: self.healthy.post("kv/put", key=b"load", value=os.urandom(20_000))
        )

    def leave(self) -> None:
        self.stop_writing()
        self.network.set(self.index, "open")


class Partitioned(State):
    notice_secs = 5

    def enter(self) -> None:
        self.network.set(self.index, "hold")

    def leave(self) -> None:
        self.network.set(self.index, "open")


class PartitionedWithFailover(Partitioned):
    flags = ("--prefer-failover",)


class Starting(Partitioned):
    """It has restarted, and reaches no peer."""

    notice_secs = 0

    def enter(self) -> None:
        self.kill(self.bad)
        self.restart(isolated=True)


class TwoClusters(State):
    """The clients' endpoints include a standby."""

    def prepare(self, scheme: str, flags: list[str]) -> None:
        source = ["of=" + ",".join(it.url for it in self.members), *self.bad.credentials]
        flags = [*flags, "--prefer-failover", *(f"--standby-{it}" for it in source)]
        self.primary, self.standby = self.members, members.start(self.scope, "standby", scheme, flags)
        members.connect(self.scope, self.standby)
        self.members = self.primary + self.standby
        for member in self.standby:
            member.identify()
        self.standby[0].command("standby status")

    def promote(self) -> None:
        self.standby[0].command("standby promote")
        self.healthy = self.standby[0]


class Standby(TwoClusters):
    """The migration from etcd in docs/migration.md."""

    is_etcd = True
    serves_before = False

    def prepare(self, scheme: str, flags: list[str]) -> None:
        super().prepare(scheme, flags)
        self.bad = self.standby[0]

    def enter(self) -> None:
        """It has been a standby from the start."""

    def leave(self) -> None:
        self.promote()
        self.kill(*self.primary)


class Demoted(TwoClusters):
    """A switchover, after which the former primary keeps running until it is retired."""

    serves_after = False

    def enter(self) -> None:
        self.promote()

    def leave(self) -> None:
        self.kill(*self.primary)


STATES: dict[str, type[State]] = {
    "full": Full,
    "damaged": Damaged,
    "hung": Hung,
    "lagging": Lagging,
    "starting": Starting,
    "partitioned": Partitioned,
    "partitioned-failover": PartitionedWithFailover,
    "standby": Standby,
    "demoted": Demoted,
}
