"""The application that reads and writes at every host of the reference deployment, and the invariants of recovery.

All reads are linearizable. So a read must include every write that the member's cluster has acknowledged, unless a
command has announced the loss, or volumes have lost their data and no member can know better.
"""

import subprocess
import time
from dataclasses import dataclass, replace
from itertools import combinations

from gateway import Json, prefixed, state_of, transaction
from host import USER, Host
from ledger import MAJORITY, NO_LOSS, NO_SPLIT, ONE_HISTORY, PREFIX, BrokenRule, Write
from observer import Observer
from programs import Machine, keystead, run
from testbed import Deployment

# The findings of `keystead status` that report two histories.
ALERTS = ("Split brain", "different data", "copies of a cluster")
# With the defaults, commands take the members on a loaded machine for dead.
TIMEOUTS = ["--dial-timeout=15s", "--command-timeout=30s"]


@dataclass(eq=False)
class History:
    """The writes of one cluster."""

    # The newest write that the cluster must have.
    tip: Write
    # It began because emptied or reverted volumes took part in a quorum.
    is_accident: bool = False


@dataclass
class Volume:
    """What the checker knows about a member's data."""

    history: History
    # The newest write that the data are known to have.
    head: Write
    # A write with a higher number shows which cluster the member has joined.
    since: int = 0
    # It was emptied, reverted or cloned, and has not served a read since.
    has_forgotten: bool = False
    # It was recovered or forced, so --force-new-cluster must have no effect.
    was_forced: bool = False
    # It was restored without its configuration file, which lists other members.
    is_restored_alone: bool = False
    # The member has learned that it was removed.
    is_removed: bool = False


