"""The callers in the arguments lose no call while backends, `keystead xds` and the cluster come and go.

The cluster is from `keystead init`. gRPC libraries use the printed bootstrap with a zone, and neither retry nor wait
for a ready channel. Envoy uses the manual's file, with other ports and another CA.
"""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread

import grpc
from google.protobuf.wrappers_pb2 import StringValue
from processes import CALLERS, GRPC_CALLERS, KEYSTEAD, Xds, keystead, printed, spawn
from testbed import Relay, free_port, until

CANARY = "xds:///services/api;tag=canary"
TARGETS = ["xds:///api", "xds:///orders", CANARY]
# gRPC, gRPC over TLS, and HTTP.
SERVICES = ["services/api", "services/orders", "services/web"]


class Cluster:
    def __init__(self, stack: ExitStack) -> None:
        self.files = Path(stack.enter_context(TemporaryDirectory())) / "cluster"
        self.members = stack.enter_context(ExitStack())
        self._stack, self._addresses = stack, [f"127.0.0.1:{free_port(3)}" for _ in range(3)]
        assert keystead("init", self.files, *self._addresses)
        self.start()
        assert keystead("cert", "user", self.files, "backend", "--prefix=services/")
        assert keystead("cert", "user", self.files, "reader", "--read-prefix=services/")

    def start(self) -> None:
        for config in self.files.glob("m?/keystead.yaml"):
            spawn(self.members, KEYSTEAD, "serve", "--config-file", config, cwd=self.files, stderr=subprocess.DEVNULL)
        until(lambda: self.admin("get", "key"), "the cluster")

    def admin(self, *arguments: str) -> bool:
        return keystead(f"--profile={self.files}/admin", *arguments)

    def link(self, user: str) -> tuple[Relay, list[str]]:
        """A load balancer, and the options with which the user connects through it."""
        relay = self._stack.enter_context(Relay(self._addresses[0]))
        relay.balance(self._addresses)
        return relay, [f"--profile={self.files / user}", f"--endpoints=https://{relay.address}"]


class Backend:
    """An instance of all `SERVICES` that responds with its name. The one named "killed" is only registered."""

    def __init__(self, stack: ExitStack, options: list[str], pki: Path, name: str, **metadata: object) -> None:
        ports = [free_port() for _ in SERVICES]
        self.addresses = {service: f"127.0.0.1:{port}" for service, port in zip(SERVICES, ports, strict=True)}
        self.servers = stack.enter_context(ExitStack())
        if name != "killed":
            self._serve_grpc(name, pki)
            self._serve_http(name, ports[-1])

        entries = [{"name": it, "address": address, "metadata": metadata} for it, address in self.addresses.items()]
        file = pki.with_name(f"{name}.yaml")
        file.write_text(json.dumps({"services": entries}))
        self.registration = spawn(stack, KEYSTEAD, "register", *options, "--file", file)

    def _serve_grpc(self, name: str, pki: Path) -> None:
        method = grpc.unary_unary_rpc_method_handler(lambda *_: StringValue(value=name).SerializeToString())
        service = grpc.method_handlers_generic_handler("test.Backend", {"Name": method})
        identity = (pki / "m1/server.key").read_bytes(), (pki / "m1/server.crt").read_bytes()
        server = grpc.server(ThreadPoolExecutor(1), [service])
        server.add_insecure_port(self.addresses["services/api"])
        server.add_secure_port(self.addresses["services/orders"], grpc.ssl_server_credentials([identity]))
        server.start()
        self.servers.callback(server.stop, 0)

    def _serve_http(self, name: str, port: int) -> None:
        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.wfile.write(f"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{name}".encode())

        server = self.servers.enter_context(ThreadingHTTPServer(("127.0.0.1", port), Handler))
        Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.servers.callback(server.shutdown)


class Callers:
    def __init__(self, stack: ExitStack, xds: Xds, profile: Path) -> None:
        self.results: dict[tuple[str, str], list[str]] = {}
        xds.bootstrap["node"]["locality"]["zone"] = "a"
        environment = os.environ | {"GRPC_XDS_BOOTSTRAP_CONFIG": json.dumps(xds.bootstrap)}
        for library in sys.argv[1:]:
            if library == "envoy":
                targets = ["web", "orders"]
                command = [sys.executable, "-B", f"{CALLERS}/through_envoy.py", start_envoy(stack, xds, profile)]
            else:
                targets, command = TARGETS, [*GRPC_CALLERS[library], *TARGETS]
            self.results |= {(library, target): [] for target in targets}
            process = spawn(stack, *command, cwd=profile, env=environment, stdout=subprocess.PIPE)
            Thread(target=self._collect, args=[library, process.stdout], daemon=True).start()

    def use(self, *backends: str, canary: bool = False, calls: int = 30) -> None:
        """Waits until so many consecutive new calls of every library reach exactly these backends."""
        selected = [(it, len(it)) for (_, target), it in self.results.items() if (target == CANARY) == canary]

        def have_moved() -> bool:
            for (library, target), results in self.results.items():
                lost = {it for it in results if it.startswith("failed")}
                assert target == CANARY or not lost, f"{library}, {target}: {lost}"
            return all(len(it) >= old + calls and set(it[-calls:]) == set(backends) for it, old in selected)

        until(have_moved, f"calls to {backends}", 90, pause_secs=0.1)

    def _collect(self, library: str, output: Iterable[str]) -> None:
        for line in output:
            target, result = line.strip().split(" ", 1)
            self.results[library, target].append(result)


