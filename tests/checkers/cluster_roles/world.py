"""Three clusters and a backup agent, the client that reads and writes at all of them, and the rules that it checks."""

import time
from dataclasses import dataclass
from functools import partial
from math import inf

from backup_agent import BackupAgent
from cluster import Cluster
from ledger import NO_LAG, ONE_PRIMARY, WHOLE_STATE, BrokenRule, Write
from observer import Observer
from programs import Machine, metric

FOLLOWING = ("ROLE STANDBY", "ROLE LOADING")


@dataclass
class Known:
    """What the checker knows of a cluster since its directory was made."""

    # The last state that it served.
    head: Write | None = None
    # An operator has made it a primary by force, a restore or a wipe, so its next write may fork the history.
    may_fork: bool = False
    # It has been a standby since its last write.
    has_followed: bool = False
    # An operator has asked for a promotion, and has not ended it since.
    may_take_over: bool = False
    # A request for a promotion has outlived its command, and may not have reached the source yet.
    has_waiting_request: bool = False
    # It has been a standby or demoted, so it is a primary only after a promotion.
    had_other_role: bool = False
    # An operator has accepted that it drops writes.
    may_drop: bool = False
    is_held: bool = False
    health: str = "silent"


class World(Observer):
    def __init__(self, machine: Machine, seed: int) -> None:
        super().__init__(machine, seed)
        self.clusters = [Cluster(name, machine) for name in "abc"]
        self.known = {cluster: Known() for cluster in self.clusters}
        self.agent = BackupAgent(machine, self.clusters, self.ledger)

    def running(self) -> list[Cluster]:
        return [cluster for cluster in self.clusters if cluster.runs]

    def look(self) -> None:
        """Reads each cluster, and tries to write there whatever its role."""
        for cluster in self.running():
            cluster.check_process()
            known, health = self.known[cluster], cluster.health()
            head = self._read(cluster, health)
            if health != known.health:
                self.note(f"    {cluster} is {health}" + (f" with {known.head}" if known.head else ""))
                known.health = health
            known.has_followed |= health in FOLLOWING
            known.had_other_role |= health.startswith("ROLE")
            if head:
                self._write(cluster, head)

    def check_monitoring(self) -> None:
        """Checks what an operator's monitoring shows."""
        for cluster in self.running():
            self.check_eventually(ONE_PRIMARY, partial(self._hidden_rival, cluster))
            self.check_eventually(WHOLE_STATE, partial(self._hidden_loss, cluster))
        if self.agent.runs:
            self.check_eventually(NO_LAG, self.agent.staleness)
            self.counts["backups without lag"] += self.agent.lag_secs() < 3
        self.agent.check_retention()

    def check_leases_ended(self, cluster: Cluster) -> None:
        """After lost writes, the keys of a lease stay until it expires, and its client learns that it is over."""
        for lease in {entry.lease for entry in (cluster.read() or {}).values()} - {0}:
            if cluster.renews(lease):
                raise BrokenRule(ONE_PRIMARY, f"{cluster} renews the lease {lease:x} from before its lost writes")
            if not cluster.has_lease(lease):
                raise BrokenRule(WHOLE_STATE, f"{cluster} has a key of the lease {lease:x}, but not the lease")

    def lacks(self, source: Cluster, cluster: Cluster) -> bool:
        """Whether `cluster` has a write that `source` has not."""
        there, here = self.known[source].head, self.known[cluster].head
        return bool(there and here and not there.includes(here))

    def reachable_source(self, cluster: Cluster) -> Cluster | None:
        """Its source, if the link is whole and both have one cluster id."""
        source = cluster.source
        is_reachable = source and source.runs and cluster.runs and cluster.link.is_healthy
        return source if source and is_reachable and cluster_id(source) == cluster_id(cluster) else None

    def _read(self, cluster: Cluster, health: str) -> Write | None:
        known, state = self.known[cluster], cluster.read()
        if state is None:
            if known.head and health in FOLLOWING and cluster.health() == health and cluster.read() is None:
                raise BrokenRule(WHOLE_STATE, f"{cluster} had {known.head}, and serves nothing as {health}")
            return None
        head = self.ledger.identify(state, cluster.name, WHOLE_STATE)
        if head.committed == inf:
            self._commit(next(one for one in self.clusters if one.name == head.cluster), head)
        if known.head and not head.includes(known.head):
            if not known.may_drop:
                raise BrokenRule(WHOLE_STATE, f"{cluster} had {known.head}, and has dropped it for {head}")
            known.may_drop = False
        known.head = head
        return head

    def _write(self, cluster: Cluster, head: Write) -> None:
        known = self.known[cluster]
        lease = cluster.grant() if self._rng.random() < 0.2 else 0
        write = self.ledger.draft(head, cluster.name, lease)
        if not cluster.write(write, head):
            return
        self._commit(cluster, write)
        known.head = write
        if known.health == "healthy" or cluster.health() == "healthy":
            head.newest_until = write.committed
        for ended in {entry.lease for entry in head.state.values()} - {entry.lease for entry in write.state.values()}:
            cluster.call("lease/revoke", ID=ended)

    def _commit(self, cluster: Cluster, write: Write) -> None:
        known = self.known[cluster]
        if known.has_followed and not (known.may_take_over or known.may_fork):
            raise BrokenRule(ONE_PRIMARY, f"{cluster} has become a primary by itself, and accepted {write}")
        self.ledger.commit(write, time.monotonic(), known.may_fork)
        known.may_fork = known.has_followed = known.may_take_over = known.has_waiting_request = False
        self.counts["writes"] += 1

    def _hidden_rival(self, cluster: Cluster) -> str | None:
        """A primary whose source is one too must raise an alert. After a promotion, only one may look healthy."""
        source, status = self.reachable_source(cluster), cluster.status()
        if not source or status["role"] != "primary" or (status["timeline"] or {}).get("branch_revision") is None:
            return None
        healths = {cluster.health(), source.health()}
        if not healths <= {"healthy", "SUPERSEDED"}:
            return None
        is_promoted = self.known[cluster].had_other_role
        if not is_promoted and status["timeline"]["history"] != (source.status().get("timeline") or {}).get("history"):
            is_reported = metric(cluster.port, "keystead_standby_source_unconfirmed")
            return None if is_reported else f"{cluster} does not report that its source {source} is another primary"
        if not (cluster.reports_split_brain() or source.reports_split_brain()):
            return f"{cluster} and its source {source} are primaries, and there is no alert"
        if is_promoted and healths == {"healthy"} and not source.is_etcd:
            return f"{cluster} and its source {source} both pass the health check"
        self.counts["alerts of two primaries"] += 1
        return None

    def _hidden_loss(self, cluster: Cluster) -> str | None:
        """A standby whose source has lost its writes must hold them, until an operator decides."""
        known, status = self.known[cluster], cluster.status()
        if known.is_held and not status["held"]:
            raise BrokenRule(WHOLE_STATE, f"{cluster} has forgotten that its source lost data")
        if status.get("held"):
            self.counts["holds"] += not known.is_held
            known.is_held, known.may_drop = True, False
            return None if status["problem"] else f"{cluster} holds its data and reports no problem"
        source = self.reachable_source(cluster)
        if not source or status["role"] == "primary" or known.may_drop or source.health() != "healthy":
            return None
        is_lost = self.lacks(source, cluster)
        return f"{source} has lost {known.head}, and {cluster} has not stored that: {status}" if is_lost else None


def cluster_id(cluster: Cluster) -> str | None:
    return cluster.header().get("cluster_id")
