"""A primary and an optional standby, of Keystead or etcd: without security, or from `keystead init`."""

import abc
import time
from collections.abc import Callable, Mapping
from pathlib import Path

import testbed
from members import KEYSTEAD, Member
from scope import Scope
from testbed import until

SITE_ROUND_TRIP_MS = 60
# How long a restarted member is down, and how long a restarted proxy has no routes.
DOWNTIME_SECS = 1
# Between two restarts. Every holder renews in this time, so the next restart meets its new connection.
PAUSE_SECS = 4


class Clusters(testbed.Deployment, abc.ABC):
    """The members of both sites. Those of the primary have default settings, which may change before `start`."""

    scheme: str

    def __init__(self, scope: Scope, binary: Path, size: int = 3) -> None:
        super().__init__(scope.directory / "cluster", KEYSTEAD)
        self.scope = scope
        *self.primary, self.spare = self._members("m", size + 1, binary)
        self.standby: list[Member] = []
        # For each login, the profile with its credentials.
        self.logins: dict[str, Path | None] = {"none": None}
        self._configure_primary()

    @abc.abstractmethod
    def _configure_primary(self) -> None: ...

    @abc.abstractmethod
    def _configure_standby(self) -> None: ...

    @abc.abstractmethod
    def replace(self, old: Member, old_id: int) -> None:
        """Removes a stopped member that has left `primary`, and adds the spare without starting it."""

    def start(self) -> None:
        for member in self.primary:
            member.start()

    def wait_until_usable(self) -> None:
        for member in self.primary:
            member.wait_until_healthy()

    def start_standby(self, binary: Path, settings: Mapping[str, object]) -> None:
        self.standby = self._members("dr-", len(self.primary), binary)
        self._configure_standby()
        relays = [self.scope.enter_context(testbed.Relay(member.address)) for member in self.primary]
        for relay in relays:
            relay.delay(SITE_ROUND_TRIP_MS // 2)
        for member in self.standby:
            member.configure({"standby-of": ",".join(f"{self.scheme}://{it.address}" for it in relays), **settings})
            member.start()
        urls = [member.url for member in self.standby]
        until(lambda: "Role: standby" in self.run("standby status", urls, repeat=True), "the standby")

    def restart_in_turn(
        self, after_each: Callable[[], None] = lambda: None, before_each: Callable[[Member], None] = lambda _: None
    ) -> None:
        for number, member in enumerate(self.primary):
            time.sleep(PAUSE_SECS if number else 0)
            before_each(member)
            member.stop()
            time.sleep(DOWNTIME_SECS)
            member.start()
            member.wait_until_healthy()
            after_each()

    def promote(self) -> None:
        self.run("standby promote", [member.url for member in self.standby])
        self.primary, self.standby = self.standby, self.primary

    def swap(self, old_id: int, new: Member) -> None:
        """Replaces a stopped member with etcd's commands."""
        self.run(f"member remove {old_id:x}", repeat=True)
        self.run(f"member add {new.name} --peer-urls={new.peer_url}", repeat=True)
        new.configure({"initial-cluster-state": "existing"})

    def add_password_users(self, names: list[str]) -> list[Path]:
        """Returns their profiles. Authentication is on afterwards."""
        if self.scheme == "https":
            return [self.add_user(name, "--gateway") for name in names]
        for name in ["root", *names]:
            self.run(f"user add {name}:secret")
            self.run(f"user grant-role {name} root")
        self.run("auth enable")
        return [self.write_profile(it, [one.url for one in self.primary], user=it, password="secret") for it in names]

    def member(self, *, leader: bool) -> Member:
        until(lambda: any(member.leads() for member in self.primary), "a leader")
        return max(self.primary, key=lambda member: member.leads() == leader)

    def _members(self, prefix: str, count: int, binary: Path) -> list[Member]:
        return [Member(self.scope, self.configuration(f"{prefix}{it + 1}"), binary, self.scheme) for it in range(count)]


class Plain(Clusters):
    """Without TLS and authentication."""

    scheme = "http"

    def _configure_primary(self) -> None:
        self.write_profile("admin", [member.url for member in self.primary])
        self._configure(self.primary)

    def _configure_standby(self) -> None:
        self._configure(self.standby)

    def replace(self, old: Member, old_id: int) -> None:
        self._configure([*self.primary, self.spare])
        self.swap(old_id, self.spare)

    def _configure(self, site: list[Member]) -> None:
        cluster = ",".join(f"{member.name}={member.peer_url}" for member in site)
        for member in site:
            member.configure({"name": member.name, "initial-cluster": cluster, "enable-grpc-gateway": True})
            member.configure({"listen-client-urls": member.url, "advertise-client-urls": member.url})
            member.configure({"listen-peer-urls": member.peer_url, "initial-advertise-peer-urls": member.peer_url})
            member.configure({"listen-metrics-urls": f"http://127.0.0.1:{member.port + 2}"})


class Secure(Clusters):
    """The reference deployment, with one restricted user for each login."""

    scheme = "https"

    def _configure_primary(self) -> None:
        self.init(member.address for member in self.primary)

    def start(self) -> None:
        # etcd's gateway calls its own member, which does not accept a server's certificate from a client.
        gateway = "  client-cert-file: ../admin/client.crt\n  client-key-file: ../admin/client.key\n"
        for file in (it.file for it in self.primary if it.binary.name == "etcd"):
            file.write_text(file.read_text().replace("peer-transport-security", f"{gateway}peer-transport-security"))
        super().start()

    def wait_until_usable(self) -> None:
        super().wait_until_usable()
        if self.primary[0].binary.name == "etcd":
            for words in ["user add root --no-password", "role add root", "user grant-role root root", "auth enable"]:
                self.run(words)
        # Patroni's keys begin with a slash.
        self.logins = {"certificate": self.add_user("certificate", "--prefix /service/")}
        self.logins["password"] = self.add_user("password", "--prefix /service/ --gateway")

    def _configure_standby(self) -> None:
        self.run("cert standby cluster dr " + " ".join(member.address for member in self.standby), repeat=True)

    def replace(self, old: Member, old_id: int) -> None:
        self.run(f"cert member cluster {self.spare.address} --replace {old.name}", repeat=True)


DEPLOYMENTS: dict[str, type[Clusters]] = {"plain": Plain, "secure": Secure}