def main(stack: ExitStack) -> None:
    cluster = Cluster(stack)
    (backend_link, as_backend), (xds_link, as_reader) = cluster.link("backend"), cluster.link("reader")
    xds = start_xds(stack, [*as_reader, f"--service-config={printed('json')}"], cluster.files)
    pki = cluster.files.with_name("orders")
    assert keystead("init", pki, "orders")
    (cluster.files / "reader/orders.crt").symlink_to(pki / "admin/ca.crt")

    def endpoints_become(count: int) -> None:
        until(lambda: xds.metric('endpoints{health="healthy"}') == count * len(SERVICES), f"{count} endpoints")

    a, b = (Backend(stack, as_backend, pki, name) for name in "ab")
    endpoints_become(2)
    callers = Callers(stack, xds, cluster.files / "reader")
    callers.use("a", "b")

    print("a rolling deployment, and a tag that no endpoint had", flush=True)
    Backend(stack, as_backend, pki, "c", tags=["canary"])
    callers.use("c", canary=True)
    a.registration.terminate()
    callers.use("b", "c")
    a.servers.close()

    print("a restart of keystead xds during the deployment", flush=True)
    xds.restart()
    Backend(stack, as_backend, pki, "d")
    b.registration.terminate()
    callers.use("c", "d")
    b.servers.close()

    print("a cluster outage, and a restart of keystead xds during it", flush=True)
    cluster.members.close()
    callers.use("c", "d")
    xds.restart()
    with socket.create_connection(("127.0.0.1", int(xds.address.split(":")[1])), timeout=60) as connection:
        assert connection.recv(1) == b""
    callers.use("c", "d")
    assert xds.metric("responses_total") == 0
    cluster.start()
    endpoints_become(2)

    print("the caller's zone, maintenance and weights", flush=True)
    near = Backend(stack, as_backend, pki, "near", zone="a")
    callers.use("near")
    for service, address in near.addresses.items():
        assert cluster.admin("maintenance", "start", service, address)
    callers.use("c", "d")
    heavy = Backend(stack, as_backend, pki, "heavy", weight=1000)
    callers.use("heavy")
    heavy.registration.terminate()
    callers.use("c", "d")

    print("a killed backend that is still registered, alone in the caller's zone", flush=True)
    killed = Backend(stack, as_backend, pki, "killed", zone="a")
    endpoints_become(3)
    callers.use("c", "d")
    killed.registration.terminate()
    endpoints_become(2)

    print("a network outage in which all leases expire, and after which keystead xds returns first", flush=True)
    xds_link.set("refuse")
    backend_link.set("refuse")
    leases = [KEYSTEAD, f"--profile={cluster.files}/admin", "lease", "list"]
    until(lambda: b"found 0 " in subprocess.run(leases, stdout=subprocess.PIPE).stdout, "the expiries", pause_secs=1)
    xds_link.heal()
    endpoints_become(0)
    # Few, because the backends must return before the fallback ends.
    callers.use("c", "d", calls=8)
    backend_link.heal()
    endpoints_become(2)
    callers.use("c", "d")

    assert "rejected" not in xds.log()
    for (library, target), results in callers.results.items():
        if target != CANARY:
            print(f"{library} lost none of {len(results)} calls to {target}")


def start_envoy(stack: ExitStack, xds: Xds, directory: Path) -> str:
    """Returns the address of its listener."""
    port, log = free_port(), directory / "envoy.log"
    config = printed("yaml").replace("port_value: 8000", f"port_value: {port}")
    config = config.replace("port_value: 8602", f"port_value: {xds.address.split(':')[1]}")
    config = config.replace("/etc/ssl/certs/ca-certificates.crt", f"{directory}/orders.crt")
    command = [os.environ["KEYSTEAD_ENVOY"], "--config-yaml", config, "--disable-hot-restart"]
    envoy = spawn(stack, *command, stderr=stack.enter_context(log.open("w")))
    until(lambda: envoy.poll() is not None or "starting workers" in log.read_text(), "Envoy's start")
    assert envoy.poll() is None, log.read_text()
    assert "initial fetch timed out" not in log.read_text(), log.read_text()
    return f"127.0.0.1:{port}"


def start_xds(stack: ExitStack, options: list[str], files: Path) -> Xds:
    """With mTLS, unless a caller lacks it: grpc-java sends no certificate, and Node and Envoy's file have no TLS."""
    if {"node", "envoy"} & set(sys.argv):
        return Xds(stack, *options)

    ca = files / "m1/ca.crt"
    options = [*options, f"--cert-file={files}/m1/server.crt", f"--key-file={files}/m1/server.key"]
    if "java" in sys.argv:
        store = ["-keystore", f"{files}/reader/ca.jks", "-storetype", "JKS", "-storepass", "public"]
        subprocess.run(["keytool", "-importcert", "-noprompt", "-file", ca, *store], check=True)
        return Xds(stack, *options)

    xds = Xds(stack, *options, f"--trusted-ca-file={ca}")
    until(lambda: xds.metric("revision"), "the registry")
    with grpc.secure_channel(xds.address, grpc.ssl_channel_credentials(ca.read_bytes())) as channel:
        assert channel.unary_unary("/any/Method").future(b"", timeout=60).code() == grpc.StatusCode.UNAVAILABLE
    until(lambda: "a TLS handshake failed" in xds.log(), "the refusal of a client without a certificate")
    return xds


if __name__ == "__main__":
    with ExitStack() as cleanup:
        main(cleanup)
