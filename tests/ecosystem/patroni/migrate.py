"""Migrates the etcd of a Patroni cluster to Keystead and back, with the commands of docs/migration.md.

Both clusters have three members, mutual TLS and users. Patroni must keep its leader key, and PostgreSQL must never stop
accepting writes. `run` puts all programs on the PATH.
"""

import contextlib
import json
import re
import shutil
import subprocess
import tempfile
import textwrap
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from testbed import Deployment, free_port, until

PAGE = (Path(__file__).parents[3] / "docs/migration.md").read_text()
# Patroni demotes its leader when a request has failed for RETRY_SECS. That leaves a busy machine time for the rollback.
TTL_SECS, RETRY_SECS, LOOP_SECS = 50, 24, 2
TIMEOUT_SECS = 180
LEADER_KEY = "/service/db/leader"
MEMBERS = (1, 2, 3)
CERTIFICATES = """
key='-nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 2'
openssl req -x509 $key -subj /CN=etcd-ca -addext keyUsage=keyCertSign -keyout ca.key -out etcd-ca.crt
issue() {
    openssl req -x509 $key -subj "$2" -CA etcd-ca.crt -CAkey ca.key -keyout "$1.key" -out "$1.crt" \\
        -addext basicConstraints=CA:false -addext subjectAltName=IP:127.0.0.1
}
issue server /CN=server
issue etcd-root /CN=root
# The JSON gateway refuses a certificate with a common name.
issue patroni /O=patroni
openssl rand -hex 32 > tokens.key
"""


class Site:
    """All programs, in one directory. The hosts of the page are ports of this machine."""

    def __init__(self, directory: Path, cleanup: contextlib.ExitStack) -> None:
        self.directory = directory
        self.deployment = Deployment(directory / "cluster", shutil.which("keystead"))
        self._cleanup = cleanup
        # The first ports of each program. Keystead has a third for metrics, and Patroni's API follows PostgreSQL's port.
        self._etcd_ports = {n: free_port(2) for n in MEMBERS}
        self._keystead_ports = {n: free_port(3) for n in MEMBERS}
        self._postgres_ports = {node: free_port(2) for node in (1, 2)}
        self._etcd: list[subprocess.Popen[bytes]] = []
        self._tokens = f"jwt,sign-method=HS256,priv-key={directory}/tokens.key"

    def etcd(self, member: int, is_peer: bool = False) -> str:
        return f"127.0.0.1:{self._etcd_ports[member] + is_peer}"

    def keystead(self, member: int) -> str:
        return f"127.0.0.1:{self._keystead_ports[member]}"

    def localized(self, text: str) -> str:
        for n in MEMBERS:
            text = text.replace(f"10.0.0.2{n}:2379", self.etcd(n)).replace(f"10.0.0.2{n}:2380", self.etcd(n, True))
        return re.sub(r"10\.0\.0\.([123])\b", lambda host: self.keystead(int(host[1])), text)

    def run(self, script: str) -> str:
        done = subprocess.run(["bash", "-ec", script], cwd=self.directory, capture_output=True, text=True, check=False)
        if done.returncode:
            raise RuntimeError(f"{script}: {done.stdout}{done.stderr}")
        return done.stdout

    def documented(self, words: str) -> str:
        """The first command of the page that contains these words."""
        commands = re.findall(r"^ *\$ ((?:.*\\\n)*.*)", PAGE, re.MULTILINE)
        return self.localized(next(command for command in commands if words in command))

    def start(self, name: str, command: list[str]) -> subprocess.Popen[bytes]:
        with (self.directory / f"{name}.log").open("ab") as log:
            process = subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log)
        self._cleanup.callback(stop, process)
        return process

    def start_etcd(self, suffix: str) -> None:
        peers = ",".join(f"e{n}=http://{self.etcd(n, True)}" for n in MEMBERS)
        for n in MEMBERS:
            flags = f"""--name e{n} --data-dir e{n}.{suffix} --initial-cluster {peers} --auth-token {self._tokens}
                --listen-peer-urls http://{self.etcd(n, True)} --initial-advertise-peer-urls http://{self.etcd(n, True)}
                --listen-client-urls https://{self.etcd(n)} --advertise-client-urls https://{self.etcd(n)}
                --cert-file server.crt --key-file server.key --trusted-ca-file etcd-ca.crt --client-cert-auth"""
            self._etcd.append(self.start(f"e{n}", ["etcd", *flags.split()]))
        until(lambda: self.etcdctl("endpoint health --cluster"), ignoring=RuntimeError)

    def kill_etcd(self) -> None:
        for member in self._etcd:
            member.kill()
        while self._etcd:
            self._etcd.pop().wait()

    def etcdctl(self, words: str) -> str:
        endpoints = ",".join(f"https://{self.etcd(n)}" for n in MEMBERS)
        tls = "--cacert etcd-ca.crt --cert etcd-root.crt --key etcd-root.key"
        return self.run(f"etcdctl --endpoints {endpoints} {tls} {words}")

    def start_standby(self) -> None:
        settings = re.search(r"```yaml\n(.*?) *```", PAGE, re.DOTALL)
        assert settings
        source = self.localized(textwrap.dedent(settings[1])) + f"auth-token: {self._tokens}\n"
        (self.directory / "source.yaml").write_text(source)
        self.run(self.documented("keystead init"))
        self.run(self.documented("source.yaml"))
        for n in MEMBERS:
            self.start(f"m{n}", ["keystead", "serve", "--config-file", f"cluster/m{n}/keystead.yaml"])
        until(lambda: "Role: standby" in self.run(self.documented("standby status")), ignoring=RuntimeError)
        self.run("cat etcd-ca.crt cluster/admin/ca.crt > both.crt")

    def start_patroni(self, node: int) -> None:
        home, port = self.directory / f"node{node}", self._postgres_ports[node]
        home.mkdir()
        settings = {
            "scope": "db",
            "name": f"node{node}",
            "restapi": {"listen": f"127.0.0.1:{port + 1}", "connect_address": f"127.0.0.1:{port + 1}"},
            "etcd3": {
                "hosts": [address(n) for address in (self.keystead, self.etcd) for n in MEMBERS],
                "protocol": "https",
                "cacert": "both.crt",
                "cert": "patroni.crt",
                "key": "patroni.key",
                "username": "patroni",
                "password": "secret",
            },
            "bootstrap": {"dcs": {"ttl": TTL_SECS, "retry_timeout": RETRY_SECS, "loop_wait": LOOP_SECS}},
            "postgresql": {
                "listen": f"127.0.0.1:{port}",
                "connect_address": f"127.0.0.1:{port}",
                "data_dir": f"{home}/data",
                "pgpass": f"{home}/pgpass",
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "parameters": {"unix_socket_directories": str(home), "fsync": "off"},
                "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
            },
        }
        (home / "patroni.yaml").write_text(json.dumps(settings))
        # A Patroni that is stopped during a failover may leave its PostgreSQL running.
        self._cleanup.callback(self.run, f"pg_ctl stop -D {home}/data -m immediate || true")
        self.start(f"node{node}", ["patroni", f"{home}/patroni.yaml"])

    def sql(self, node: int, statement: str) -> str:
        return self.run(f"psql -h 127.0.0.1 -p {self._postgres_ports[node]} -U postgres -Atc '{statement}'").strip()