class Histories(Observer):
    def __init__(self, machine: Machine, seed: int) -> None:
        super().__init__(machine, seed)
        self.deployment = Deployment(machine.directory / "cluster", options=TIMEOUTS)
        self.hosts = [Host(name, machine, self.deployment) for name in "abc"]
        # Runs clones. No profile has its address.
        self.spare = Host("spare", machine, self.deployment)
        first = History(self.ledger.empty)
        self.volumes = {host: Volume(first, self.ledger.empty) for host in [*self.hosts, self.spare]}
        # The hosts that have responded to the last read.
        self.serving: set[Host] = set()
        # A healthy majority that the operator leaves alone until the next repair is complete.
        self.protected: set[Host] = set()
        self._written_in = {self.ledger.empty: first}

    def new_volume(self, head: Write) -> Volume:
        """Data that a command has made the beginning of a cluster, or that are about to join one."""
        return Volume(History(head), head, since=len(self.ledger.writes))

    def forget(self, host: Host, volume: Volume) -> None:
        self.volumes[host] = replace(volume, has_forgotten=True)

    def status(self, profile: str) -> subprocess.CompletedProcess[str]:
        """Runs `keystead status`. It waits for a frozen member, so its limit is shorter than `TIMEOUTS`."""
        return run(keystead("--dial-timeout=5s", "--profile", self.deployment.directory / profile, "status"))

    def look(self) -> None:
        for host in self.volumes:
            if head := self._read(host):
                self._write(host, head)

    def check(self) -> None:
        self.check_eventually(ONE_HISTORY, self._diverged_members)
        self.check_eventually(NO_SPLIT, self._silent_split)
        self.check_eventually(ONE_HISTORY, self._displaced_member)

    def _read(self, host: Host) -> Write | None:
        if reason := host.exit_reason():
            self.note(f"    {host} has stopped with {reason}")
            if host in self.protected:
                raise BrokenRule(MAJORITY, f"{host} has stopped with {reason}")
            self.counts["members that stopped themselves"] += 1
            self.volumes[host].is_removed |= "permanently removed" in reason
            # On a loaded machine, a new member may give up joining. A service manager would start it again.
            if "cannot fetch cluster info" in reason and self.serving:
                host.start()
        can_respond = host.runs and not host.is_frozen and (host in self.serving or not host.is_starting())
        response = host.call("kv/range", **prefixed(PREFIX)) if can_respond else None
        if response is None:
            self.serving.discard(host)
            return None
        head = self.ledger.identify(state_of(response), host.name, ONE_HISTORY)
        if host not in self.serving:
            self.note(f"    {host} serves {head}")
            self.serving.add(host)
        self._accept(host, head)
        return head

    def _accept(self, host: Host, head: Write) -> None:
        volume, origin = self.volumes[host], self._written_in[head]
        # The outcome of the write was unknown until now.
        if head.parent is origin.tip:
            origin.tip = head
        if volume.is_removed:
            raise BrokenRule(NO_SPLIT, f"{host} knew that it was removed, and serves {head} of its former cluster")
        # A log records a commit only with its next entry, so after a crash the last write is left to the next check.
        is_uncertain = host.has_crashed or volume.has_forgotten
        if not head.includes((is_uncertain and volume.head.parent) or volume.head):
            raise BrokenRule(NO_LOSS, f"the volume of {host} had {volume.head}, and now has {head} without it")
        if not head.includes(volume.history.tip):
            self._excuse(host, head)
        if head.number >= volume.since and origin.tip is head:
            volume.history = origin
        volume.history.tip = volume.head = head
        volume.has_forgotten = host.has_crashed = False

    def _excuse(self, host: Host, head: Write) -> None:
        """Raft cannot keep a write if the volumes that stored it have lost it. `check` then demands an alert."""
        volume = self.volumes[host]
        loss = f"{volume.history.tip} was acknowledged, but {host} serves {head} without it"
        if host in self.protected:
            raise BrokenRule(MAJORITY, loss)
        is_known = any(it.history.is_accident and it.history.tip is head for it in self.volumes.values())
        has_joined_accident = self._written_in[head].is_accident and self._written_in[head].tip is head
        is_explained = any(one.runs and it.has_forgotten for one, it in self.volumes.items())
        if not (is_known or has_joined_accident or is_explained):
            raise BrokenRule(NO_LOSS, loss)
        self.note(f"    after a loss of volumes: {loss}")
        self.counts["losses that lost volumes explain"] += 1
        volume.history, volume.since = History(head, is_accident=True), len(self.ledger.writes)

    def _write(self, host: Host, head: Write) -> None:
        volume, write = self.volumes[host], self.ledger.draft(head, host.name, 0)
        self._written_in[write] = volume.history
        response = host.call("kv/txn", **transaction(write, head))
        if response and response.get("succeeded"):
            write.committed = time.monotonic()
            volume.history.tip = volume.head = write
            self.counts["writes"] += 1

    def splits(self) -> list[tuple[Host, Host]]:
        """The pairs of the profile's endpoints that serve different histories."""
        heads = {host: head for host in self.hosts if (head := self._read(host))}
        pairs = combinations(heads.items(), 2)
        return [(one, other) for (one, a), (other, b) in pairs if not a.includes(b) and not b.includes(a)]

    def majority(self) -> set[Host]:
        """The hosts that serve one history as members of one cluster, if there are at least two."""
        statuses = {host: it for host in self.hosts if host in self.serving and (it := host.call("maintenance/status"))}
        splits = self.splits()
        pairs = [pair for pair in combinations(statuses, 2) if pair not in splits]
        return {host for one, other in pairs if are_colleagues(statuses[one], statuses[other]) for host in (one, other)}

    def _diverged_members(self) -> str | None:
        for one, other in self.splits():
            mine, theirs = one.call("maintenance/status"), other.call("maintenance/status")
            if mine and theirs and are_colleagues(mine, theirs):
                return f"{one} and {other} have the same leader and different data"
        return None

    def _silent_split(self) -> str | None:
        """An alert suffices, except where the member's own files show the mistake."""
        for pair in self.splits():
            split = f"{pair[0]} and {pair[1]} serve different histories"
            if any(self.volumes[host].is_restored_alone for host in pair):
                return f"{split}, although a member that was restored alone must refuse to start"
            for printed in map(self.status, (USER, "admin")):
                if printed.returncode == 0 or not any(alert in printed.stdout for alert in ALERTS):
                    return f"{split}, and `keystead status` prints: {printed.stdout}{printed.stderr}"
            self.counts["alerts of a split brain"] += 1
            break
        return None

    def _displaced_member(self) -> str | None:
        """Clients must find a running member at its own address, whatever its clone advertises."""
        for host in self.serving - {self.spare}:
            listed = host.call("cluster/member/list") or {}
            for member in listed.get("members", []):
                if member["ID"] == listed["header"]["member_id"] and member.get("clientURLs") != [host.endpoint]:
                    return f"{host} is running, but its cluster lists it as {member}"
        return None


def are_colleagues(one: Json, other: Json) -> bool:
    """Whether two statuses are of different members that follow one leader."""
    leaders = {(it["header"]["cluster_id"], it.get("leader"), it.get("raftTerm")) for it in (one, other)}
    return len(leaders) == 1 and "leader" in one and one["header"]["member_id"] != other["header"]["member_id"]
