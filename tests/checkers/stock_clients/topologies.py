"""The ways in which clients reach a deployment. Each gives its endpoints for a login and a round trip."""

import itertools
import socket
from pathlib import Path

import testbed
from deployments import Clusters
from members import Member
from testbed import until


class Topology:
    """The list of the primary's first members, unless a subclass replaces it."""

    def __init__(self, deployment: Clusters) -> None:
        self._deployment, self._scope = deployment, deployment.scope
        # The command that a client must run under.
        self.wrapper: list[str | Path] = []

    def endpoints(self, login: str, round_trip_ms: int) -> list[str]:
        return [self._distant(member.address, round_trip_ms) for member in self._deployment.primary]

    def update(self) -> None:
        """Follows a start of a member, or a change of the primary's members. Nothing reports a failed member."""

    def _relay(self, target: str, round_trip_ms: int, address: str | None = None) -> testbed.Relay:
        relay = self._scope.enter_context(testbed.Relay(target, address))
        relay.delay(round_trip_ms // 2)
        return relay

    def _distant(self, target: str, round_trip_ms: int) -> str:
        return self._relay(target, round_trip_ms).address if round_trip_ms else target


class Sites(Topology):
    """The members of both sites, as `keystead cert standby` lists them."""

    def endpoints(self, login: str, round_trip_ms: int) -> list[str]:
        members = self._deployment.primary + self._deployment.standby
        return [self._distant(member.address, round_trip_ms) for member in members]


class Service(Topology):
    """One address that gives each connection to a random member, like a Kubernetes Service."""

    def __init__(self, deployment: Clusters) -> None:
        super().__init__(deployment)
        self._relays: list[testbed.Relay] = []

    def endpoints(self, login: str, round_trip_ms: int) -> list[str]:
        self._relays.append(self._relay(self._deployment.primary[0].address, round_trip_ms))
        self.update()
        return [self._relays[-1].address]

    def update(self) -> None:
        for relay in self._relays:
            relay.balance([member.address for member in self._deployment.primary])


class Name(Topology):
    """A name with one address per member, which changes at each start, as that of a pod does.

    The name is `localhost`, which the members' certificates contain. Clients get their own /etc/hosts and no DNS.
    """

    def __init__(self, deployment: Clusters) -> None:
        super().__init__(deployment)
        self._round_trips_by_port: dict[int, int] = {}
        self._unused_ips = (f"127.0.1.{number}" for number in itertools.count(1))
        self._ips_by_pid: dict[int, str] = {}
        self._relays: dict[tuple[Member, int], testbed.Relay] = {}
        self._hosts = self._scope.directory / "hosts"
        self._hosts.touch()
        (self._scope.directory / "nsswitch.conf").write_text("hosts: files\n")
        script = 'for file in hosts nsswitch.conf; do mount --bind "$0/$file" "/etc/$file"; done; exec "$@"'
        self.wrapper = ["env", "RESOLV_MULTI=on", "unshare", "-rm", "sh", "-ec", script, self._scope.directory]

    def endpoints(self, login: str, round_trip_ms: int) -> list[str]:
        port = testbed.free_port()
        self._round_trips_by_port[port] = round_trip_ms
        self.update()
        return [f"localhost:{port}"]

    def update(self) -> None:
        lines = [f"{self._listen(member):15} localhost\n" for member in self._deployment.primary]
        # The size stays the same, so a client never reads a truncated file.
        with self._hosts.open("r+") as hosts:
            hosts.write("".join(lines))

    def _listen(self, member: Member) -> str:
        if member.process.pid not in self._ips_by_pid:
            self._ips_by_pid[member.process.pid] = next(self._unused_ips)
        ip = self._ips_by_pid[member.process.pid]
        for port, round_trip_ms in self._round_trips_by_port.items():
            old, address = self._relays.get((member, port)), f"{ip}:{port}"
            if not old or old.address != address:
                self._relays[member, port] = self._relay(member.address, round_trip_ms, address)
                if old:
                    old.set("hold")
        return ip


class Proxy(Topology):
    """HAProxy, which terminates TLS and gives each gRPC call to a member that passes its health check."""

    def __init__(self, deployment: Clusters) -> None:
        super().__init__(deployment)
        self._ports = {login: testbed.free_port() for login in deployment.logins}
        self._start(has_routes=True)

    def endpoints(self, login: str, round_trip_ms: int) -> list[str]:
        return [self._distant(f"127.0.0.1:{self._ports[login]}", round_trip_ms)]

    def restart(self, *, has_routes: bool = True) -> None:
        """Reads the certificates again. Without routes it responds with 404, as Traefik does while it starts."""
        self._process.kill()
        self._process.wait()
        self._start(has_routes)

    def _start(self, has_routes: bool) -> None:
        lines = ["global", "maxconn 2000", "nbthread 1", "defaults", "mode http", "http-reuse always"]
        lines += ["timeout connect 2s", "timeout check 1s", "timeout client 1h", "timeout server 1h"]
        for login in self._ports:
            lines += self._section(login) + ([] if has_routes else ["http-request return status 404"])
        file = self._scope.directory / "haproxy.cfg"
        file.write_text("\n".join(lines) + "\n")
        self._process = self._scope.spawn("haproxy", "haproxy", "-db", "-f", file)
        until(self._listens, "HAProxy to listen")

    def _section(self, login: str) -> list[str]:
        front = back = "proto h2"
        if profile := self._deployment.logins[login]:
            front = f"ssl alpn h2 crt {self._bundle(profile.parent / 'm1/server')}"
            back = f"ssl alpn h2 crt {self._bundle(profile / 'client')} ca-file {profile / 'ca.crt'}"
        members = [*self._deployment.primary, *self._deployment.standby, self._deployment.spare]
        return [
            f"listen {login}",
            f"bind 127.0.0.1:{self._ports[login]} {front}",
            "option httpchk GET /health",
            "default-server check inter 250ms fall 2 rise 1 on-marked-down shutdown-sessions",
            *(f"server {it.name} {it.address} {back} port {it.port + 2} check-proto h1" for it in members),
        ]

    def _bundle(self, stem: Path) -> Path:
        bundle = self._scope.directory / f"{stem.parent.name}.pem"
        bundle.write_text(stem.with_suffix(".crt").read_text() + stem.with_suffix(".key").read_text())
        return bundle

    def _listens(self) -> bool:
        if self._process.poll() is not None:
            raise RuntimeError((self._scope.logs / "haproxy.log").read_text())
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", max(self._ports.values()))) == 0


TOPOLOGIES = {"members": Topology, "service": Service, "name": Name, "proxy": Proxy, "sites": Sites}