def stop(process: subprocess.Popen[bytes]) -> None:
    """Patroni stops its PostgreSQL only after SIGTERM."""
    process.terminate()
    try:
        process.wait(TIMEOUT_SECS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def read(client: Callable[[str], str], key: str) -> dict[str, Any]:
    found: list[dict[str, Any]] = json.loads(client(f"get {key} -w json")).get("kvs", [{}])
    return found[0]


def keeps_leader(site: Site, client: Callable[[str], str], leader: dict[str, Any]) -> None:
    """Writes to PostgreSQL for longer than the TTL, which the leader key survives only if Patroni renews it."""
    began, position = time.monotonic(), read(client, "/service/db/status")
    while time.monotonic() - began < TTL_SECS + 2 * LOOP_SECS:
        site.sql(1, "insert into beats values (now())")
        time.sleep(0.5)
    now = read(client, LEADER_KEY)
    for field in ("value", "create_revision"):
        assert now.get(field) == leader[field], f"the leader key was {leader}, and is {now}"
    assert read(client, "/service/db/status") != position, "Patroni does not write"
    assert site.sql(2, "select pg_is_in_recovery()") == "t"
    assert "demot" not in (site.directory / "node1.log").read_text().lower().replace("role is demoted", "")


def migrate_and_roll_back(site: Site) -> None:
    site.run(CERTIFICATES)
    # Each start holds an election, so etcd's term is above that of a new cluster.
    for _ in range(4):
        site.kill_etcd()
        site.start_etcd("etcd")
    for words in (
        "user add root --no-password",
        "user add patroni:secret",
        "role add patroni",
        "role grant-permission patroni readwrite /service/ --prefix",
        "user grant-role patroni patroni",
        "auth enable",
    ):
        site.etcdctl(words)
    site.start_standby()
    site.start_patroni(1)
    until(
        lambda: read(site.etcdctl, LEADER_KEY) and site.sql(1, "create table beats (at timestamptz)"),
        ignoring=RuntimeError,
    )
    site.start_patroni(2)
    until(lambda: site.sql(2, "select count(*) from beats"), ignoring=RuntimeError)
    leader = read(site.etcdctl, LEADER_KEY)

    site.run(site.documented("standby promote"))
    site.kill_etcd()
    keeps_leader(site, site.deployment.run, leader)
    print("Patroni has kept its leader through the migration")

    began = time.monotonic()
    for words in ("standby demote", "snapshot save back.db", "snapshot status"):
        site.run(site.documented(words))
    for n in MEMBERS:
        restore = site.documented("etcdutl snapshot restore").replace("e1.back --name e1", f"e{n}.back --name e{n}")
        site.run(restore.replace(f"urls http://{site.etcd(1, True)}", f"urls http://{site.etcd(n, True)}"))
    site.start_etcd("back")
    print(f"the rollback took {time.monotonic() - began:.1f} s")
    keeps_leader(site, site.etcdctl, leader)
    print("Patroni has kept its leader through the rollback")


def main() -> None:
    directory = Path(tempfile.mkdtemp(prefix="keystead-patroni-"))
    print(f"the logs are in {directory} until the test has passed", flush=True)
    with contextlib.ExitStack() as cleanup:
        migrate_and_roll_back(Site(directory, cleanup))
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
