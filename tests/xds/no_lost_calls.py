"""The gRPC libraries in the arguments lose no call while backends, `keystead xds` and the cluster come and go.

The cluster is from `keystead init`. The callers use the printed bootstrap with a zone, and neither retry nor wait for
a ready channel.
"""

import json
import os
import subprocess
import sys
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread

import grpc
from google.protobuf.wrappers_pb2 import StringValue
from processes import KEYSTEAD, Xds, keystead, spawn
from testbed import Relay, free_port, until

COMMANDS = {
    "grpcio": [sys.executable, "-B", f"{Path(__file__).resolve().parent}/callers/caller.py"],
    "go": ["go-caller"],
    "java": ["java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Djavax.net.ssl.trustStore=ca.jks", "Caller"],
}
API, CANARY = "xds:///services/api", "xds:///services/api;tag=canary"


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
    """A registered server that responds with its name."""

    def __init__(self, stack: ExitStack, options: list[str], name: str, **metadata: object) -> None:
        self.address = f"127.0.0.1:{free_port()}"
        method = grpc.unary_unary_rpc_method_handler(lambda *_: StringValue(value=name).SerializeToString())
        service = grpc.method_handlers_generic_handler("test.Backend", {"Name": method})
        self.server = grpc.server(ThreadPoolExecutor(1), [service])
        self.server.add_insecure_port(self.address)
        self.server.start()
        stack.callback(self.server.stop, 0)
        endpoint = ["services/api", self.address, f"--metadata={json.dumps(metadata)}"]
        self.registration = spawn(stack, KEYSTEAD, "register", *options, *endpoint)


class Callers:
    def __init__(self, stack: ExitStack, xds: Xds, profile: Path) -> None:
        self.results: dict[tuple[str, str], list[str]] = {}
        xds.bootstrap["node"]["locality"] = {"zone": "near"}
        environment = os.environ | {"GRPC_XDS_BOOTSTRAP_CONFIG": json.dumps(xds.bootstrap)}
        for library in sys.argv[1:]:
            self.results |= {(library, API): [], (library, CANARY): []}
            command = [*COMMANDS[library], API, CANARY]
            process = spawn(stack, *command, cwd=profile, env=environment, stdout=subprocess.PIPE)
            Thread(target=self._collect, args=[library, process.stdout], daemon=True).start()

    def use(self, *backends: str, target: str = API, calls: int = 30) -> None:
        """Waits until so many consecutive new calls of every library reach exactly these backends."""
        selected = [(it, len(it)) for (_, own), it in self.results.items() if own == target]

        def have_moved() -> bool:
            for library in sys.argv[1:]:
                lost = {it for it in self.results[library, API] if it.startswith("failed")}
                assert not lost, f"{library}: {lost}"
            return all(len(it) >= old + calls and set(it[-calls:]) == set(backends) for it, old in selected)

        until(have_moved, f"calls to {backends}", 90, pause_secs=0.1)

    def _collect(self, library: str, output: Iterable[str]) -> None:
        for line in output:
            target, result = line.strip().split(" ", 1)
            self.results[library, target].append(result)


def main(stack: ExitStack) -> None:
    cluster = Cluster(stack)
    (backend_link, as_backend), (xds_link, as_reader) = cluster.link("backend"), cluster.link("reader")
    xds = start_with_tls(stack, as_reader, cluster.files)

    def endpoints_become(count: int) -> None:
        until(lambda: xds.metric('endpoints{health="healthy"}') == count, f"{count} endpoints")

    a, b = (Backend(stack, as_backend, name) for name in "ab")
    endpoints_become(2)
    callers = Callers(stack, xds, cluster.files / "reader")
    callers.use("a", "b")

    print("a rolling deployment, and a tag that no endpoint had", flush=True)
    Backend(stack, as_backend, "c", tags=["canary"])
    callers.use("c", target=CANARY)
    a.registration.terminate()
    callers.use("b", "c")
    a.server.stop(0)

    print("a restart of keystead xds during the deployment", flush=True)
    xds.restart()
    Backend(stack, as_backend, "d")
    b.registration.terminate()
    callers.use("c", "d")
    b.server.stop(0)

    print("a cluster outage, and a restart of keystead xds during it", flush=True)
    cluster.members.close()
    callers.use("c", "d")
    xds.restart()
    until(lambda: xds.metric("streams") == len(callers.results), "the callers to reconnect")
    callers.use("c", "d")
    assert xds.metric("responses_total") == 0
    cluster.start()
    endpoints_become(2)

    print("the caller's zone, maintenance and weights", flush=True)
    near = Backend(stack, as_backend, "near", zone="near")
    callers.use("near")
    assert cluster.admin("maintenance", "start", "services/api", near.address)
    callers.use("c", "d")
    heavy = Backend(stack, as_backend, "heavy", weight=1000)
    callers.use("heavy")
    heavy.registration.terminate()
    callers.use("c", "d")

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
    for library in sys.argv[1:]:
        print(f"{library} lost none of {len(callers.results[library, API])} calls")


def start_with_tls(stack: ExitStack, options: list[str], files: Path) -> Xds:
    """With client certificates, except for grpc-java, which ignores the files in the bootstrap."""
    ca = files / "m1/ca.crt"
    options = [*options, f"--cert-file={files}/m1/server.crt", f"--key-file={files}/m1/server.key"]
    if "java" in sys.argv:
        store = ["-keystore", f"{files}/reader/ca.jks", "-storetype", "JKS", "-storepass", "public"]
        subprocess.run(["keytool", "-importcert", "-noprompt", "-file", ca, *store], check=True)
        return Xds(stack, *options)

    xds = Xds(stack, *options, f"--trusted-ca-file={ca}")
    with grpc.secure_channel(xds.address, grpc.ssl_channel_credentials(ca.read_bytes())) as channel:
        assert channel.unary_unary("/any/Method").future(b"", timeout=60).code() == grpc.StatusCode.UNAVAILABLE
    until(lambda: "a TLS handshake failed" in xds.log(), "the refusal of a client without a certificate")
    return xds


if __name__ == "__main__":
    with ExitStack() as cleanup:
        main(cleanup)
