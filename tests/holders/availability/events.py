"""Routine operations and single failures. A failure lasts until the end of the run."""

import signal
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from deployments import Clusters, Member
from processes import KEYSTEAD
from topologies import TOPOLOGIES, Proxy, Topology

# How long a restarted member is down, and how long a restarted proxy has no routes.
DOWNTIME_SECS = 1
# Between two restarts. Every client renews in this time, so the next restart meets its new connection.
PAUSE_SECS = 4


@dataclass
class World:
    deployment: Clusters
    topologies: dict[str, Topology]

    def start(self, member: Member) -> None:
        member.start()
        member.wait_until_healthy()
        self.update_topologies()

    def update_topologies(self) -> None:
        for topology in self.topologies.values():
            topology.update()

    def restart_proxy(self, *, has_routes: bool = True) -> None:
        if isinstance(proxy := self.topologies.get("proxy"), Proxy):
            proxy.restart(has_routes=has_routes)


@dataclass
class Event:
    happen: Callable[[World], None]
    # The topologies that it affects, and through which a primary stays reachable.
    topologies: tuple[str, ...] = tuple(TOPOLOGIES)
    needs_standby: bool = False
    needs_tls: bool = False
    needs_earlier_release: bool = False


def restart_members(world: World) -> None:
    for number, member in enumerate(world.deployment.primary):
        time.sleep(PAUSE_SECS if number else 0)
        member.stop()
        time.sleep(DOWNTIME_SECS)
        world.start(member)


def upgrade(world: World) -> None:
    for member in world.deployment.primary:
        member.binary = KEYSTEAD
    restart_members(world)


def fail(how: signal.Signals, world: World, *, leader: bool) -> None:
    world.deployment.member(leader=leader).process.send_signal(how)


def replace_leader(world: World) -> None:
    deployment = world.deployment
    old = deployment.member(leader=True)
    old.stop()
    deployment.primary.remove(old)
    deployment.replace(old)
    deployment.primary.append(deployment.spare)
    world.start(deployment.spare)


def renew_certificates(world: World) -> None:
    """The revocation closes the clients' connections, so they must use the new certificates."""
    world.deployment.run("cert renew cluster --new-keys")
    world.restart_proxy()
    for user in world.deployment.logins:
        world.deployment.run(f"cert revoke cluster {user} --superseded")


def switch_over(world: World) -> None:
    deployment = world.deployment
    deployment.run("standby promote", deployment.endpoints(deployment.standby))
    deployment.primary, deployment.standby = deployment.standby, deployment.primary
    world.update_topologies()


def restart_proxy(world: World) -> None:
    world.restart_proxy(has_routes=False)
    time.sleep(DOWNTIME_SECS)
    world.restart_proxy()


EVENTS = {
    "rolling-restart": Event(restart_members),
    "rolling-upgrade": Event(upgrade, needs_earlier_release=True),
    "killed-follower": Event(partial(fail, signal.SIGKILL, leader=False)),
    "killed-leader": Event(partial(fail, signal.SIGKILL, leader=True)),
    "silent-follower": Event(partial(fail, signal.SIGSTOP, leader=False)),
    "silent-leader": Event(partial(fail, signal.SIGSTOP, leader=True)),
    "member-replacement": Event(replace_leader),
    "certificate-renewal": Event(renew_certificates, needs_tls=True),
    "switchover": Event(switch_over, ("service", "name", "proxy", "sites"), needs_standby=True),
    "proxy-restart": Event(restart_proxy, ("proxy",)),
}
