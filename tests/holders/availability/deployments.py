"""A primary and an optional standby, with default settings: from flags without security, or from `keystead init`."""

import abc
import json
import re
import signal
import urllib.request
from pathlib import Path

import testbed
from processes import KEYSTEAD, TIMEOUT_SECS, Scope
from testbed import until

SITE_ROUND_TRIP_MS = 60


class Member:
    """It has three consecutive ports: for clients, peers and health checks."""

    def __init__(self, scope: Scope, name: str, binary: Path) -> None:
        self._scope, self.name, self.binary = scope, name, binary
        self.port = testbed.free_port(3)
        self.address, self.peer_url = f"127.0.0.1:{self.port}", f"http://127.0.0.1:{self.port + 1}"
        self.flags: list[str] = []

    def start(self) -> None:
        serve = [] if self.binary.name == "etcd" else ["serve"]
        self.process = self._scope.spawn(self.name, self.binary, *serve, *self.flags)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.process.send_signal(how)
        self.process.wait(TIMEOUT_SECS)

    def wait_until_healthy(self) -> None:
        until(lambda: self._get("health"), f"{self.name} to be healthy")

    def leads(self) -> bool:
        return "\netcd_server_is_leader 1" in self._get("metrics")

    def _get(self, path: str) -> str:
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.name} has exited:\n{(self._scope.directory / f'{self.name}.log').read_text()}")
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://127.0.0.1:{self.port + 2}/{path}", timeout=5) as response:
                return str(response.read().decode())
        except OSError:
            return ""


class Clusters(testbed.Deployment, abc.ABC):
    """The running members of both sites."""

    scheme: str

    def __init__(self, scope: Scope, binary: Path, *, has_standby: bool, size: int = 3) -> None:
        super().__init__(scope.directory / "cluster", KEYSTEAD)
        self.scope = scope
        self.primary = [Member(scope, f"m{number + 1}", binary) for number in range(size)]
        self.standby = [Member(scope, f"dr-{number + 1}", KEYSTEAD) for number in range(size) if has_standby]
        self.spare = Member(scope, f"m{size + 1}", binary)
        # For each login, the profile with its credentials.
        self.logins: dict[str, Path | None] = {}
        self._start_primary()
        if has_standby:
            self._start_standby()
            self.wait_for_standby()

    @abc.abstractmethod
    def _start_primary(self) -> None: ...

    @abc.abstractmethod
    def _start_standby(self) -> None: ...

    @abc.abstractmethod
    def replace(self, old: Member) -> None:
        """Removes a stopped member that has left `primary`, and adds the spare without starting it."""

    @abc.abstractmethod
    def add_password_users(self, names: list[str]) -> list[Path]:
        """Returns their profiles. Authentication is on afterwards."""

    def endpoints(self, site: list[Member]) -> list[str]:
        return [f"{self.scheme}://{member.address}" for member in site]

    def member(self, *, leader: bool) -> Member:
        until(lambda: any(member.leads() for member in self.primary), "a leader")
        return max(self.primary, key=lambda member: member.leads() == leader)

    def wait_for_standby(self) -> None:
        standby = self.endpoints(self.standby)
        until(lambda: "Role: standby" in self.run("standby status", standby, repeat=True), "the standby")

    def _launch_primary(self) -> None:
        for member in self.primary:
            member.start()
        for member in self.primary:
            member.wait_until_healthy()

    def _source_urls(self) -> str:
        """The distant primary, as the standby reaches it."""
        relays = [self.scope.enter_context(testbed.Relay(member.address)) for member in self.primary]
        for relay in relays:
            relay.delay(SITE_ROUND_TRIP_MS // 2)
        return ",".join(f"{self.scheme}://{relay.address}" for relay in relays)


class Plain(Clusters):
    """Keystead or etcd without TLS and authentication."""

    scheme = "http"

    def _start_primary(self) -> None:
        self.logins = {"none": None}
        self.write_profile("admin", self.endpoints(self.primary))
        for member in self.primary:
            self._configure(member, self.primary)
        self._launch_primary()

    def _start_standby(self) -> None:
        source = self._source_urls()
        for member in self.standby:
            self._configure(member, self.standby, f"--standby-of={source}")
            member.start()

    def replace(self, old: Member) -> None:
        listed = json.loads(self.run("member list -w json", repeat=True))["members"]
        old_id = next(member["ID"] for member in listed if member["name"] == old.name)
        self.run(f"member remove {old_id:x}", repeat=True)
        self.run(f"member add {self.spare.name} --peer-urls={self.spare.peer_url}", repeat=True)
        self._configure(self.spare, [*self.primary, self.spare], "--initial-cluster-state=existing")

    def add_password_users(self, names: list[str]) -> list[Path]:
        for name in ["root", *names]:
            self.run(f"user add {name}:secret")
            self.run(f"user grant-role {name} root")
        self.run("auth enable")
        endpoints = self.endpoints(self.primary)
        self.write_profile("admin", endpoints, user="root", password="secret")
        return [self.write_profile(name, endpoints, user=name, password="secret") for name in names]

    def _configure(self, member: Member, site: list[Member], *more: str) -> None:
        member.flags = [
            f"--name={member.name}",
            f"--data-dir={self.scope.directory / member.name}",
            f"--listen-client-urls=http://{member.address}",
            f"--advertise-client-urls=http://{member.address}",
            f"--listen-peer-urls={member.peer_url}",
            f"--initial-advertise-peer-urls={member.peer_url}",
            f"--listen-metrics-urls=http://127.0.0.1:{member.port + 2}",
            "--initial-cluster=" + ",".join(f"{peer.name}={peer.peer_url}" for peer in site),
            *more,
        ]


class Secure(Clusters):
    """The reference deployment, with one restricted user for each login."""

    scheme = "https"

    def _start_primary(self) -> None:
        self.init(member.address for member in self.primary)
        for member in [*self.primary, *self.standby, self.spare]:
            member.flags = [f"--config-file={self.configuration(member.name)}"]
        self._launch_primary()
        self.logins["certificate"] = self.add_user("certificate")
        self.logins["password"] = self.add_user("password", "--gateway")

    def _start_standby(self) -> None:
        self.run("cert standby cluster dr " + " ".join(member.address for member in self.standby), repeat=True)
        source = self._source_urls()
        for member in self.standby:
            file = self.configuration(member.name)
            file.write_text(re.sub(r"(?m)^standby-of:.*", f"standby-of: {source}", file.read_text()))
            member.start()

    def replace(self, old: Member) -> None:
        self.run(f"cert member cluster {self.spare.address} --replace {old.name}", repeat=True)

    def add_password_users(self, names: list[str]) -> list[Path]:
        return [self.add_user(name, "--gateway") for name in names]
