"""What `sessions` does to a cluster whose members have CPU limits."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable

from cpu_limit import CpuLimit
from deployment import Deployment
from member import Member

NO_QUORUM_SECS = 3
# The time between a member's return and the next stop.
PAUSE_SECS = 5


class LimitedCluster:
    def __init__(self, deployment: Deployment, limits: list[CpuLimit]) -> None:
        self.deployment = deployment
        self.members = deployment.members
        self.limits = limits
        for member, limit in zip(self.members, limits, strict=True):
            limit.add(member.pid)

    def cpu_secs(self) -> float:
        return sum(member.cpu_secs() for member in self.members)

    def leader(self) -> Member:
        def leads(member: Member) -> bool:
            status = json.loads(self.deployment.run("endpoint status -w json", [member.endpoint]))[0]["Status"]
            return bool(status["leader"] == status["header"]["member_id"])

        return next(filter(leads, self.members))

    def launch(self, member: Member) -> None:
        member.launch()
        self.limits[self.members.index(member)].add(member.pid)


def cut_peers(_: LimitedCluster, leader: Member) -> None:
    ports = "{ " + ", ".join(url.rsplit(":", 1)[1] for url in leader.peers.values()) + " }"
    table = f"table ip keystead_bench_{os.getpid()}"
    rules = f"type filter hook input priority 0; iif lo tcp dport {ports} drop; iif lo tcp sport {ports} drop;"
    subprocess.run(["nft", f"{table} {{ chain peers {{ {rules} }}; }}"], check=True)
    try:
        time.sleep(NO_QUORUM_SECS)
    finally:
        subprocess.run(["nft", f"delete {table}"], check=True)


def restart_all(cluster: LimitedCluster, _: Member) -> None:
    for member in cluster.members:
        member.kill()
    for member in cluster.members:
        cluster.launch(member)


def restart_each(cluster: LimitedCluster, _: Member) -> None:
    for member in cluster.members:
        member.stop(signal.SIGTERM)
        cluster.launch(member)
        cluster.deployment.wait_for(member)
        time.sleep(PAUSE_SECS)


# Each also gets the leader.
FAULTS: dict[str, Callable[[LimitedCluster, Member], None]] = {
    "crash": lambda _, leader: leader.kill(),
    "freeze": lambda _, leader: os.kill(leader.pid, signal.SIGSTOP),
    "no-quorum": cut_peers,
    "full-restart": restart_all,
    "rolling-restart": restart_each,
}
