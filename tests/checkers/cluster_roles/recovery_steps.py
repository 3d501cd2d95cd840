"""What the operator of the reference deployment does, and the faults. All commands are from docs/disaster-recovery.md.

A step's first word names a method of `RecoverySteps`, and the others are its arguments.
"""

import re
import shutil
import signal
import subprocess
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

from fencing import LOCKS, Fencing
from gateway import Json
from histories import Histories, Volume
from host import FORCE, SETTINGS, USER, Host
from ledger import MAJORITY, NO_LOSS, PREFIX, PROGRESS, BrokenRule, Write
from programs import TIMEOUT_SECS, keystead, run
from recovery_backup import RecoveryBackup

BUMP = ["--bump-revision=1000000000", "--mark-compacted"]
# How long the operator waits for members before it treats them as lost. If that is too short, it only repairs more.
DIAGNOSIS_SECS = 5
# Each round of a repair recovers the cluster or replaces one member.
REPAIR_ROUNDS = 12
REPLACE = "cert member DIRECTORY HOST --replace NAME"
# A file that marks a volume whose certificates have expired, also in its copies.
EXPIRED = "expired"


class RecoverySteps:
    def __init__(self, world: Histories) -> None:
        self.world = world
        self._fencing = Fencing(world)
        self.snapshots: list[tuple[Path, Write]] = []
        self.copies: dict[Host, Volume] = {}
        self._deployment = world.deployment
        self._volumes = world.volumes
        self._backup = RecoveryBackup(world)
        # The write that the cluster must have after the next repair.
        self._kept = world.ledger.empty

    def take(self, step: str) -> None:
        """`kill a b` stands for `kill a, kill b`, but no read comes between the two."""
        self.world.note(step)
        verb, *words = step.split()
        hosts = {host.name: host for host in self._volumes}
        rest = [word for word in words if word not in hosts]
        for subject in [[hosts[word]] for word in words if word in hosts] or [[]]:
            getattr(self, verb)(*subject, *rest)
        self.world.counts["steps"] += 1
        self.world.look()

    # Procedures

    def init(self, mode: str = "") -> None:
        for host in self._volumes:
            host.is_auto = mode == "auto"
        hosts, directory = self.world.hosts, self._deployment.directory
        self._deployment.init(host.address for host in hosts)
        for number, host in enumerate(hosts, start=1):
            host.member = f"m{number}"
            with self._deployment.configuration(host.member).open("a") as config:
                config.write(SETTINGS)
            host.install(directory / host.member)
            host.start()
        user = ["cert", "user", directory, USER, "--prefix", PREFIX, "--prefix", LOCKS, "--gateway"]
        self._must(run(self._deployment.as_admin(f"--command-timeout={TIMEOUT_SECS}s", *user)))
        self.world.expect(lambda: all(self._volumes[host].head.parent for host in hosts), "the cluster does not start")

    def backup(self) -> None:
        """Starts the backup agent if necessary, and checks that it stores new writes."""
        self._backup.check()

    def save(self, host: Host) -> None:
        file, head = self.world.machine.directory / f"snapshot-{len(self.snapshots)}.db", self._volumes[host].head
        if self._operate(self._deployment.as_admin(f"--endpoints={host.endpoint}", "snapshot", "save", file)):
            self.snapshots.append((file, head))

    def restore(self, host: Host, snapshot: str = "-1", how: str = "") -> None:
        """Restores a snapshot with the member's configuration file, or `alone` with only its data directory."""
        file, head = self.snapshots[int(snapshot)]
        host.wipe()
        target = ["--data-dir", host.data] if how == "alone" else ["--config-file", host.config]
        command = run(keystead("snapshot", "restore", file, *target, *BUMP))
        if "couldn't find local name" in command.stderr and host.member not in host.initial_members():
            self.world.record(command)
            self.wipe(host)
            return
        self._must(command)
        self._volumes[host] = replace(self.world.new_volume(head), is_restored_alone=how == "alone")
        self._backup.may_be_unrelated |= not self.world.protected
        self.world.counts["restores"] += 1

    def rebuild(self, where: str = "") -> None:
        """Loses all hosts of a healthy cluster, and restores its backup, perhaps `elsewhere`."""
        file = self.world.machine.directory / f"snapshot-{len(self.snapshots)}.db"
        head = self._volumes[self.world.hosts[0]].head
        self.backup()
        self.take("move a b c" if where == "elsewhere" else "kill a b c")
        self._must(self._backup.extract(file))
        self.snapshots.append((file, head))
        self._restore_all()
        self._backup.may_be_unrelated = False

    def move(self, host: Host) -> None:
        """Attaches the volume to a host with a new address, and copies the changed files to all hosts."""
        directory = self._deployment.directory
        host.move(str(ip_address(host.ip) + 1))
        self._must(run(keystead("cert", "relocate", directory, f"{host.member}={host.address}")))
        for each in self.world.hosts:
            shutil.copytree(directory / each.member, each.directory, dirs_exist_ok=True)
        self.world.counts["new addresses"] += 1

    def renew(self, host: Host) -> None:
        if (host.directory / EXPIRED).exists():
            host.renew(expired=False)
            (host.directory / EXPIRED).unlink()

    def recover(self, host: Host) -> bool:
        self.stop(host)
        # Without reads in the meantime, so that `others` is what the command has seen.
        recover = keystead("recover", "--config-file", host.config, "--yes")
        command = run(recover)
        if "to recover anyway, stop" in command.stderr and not self.world.protected:
            self.world.record(command)
            self.stop(next(other for other in self.world.hosts if other is not host))
            command = run(recover)
        if not self.world.record(command):
            return False
        # A reverted or restored volume may belong to a cluster with another id, of which the majority has no data.
        if self.world.protected and "without data of this cluster" not in command.stderr:
            raise BrokenRule(MAJORITY, f"{host} was recovered although the others have a quorum")
        head = self._volumes[host].head
        for other in self.world.hosts:
            theirs = self._volumes[other].head
            if f"{other.peer_url}): it is running, and has no newer writes" in command.stderr and theirs.includes(head):
                head = theirs
        self._volumes[host] = replace(self.world.new_volume(head), was_forced=True)
        self.world.counts["recoveries"] += 1
        return True

    def force(self, host: Host) -> None:
        """Stops the member, and puts etcd's flag into its configuration file for good."""
        self.stop(host)
        host.config.write_text(host.config.read_text().replace(FORCE, "") + FORCE)

    def replace(self, host: Host, old: str = "", command: str = REPLACE) -> None:
        """Puts a new member on the host, in the place of its own or the `old` one."""
        host.kill()
        directory, before = self._deployment.directory, self._deployment.member_names()
        values = {"DIRECTORY": directory, "HOST": host.address, "NAME": old or host.member}
        if self._operate(self._deployment.as_admin(*(values.get(word, word) for word in command.split()))):
            (host.member,) = self._deployment.member_names() - before
            self.reinstall(host)
            self._volumes[host] = self.world.new_volume(self.world.ledger.empty)
            self.world.counts["replacements"] += 1
            self.start(host)

    def obey(self, host: Host) -> None:
        """Runs the command that the member has advised for this kind of cluster when it exited."""
        advice = re.search(r"`keystead init`, run `keystead (.*?)`", host.last_error)
        if not advice:
            raise BrokenRule(PROGRESS, f"{host} advises no command: {host.last_error}")
        self.replace(host, command=advice[1])

    def reinstall(self, host: Host) -> None:
        """Copies the member's directory to an empty volume."""
        host.install(self._deployment.directory / host.member)
        self.world.forget(host, Volume(self._volumes[host].history, self.world.ledger.empty))

    def repair(self) -> None:
        """Follows the guide until three members serve one history, `keystead status` agrees, and the backup continues.

        A majority that serves at any time of the repair is protected from then on, so the result has all its writes.
        """
        world, hosts = self.world, self.world.hosts
        world.spare.kill()
        for host in hosts:
            host.freeze(False)
            self.renew(host)
            self.start(host)
        for _ in range(REPAIR_ROUNDS):
            world.wait(lambda: all(host in world.serving or not host.runs for host in hosts), DIAGNOSIS_SECS)
            world.look()
            self.check()
            world.protected = world.protected or world.majority()
            for one, other in world.splits():
                self.take(f"stop {one if other in world.protected else other}")
            world.expect(lambda: world.protected <= world.serving, "the majority does not serve")
            serving = [host for host in hosts if host in world.serving]
            if serving == hosts and world.record(world.status("admin")):
                if not self._volumes[hosts[0]].head.includes(self._kept):
                    raise BrokenRule(NO_LOSS, f"the repaired cluster lacks {self._kept}")
                self.backup()
                world.protected, self._kept = set(), world.ledger.empty
                world.counts["repairs"] += 1
                return
            if not serving:
                self._regain_quorum()
            elif serving != hosts:
                self._replace_one([host for host in hosts if host not in serving], serving[0])
        raise BrokenRule(PROGRESS, "the guide does not lead to a healthy cluster")

    # Faults

    def start(self, host: Host) -> None:
        if host.runs:
            return
        if host.is_auto and self._volumes[host].is_removed:
            # The member sets its data aside, and joins again.
            self._volumes[host] = self.world.new_volume(self.world.ledger.empty)
        volume = self._volumes[host]
        if FORCE in host.config.read_text() and not volume.was_forced:
            forced = self.world.new_volume(volume.head)
            self._volumes[host] = replace(forced, was_forced=True, has_forgotten=volume.has_forgotten)
        self.world.serving.discard(host)
        host.start()

    def stop(self, host: Host) -> None:
        host.kill(signal.SIGTERM)

    def kill(self, host: Host) -> None:
        host.kill()

    def freeze(self, host: Host) -> None:
        host.freeze(True)

    def thaw(self, host: Host) -> None:
        host.freeze(False)

    def expire(self, host: Host) -> None:
        """Stops the member, and lets its certificates expire."""
        self.stop(host)
        host.renew(expired=True)
        (host.directory / EXPIRED).touch()
        self.world.counts["expired certificates"] += 1

    def wipe(self, host: Host) -> None:
        self._backup.may_be_unrelated |= not self.world.protected
        host.wipe()
        self.world.forget(host, Volume(self._volumes[host].history, self.world.ledger.empty))

    def copy(self, host: Host) -> None:
        host.copy_to(self._copy_of(host))
        self.copies[host] = replace(self._volumes[host])

    def revert(self, host: Host) -> None:
        """Takes the volume back to its last copy, as the restore of a virtual machine does."""
        self._backup.may_be_unrelated |= not self.world.protected
        host.install(self._copy_of(host))
        self.world.forget(host, self.copies[host])

    def clone(self, host: Host) -> None:
        """Starts a copy of the volume at the spare address."""
        spare = self.world.spare
        spare.move(host.ip)
        host.copy_to(spare.directory)
        config = spare.config.read_text()
        for old, new in zip(host.ports, spare.ports, strict=True):
            config = config.replace(f":{old}'", f":{new}'").replace(f":{old},", f":{new},")
        spare.config.write_text(config)
        self.world.forget(spare, self._volumes[host])
        self.start(spare)

    # Waiting and checking

    def keep(self) -> None:
        """Demands that the next repair keeps all writes that were acknowledged so far."""
        self._kept = max((self._volumes[host].head for host in self.world.hosts), key=lambda it: it.number)

    def protect(self, host: Host) -> None:
        self.world.protected.add(host)

    def session(self, host: Host) -> None:
        self._fencing.open_session(host)

    def lock(self, host: Host) -> None:
        self._fencing.lock(host)

    def pause(self, secs: str) -> None:
        self.world.wait(lambda: False, float(secs))

    def check(self) -> None:
        self.world.check()

    def until(self, host: Host, state: str) -> None:
        """Waits until the host `serves` a new write, has `stopped`, or has done one of the two, `either`."""
        newest = len(self.world.ledger.writes)

        def is_reached() -> bool:
            serves = host in self.world.serving and self._volumes[host].head.number >= newest
            return {"serves": serves, "stopped": not host.runs, "either": serves or not host.runs}[state]

        self.world.expect(is_reached, f"{host} has not reached the state '{state}'")

    def _regain_quorum(self) -> None:
        """Recovers the member with the newest data that accepts it, or else restores all members."""
        for host in sorted(self.world.hosts, key=lambda it: -self._volumes[it].head.number):
            self.world.note(f"recover {host}")
            is_recovered = self.recover(host)
            self.start(host)
            if is_recovered:
                self.take(f"until {host} either")
                return
        if not self.world.wait(lambda: self.world.serving, DIAGNOSIS_SECS):
            self._restore_all()

    def _restore_all(self) -> None:
        """The operator's directory may still have dropped members, and lack those that old volumes brought back."""
        for step in ("reinstall a b c", "restore a b c", "start a b c"):
            self.take(step)
        restored = [host for host in self.world.hosts if host.member in host.initial_members()]
        for host in restored:
            if 2 * len(restored) > len(host.initial_members()):
                self.take(f"until {host} serves")

    def _replace_one(self, lost: list[Host], survivor: Host) -> None:
        response = survivor.call("cluster/member/list") or {}
        members: list[Json] = response.get("members", [])
        for member in members:
            if member["ID"] == response["header"]["member_id"] and survivor.peer_url not in member["peerURLs"]:
                update = ["member", "update", member["name"], "--peer-urls", survivor.peer_url]
                self._operate(self._deployment.as_admin(*update))
                return
        listed = {host: member for host in lost for member in members if host.peer_url in member["peerURLs"]}
        # The cluster accepts no second learner.
        host = min(lost, key=lambda it: (not listed.get(it, {}).get("isLearner"), it not in listed))
        old = listed.get(host, {}).get("name", "")
        self.take(f"replace {host} {old}".strip())
        self.take(f"until {host} either")

    def _copy_of(self, host: Host) -> Path:
        return host.directory.with_suffix(".copy")

    def _operate(self, command: list[str]) -> bool:
        """Runs a command while the application goes on, and returns whether it succeeded."""
        process = self.world.machine.begin(command)
        self.world.wait(lambda: process.poll() is not None, 2 * TIMEOUT_SECS)
        process.kill()
        output, errors = process.communicate()
        return self.world.record(subprocess.CompletedProcess(command, process.returncode, output, errors))

    def _must(self, command: subprocess.CompletedProcess[str]) -> None:
        if not self.world.record(command):
            raise BrokenRule(PROGRESS, f"a command of the manual has failed: {command.stderr}")
