"""What an operator does, and the faults. A schedule is a list of steps, such as `promote b after stop`.

A step's first word names a method of `Steps`, and the others are its arguments.
"""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import backup_agent
from cluster import Cluster
from fencing import Fencing
from gateway import encode, prefixed
from ledger import ONE_PRIMARY, PROGRESS, WHOLE_STATE, BrokenRule
from programs import ORACLE, TIMEOUT_SECS, keystead, run
from traps import set_trap
from world import FOLLOWING, Known, World

# How long a step waits for a command that a fault may block. A promotion goes on without its command.
BLOCKED_SECS = 3
BUMP_REVISIONS = 1_000_000
BUMP = [f"--bump-revision={BUMP_REVISIONS}", "--mark-compacted"]
# Values that make a load long, and push the log out. The checker does not track them.
BALLAST, BALLAST_VALUES, BALLAST_BYTES = "ballast/", 24, 256 << 10
# A quota that ends a load in the middle of the ballast. A load may use twice the quota.
TIGHT_QUOTA_BYTES = 3 << 19


class Steps:
    def __init__(self, world: World) -> None:
        self.world = world
        self._fencing = Fencing(world)
        self.snapshots: list[Path] = []
        self._known = world.known

    def take(self, step: str) -> None:
        self.world.note(step)
        verb, *words = step.split()
        clusters = {cluster.name: cluster for cluster in self.world.clusters}
        getattr(self, verb)(*(clusters.get(word, word) for word in words))
        self.world.counts["steps"] += 1
        self.world.look()

    # Making clusters

    def bootstrap(self, cluster: Cluster, kind: str = "keystead") -> None:
        """Starts a primary with an empty directory."""
        cluster.erase()
        cluster.is_etcd, cluster.source = kind == "etcd", None
        self._known[cluster] = Known(may_fork=True)
        cluster.start()

    def follow(self, cluster: Cluster, source: Cluster) -> None:
        """Starts a standby with an empty directory."""
        cluster.erase()
        cluster.is_etcd = False
        self._known[cluster] = Known()
        self.point(cluster, source)

    def point(self, cluster: Cluster, source: Cluster) -> None:
        """Gives a cluster a source, or another one."""
        if not cluster.source:
            cluster.kill()
        cluster.source = source
        cluster.link.retarget(source.endpoint)
        cluster.start()

    def save(self, cluster: Cluster) -> None:
        file = self.world.machine.directory / f"snapshot-{len(self.snapshots)}.db"
        if self.world.record(run(cluster.command("snapshot", "save", file))):
            self.snapshots.append(file)

    def restore(self, cluster: Cluster, origin: str, bump: str = "") -> None:
        """Replaces a cluster with the `backup` or the last `snapshot`."""
        cluster.erase()
        cluster.is_etcd &= origin == "snapshot"
        cluster.source = None
        flags = [*cluster.member_flags, *(BUMP if bump else ["--bump-revision=0"])]
        if origin == "snapshot":
            program = [str(ORACLE / "etcdutl")] if cluster.is_etcd else keystead()
            restore = run([*program, "snapshot", "restore", str(self.snapshots[-1]), *flags])
        else:
            restore = self.world.agent.restore(*flags)
        if not self.world.record(restore):
            if origin == "snapshot":
                raise BrokenRule(PROGRESS, "a snapshot cannot be restored")
            return self.bootstrap(cluster)
        self._known[cluster] = Known(may_fork=True)
        cluster.start()
        if not cluster.is_etcd:
            self.world.check_leases_ended(cluster)
        return None

    # Changing roles

    def promote(self, cluster: Cluster, *trap: str) -> None:
        """Asks for a promotion, and waits until it has ended or reached the trap."""
        self._known[cluster].may_take_over = True
        set_trap(cluster.link, *trap)
        command = self.world.machine.begin(cluster.command("standby", "promote"))
        self.world.wait(lambda: command.poll() is not None or cluster.link.has_sprung, self._limit_secs(cluster))
        if cluster.link.has_sprung:
            self.world.counts["interrupted promotions"] += 1
            if not cluster.status()["promotion"] and cluster.health() in FOLLOWING:
                raise BrokenRule(ONE_PRIMARY, f"the status of {cluster} does not show its promotion")
        elif command.poll() is None:
            self._known[cluster].has_waiting_request = True
        set_trap(cluster.link)
        command.kill()
        output, errors = command.communicate()
        self.world.record(subprocess.CompletedProcess(command.args, command.returncode, output, errors))
        self.world.counts["promotions"] += command.returncode == 0

    def force(self, cluster: Cluster, bump: str = "1000000") -> None:
        """Also the undo of a demotion, with a bump of 0."""
        known, before = self._known[cluster], cluster.status()
        forced = cluster.standby("promote", "--force", f"--bump-revision={bump}")
        may_be_undo = bump == "0" and before["role"] in ("demoted", "primary")
        if not self.world.record(forced):
            if known.head and before["role"] != "primary" and not may_be_undo:
                raise BrokenRule(WHOLE_STATE, f"{cluster} had {known.head}, and cannot be promoted")
            return
        known.is_held &= before["role"] == "primary"
        if "two primaries" in forced.stderr:
            known.may_fork = True
            self.world.counts["forced promotions"] += 1
            # A planned promotion may have finished first, or the successor's abort may have let a source continue.
            was_released = before["successor"] and cluster.status()["timeline"] == before["timeline"]
            if before["role"] != "primary" and not before["promotion"] and not was_released:
                self.world.check_leases_ended(cluster)
        elif not may_be_undo:
            raise BrokenRule(ONE_PRIMARY, f"{cluster} was forced without a warning")
        elif before["role"] == "demoted" and before["successor"]:
            self._end_promotions(lambda _, promotion: promotion == before["successor"]["id"])

    def undo(self, cluster: Cluster) -> None:
        """Lets a stopped source write again, as the manual says."""
        if not cluster.is_etcd:
            return self.force(cluster, "0")
        alarms = (cluster.call("maintenance/alarm", action="GET") or {}).get("alarms", [])
        claims = {f"{int(alarm['memberID']):016x}"[8:] for alarm in alarms}
        # etcd cannot refuse. So the operator must know that a promotion has stopped it, and has not come to its end.
        is_stuck = [one for one in self.world.running() if one.source is cluster and not one.link.is_healthy]
        promotions = [one.status()["promotion"] for one in is_stuck]
        if any(promotion and promotion["id"][8:] in claims for promotion in promotions):
            self.world.record(run(cluster.command("alarm", "disarm")))
            # Nor does etcd remember the undo. A repeated request that still waits stops it again, and loses no write.
            self._end_promotions(lambda one, it: it[8:] in claims and not self._known[one].has_waiting_request)
        return None

    def abort(self, cluster: Cluster) -> None:
        aborted = run(cluster.command(f"--command-timeout={self._limit_secs(cluster)}s", "standby", "abort"))
        if self.world.record(aborted) or "can no longer finish" in aborted.stderr:
            self._known[cluster].may_take_over = self._known[cluster].has_waiting_request = False
            self.world.counts["aborts"] += 1

    def begin_abort(self, cluster: Cluster) -> None:
        """Leaves the command waiting for a source that cannot be reached."""
        self.world.machine.begin(cluster.command("standby", "abort"))
        self.world.expect(lambda: cluster.status()["promotion"]["stage"] == "aborted", f"{cluster} does not abort")
        self._known[cluster].may_take_over = False

    def demote(self, cluster: Cluster) -> None:
        self.world.record(cluster.standby("demote"))

    def resume(self, cluster: Cluster) -> None:
        known = self._known[cluster]
        known.is_held, known.may_drop = False, known.may_drop or cluster.status()["held"]
        self.world.record(cluster.standby("resume"))

    def switch(self, cluster: Cluster) -> None:
        """A planned promotion, which must succeed if the standby follows a healthy source."""
        must_succeed = self._can_switch(cluster)
        self.promote(cluster)
        if must_succeed and cluster.status()["role"] != "primary":
            raise BrokenRule(PROGRESS, f"{cluster} follows a healthy source, and was not promoted")

    # Faults

    def kill(self, cluster: Cluster) -> None:
        cluster.kill()
        self._known[cluster].has_waiting_request = False

    def start(self, cluster: Cluster) -> None:
        cluster.start()

    def restart(self, cluster: Cluster) -> None:
        self.kill(cluster)
        cluster.start()

    def cut(self, cluster: Cluster) -> None:
        cluster.link.set("refuse")

    def stall(self, cluster: Cluster) -> None:
        cluster.link.stall()

    def bypass(self, cluster: Cluster) -> None:
        """Ends a stall, except for a trapped connection. So later requests overtake the trapped one."""
        cluster.link.stall(False)

    def heal(self, cluster: Cluster) -> None:
        cluster.link.heal()

    def clock(self, program: Cluster | str, offset: str) -> None:
        self.world.machine.set_clock(str(program), offset)

    def compact(self, cluster: Cluster) -> None:
        cluster.call("kv/compaction", revision=cluster.header().get("revision"), physical=True)
        # Without timelines, a compaction hides a loss from a standby that has not seen it yet.
        for other in self.world.clusters if cluster.is_etcd else []:
            if self.world.lacks(cluster, other) and not other.status().get("held"):
                self._known[other].may_drop = True

    def strand(self, cluster: Cluster) -> None:
        """Leaves a standby in the middle of a load, cut off from its source."""
        source = cluster.source
        assert source
        cluster.link.set("refuse")
        for number in range(BALLAST_VALUES):
            source.call("kv/put", key=encode(f"{BALLAST}{number}"), value=encode("x" * BALLAST_BYTES))
            if number % 4 == 0:
                self.world.look()
        self.compact(source)
        # Keystead keeps its log for a standby that it has seen.
        if not source.is_etcd:
            self.restart(source)
        cluster.kill()
        quota_bytes, cluster.quota_bytes = cluster.quota_bytes, TIGHT_QUOTA_BYTES
        cluster.link.heal()
        cluster.start()
        self.world.wait(lambda: "NOSPACE" in str(cluster.status()["problem"]), TIMEOUT_SECS)
        cluster.link.set("refuse")
        cluster.quota_bytes = quota_bytes
        self.restart(cluster)
        self.world.record(run(cluster.command("alarm", "disarm")))
        self.world.counts["half loads"] += cluster.status()["role"] == "loading"
        source.call("kv/deleterange", **prefixed(BALLAST))

    def backup(self, action: str) -> None:
        """Does `start`, `kill`, `empty`, `cut` or `heal` to the backup agent."""
        getattr(self.world.agent, action)()

    # Waiting and checking

    def write(self, count: str) -> None:
        for _ in range(int(count)):
            self.world.look()

    def session(self, cluster: Cluster) -> None:
        self._fencing.open_session(cluster)

    def lock(self, cluster: Cluster) -> None:
        self._fencing.lock(cluster)

    def pause(self, secs: str) -> None:
        self.world.wait(lambda: False, float(secs))

    def check(self) -> None:
        self.world.check_monitoring()

    def until(self, subject: Cluster | str, *words: str) -> None:
        """Waits for a cluster's health or `alert`, for it or the `agent` to be `current`, or for the `bug` to be `hit`.

        A standby is `informed` once it has seen a bump of its source.
        """
        now = time.monotonic()

        def is_reached() -> bool:
            if subject == "bug":
                return self.world.machine.has_hit_bug()
            if not isinstance(subject, Cluster):
                return self.world.agent.lag_secs() < time.monotonic() - now - backup_agent.SLACK_SECS
            known = self._known[subject]
            if words == ("alert",):
                return subject.reports_split_brain()
            if words == ("informed",):
                return int(subject.status()["source_revision"] or 0) > BUMP_REVISIONS
            if words == ("current",):
                return bool(known.head and known.head.committed > now) and not subject.status()["problem"]
            return known.health.startswith(" ".join(words))

        self.world.expect(is_reached, f"{subject} has not become {' '.join(words)}")

    def _limit_secs(self, cluster: Cluster) -> int:
        return TIMEOUT_SECS if self.world.reachable_source(cluster) else BLOCKED_SECS

    def _can_switch(self, cluster: Cluster) -> bool:
        """Whether nothing stands in the way of a promotion."""
        source, known = self.world.reachable_source(cluster), self._known[cluster]
        if not source or source.health() != "healthy" or known.health != "ROLE STANDBY":
            return False
        now = time.monotonic()
        follows = self.world.wait(lambda: known.head and known.head.committed > now, 2)
        statuses = [one.status() for one in self.world.running() if one.source is source]
        return follows and not any(status["promotion"] or status["problem"] for status in statuses)

    def _end_promotions(self, is_ended: Callable[[Cluster, str], bool]) -> None:
        for cluster in self.world.running():
            promotion = cluster.status().get("promotion")
            if promotion and is_ended(cluster, promotion["id"]):
                self._known[cluster].may_take_over = False
                self.world.counts["undone promotions"] += 1
