"""A host of the reference deployment, which the application calls with a restricted profile."""

import contextlib
import json
import re
import shutil
import signal
import ssl
import subprocess
import tempfile
from http import HTTPStatus
from http.client import HTTPException, HTTPSConnection
from pathlib import Path

from gateway import Json
from ledger import PREFIX, PROGRESS, BrokenRule
from programs import FAKETIME, Machine, http, keystead, run
from testbed import Deployment, free_port

USER = "app"
# They only save disk space and CPU time.
SETTINGS = "wal-segment-bytes: 1048576\nbcrypt-cost: 4\n"
FORCE = "force-new-cluster: true\n"
# A call that takes longer has an unknown outcome, which the ledger allows for.
CALL_SECS = 3


class Host:
    """An address, a volume with a member's directory, and perhaps a process."""

    def __init__(self, name: str, machine: Machine, deployment: Deployment) -> None:
        self.name = name
        self.ip = "127.0.0.1"
        # For clients, peers and metrics.
        first_port = free_port(3)
        self.ports = range(first_port, first_port + 3)
        self.directory = machine.directory / name
        self.config = self.directory / "keystead.yaml"
        self.data = self.directory / "data"
        # The member that the deployment's directory has for this address.
        self.member = ""
        # Whether it uses the start mode `auto`.
        self.is_auto = False
        self.is_frozen = False
        # It was killed, and has not served a read since.
        self.has_crashed = False
        # What it logged when it last exited by itself.
        self.last_error = ""
        self._machine = machine
        self._deployment = deployment
        self._process: subprocess.Popen[str] | None = None
        self._connection: HTTPSConnection | None = None
        self._token = ""

    def __str__(self) -> str:
        return self.name

    @property
    def runs(self) -> bool:
        return self._process is not None

    @property
    def address(self) -> str:
        return f"{self.ip}:{self.ports[0]}"

    @property
    def endpoint(self) -> str:
        return f"https://{self.address}"

    @property
    def peer_url(self) -> str:
        return f"https://{self.ip}:{self.ports[1]}"

    def is_starting(self) -> bool:
        """Whether the member has yet to reach a leader. Calls would wait, as at a new address without a quorum."""
        _, body = http(self.ports[2], "/readyz/linearizable_read", ip=self.ip)
        return body.startswith("[-]serving failed") or "has not caught up" in body

    def initial_members(self) -> list[str]:
        """The member names in `initial-cluster` of this host's configuration file."""
        return re.findall(r"(\w+)=https://", self.config.read_text())

    def install(self, origin: Path) -> None:
        """Replaces the whole volume with a copy of a directory."""
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)
        shutil.copytree(origin, self.directory)

    def copy_to(self, target: Path) -> None:
        """Takes a crash-consistent snapshot of the volume."""
        self._signal(signal.SIGSTOP)
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(self.directory, target)
        self.freeze(self.is_frozen)

    def renew(self, *, expired: bool) -> None:
        """Renews the certificates on the volume, whose member may have left the deployment."""
        with tempfile.TemporaryDirectory(dir=self._machine.directory) as name:
            copy = Path(name)
            shutil.copytree(self._deployment.directory / "authority", copy / "authority")
            shutil.copytree(self.directory, copy / "member", ignore=shutil.ignore_patterns("data"))
            clock = ["env", f"LD_PRELOAD={FAKETIME}", "FAKETIME=-400d"] if expired else []
            run([*clock, *keystead("cert", "renew", copy, "member")]).check_returncode()
            for file in ("server.crt", "peer.crt"):
                (copy / "member" / file).replace(self.directory / file)

    def move(self, ip: str) -> None:
        self.kill()
        self.ip, self._connection = ip, None

    def wipe(self) -> None:
        self.kill()
        shutil.rmtree(self.data, ignore_errors=True)

    def start(self) -> None:
        if self.is_auto:
            self.config.write_text(re.sub("(?m)^(initial-cluster-state:).*", r"\1 auto", self.config.read_text()))
        self._process = self._machine.serve(self.name, keystead("serve", "--config-file", self.config))

    def freeze(self, is_frozen: bool) -> None:
        self.is_frozen = is_frozen and self.runs
        self._signal(signal.SIGSTOP if is_frozen else signal.SIGCONT)

    def kill(self, how: signal.Signals = signal.SIGKILL) -> None:
        if self._process:
            self.has_crashed |= how == signal.SIGKILL
            self._signal(how)
            self.freeze(False)
            self._process.wait()
        self._process, self.is_frozen = None, False
        self._disconnect()

    def exit_reason(self) -> str | None:
        """The logged cause, once, if the process has exited by itself. A member may refuse to run, but not crash."""
        if not self._process or (code := self._process.poll()) is None:
            return None
        self.kill()
        lines = (self._machine.directory / f"{self.name}.log").read_text(errors="replace").splitlines()
        if code < 0 or any("panicked" in line for line in lines):
            raise BrokenRule(PROGRESS, f"{self} has crashed: {[line for line in lines if 'panicked' in line] or code}")
        causes = [line for line in lines[-10:] if '"level":"error"' in line or "removed" in line]
        self.last_error = (causes or lines)[-1]
        return f"exit {code}: {self.last_error}"

    def call(self, method: str, **request: object) -> Json | None:
        """Calls the JSON gateway as the application. Returns `None` if the call has failed."""
        if not self._token:
            self._log_in()
        status, response = self._post(method, request) if self._token else (0, {})
        if status == HTTPStatus.FORBIDDEN:
            self._provision()
        # A standby refuses a write with etcd's error for learners, which says nothing about the token.
        if status != HTTPStatus.OK and "learner" not in response.get("message", ""):
            self._token = ""
        return response if status == HTTPStatus.OK else None

    def _log_in(self) -> None:
        _, response = self._post("auth/authenticate", {"name": USER, "password": self._password()})
        if "invalid user ID" in response.get("message", ""):
            self._provision()
        self._token = response.get("token", "")

    def _password(self) -> str:
        return (self._deployment.profile / "password").read_text().strip()

    def _provision(self) -> None:
        """Creates the application's user in a cluster that lacks it, as a provisioning script would."""
        for words in (
            f"role add user-{USER}",
            f"role grant-permission user-{USER} readwrite {PREFIX} --prefix",
            f"user add {USER}:{self._password()}",
            f"user grant-role {USER} user-{USER}",
        ):
            run(self._deployment.as_admin(f"--endpoints={self.endpoint}", *words.split()))

    def _post(self, method: str, request: Json) -> tuple[int, Json]:
        if not self._connection:
            profile = self._deployment.profile
            tls = ssl.create_default_context(cafile=profile / "ca.crt")
            tls.load_cert_chain(profile / "client.crt", profile / "client.key")
            self._connection = HTTPSConnection(self.address, timeout=CALL_SECS, context=tls)
        headers = {"Grpc-Metadata-Hasleader": "true"} | ({"Authorization": self._token} if self._token else {})
        with contextlib.suppress(OSError, HTTPException, ValueError):
            self._connection.request("POST", f"/v3/{method}", json.dumps(request), headers)
            response = self._connection.getresponse()
            return response.status, json.loads(response.read())
        self._disconnect()
        return 0, {}

    def _disconnect(self) -> None:
        if self._connection:
            self._connection.close()
        self._token = ""

    def _signal(self, number: signal.Signals) -> None:
        if self._process:
            self._process.send_signal(number)
