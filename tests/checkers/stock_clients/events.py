"""The routine operations and single failures that must cost no lock. A failure lasts until the end of the run."""

import signal
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from deployments import DOWNTIME_SECS, Clusters
from members import KEYSTEAD
from topologies import TOPOLOGIES, Proxy


class World:
    """Starts a deployment, and the ways to reach it."""

    def __init__(self, deployment: Clusters, topologies: Sequence[str] = (), *, has_standby: bool = False) -> None:
        deployment.start()
        deployment.wait_until_usable()
        if has_standby or "sites" in topologies:
            deployment.start_standby(KEYSTEAD, {})
        self.deployment, self.topologies = deployment, {name: TOPOLOGIES[name](deployment) for name in topologies}

    def _update_topologies(self) -> None:
        for topology in self.topologies.values():
            topology.update()

    def _restart_proxy(self, *, has_routes: bool = True) -> None:
        if isinstance(proxy := self.topologies.get("proxy"), Proxy):
            proxy.restart(has_routes=has_routes)

    def restart_members(self) -> None:
        self.deployment.restart_in_turn(self._update_topologies)

    def upgrade(self) -> None:
        for member in self.deployment.primary:
            member.binary = KEYSTEAD
        self.restart_members()

    def fail(self, *, how: signal.Signals, leader: bool) -> None:
        self.deployment.member(leader=leader).process.send_signal(how)

    def replace_leader(self) -> None:
        deployment = self.deployment
        old = deployment.member(leader=True)
        old_id = old.id()
        old.stop()
        deployment.primary.remove(old)
        deployment.replace(old, old_id)
        deployment.primary.append(deployment.spare)
        deployment.spare.start()
        deployment.spare.wait_until_healthy()
        self._update_topologies()

    def renew_certificates(self) -> None:
        """The revocation closes the clients' connections, so they must use the new certificates."""
        self.deployment.run("cert renew cluster --new-keys")
        self._restart_proxy()
        for user in self.deployment.logins:
            self.deployment.run(f"cert revoke cluster {user} --superseded")

    def switch_over(self) -> None:
        self.deployment.promote()
        self._update_topologies()

    def interrupt_proxy(self) -> None:
        self._restart_proxy(has_routes=False)
        time.sleep(DOWNTIME_SECS)
        self._restart_proxy()


@dataclass
class Event:
    happen: Callable[[World], None]
    # The topologies that it affects, and through which a primary stays reachable.
    topologies: tuple[str, ...] = tuple(TOPOLOGIES)
    needs_standby: bool = False
    needs_tls: bool = False
    needs_earlier_release: bool = False


EVENTS = {
    "rolling-restart": Event(World.restart_members),
    "rolling-upgrade": Event(World.upgrade, needs_earlier_release=True),
    "killed-follower": Event(partial(World.fail, how=signal.SIGKILL, leader=False)),
    "killed-leader": Event(partial(World.fail, how=signal.SIGKILL, leader=True)),
    "silent-follower": Event(partial(World.fail, how=signal.SIGSTOP, leader=False)),
    "silent-leader": Event(partial(World.fail, how=signal.SIGSTOP, leader=True)),
    "member-replacement": Event(World.replace_leader),
    "certificate-renewal": Event(World.renew_certificates, needs_tls=True),
    "switchover": Event(World.switch_over, ("service", "name", "proxy", "sites"), needs_standby=True),
    "proxy-restart": Event(World.interrupt_proxy, ("proxy",)),
}
