"""Running callers follow a deployment after their xDS server has died, if one name resolves to both servers.

The callers are the gRPC libraries in the arguments, and get a hosts file of their own. The name is `xds`, which is also
the scheme of a gRPC target.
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
from processes import GRPC_CALLERS, Xds, keystead, spawn
from testbed import Cluster, free_port, until

HOSTS = "127.0.0.1 localhost\n127.0.0.1 xds\n127.0.0.2 xds\n"
WITH_HOSTS = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind hosts /etc/hosts && exec "$@"', "sh"]


def start_backend(stack: ExitStack, endpoints: str, name: str) -> None:
    """Makes it the only endpoint of the service."""
    method = grpc.unary_unary_rpc_method_handler(lambda *_: StringValue(value=name).SerializeToString())
    server = grpc.server(
        ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler("test.Backend", {"Name": method})]
    )
    address = f"127.0.0.1:{free_port()}"
    server.add_insecure_port(address)
    server.start()
    stack.callback(server.stop, 0)
    assert keystead(endpoints, "put", "services/api/only", json.dumps({"Addr": address}))


class Caller:
    def __init__(self, stack: ExitStack, library: str, xds: Xds, directory: Path) -> None:
        self._library = library
        self._results: list[str] = []
        environment = os.environ | {"GRPC_XDS_BOOTSTRAP_CONFIG": json.dumps(xds.bootstrap)}
        command = [*WITH_HOSTS, *GRPC_CALLERS[library], "xds:///api"]
        process = spawn(stack, *command, cwd=directory, env=environment, stdout=subprocess.PIPE)
        Thread(target=self._collect, args=[process.stdout], daemon=True).start()

    def reaches(self, backend: str) -> None:
        until(lambda: backend in self._results, f"a call from {self._library} to the {backend} backend", 90)
        lost = {it for it in self._results if it.startswith("failed")}
        assert not lost, f"{self._library}: {lost}"

    def _collect(self, output: Iterable[str]) -> None:
        self._results.extend(line.strip().split(" ", 1)[1] for line in output)


def main(stack: ExitStack) -> None:
    directory = Path(stack.enter_context(TemporaryDirectory()))
    (directory / "hosts").write_text(HOSTS)
    if subprocess.run([*WITH_HOSTS, "true"], cwd=directory).returncode != 0:
        skip = "the failover of xDS: cannot mount a file over /etc/hosts"
        with Path(os.environ.get("KEYSTEAD_SKIPS", os.devnull)).open("a") as skips:
            print(skip, file=skips)
        print("skipped", skip)
        return

    # The callers always load this CA.
    assert keystead("init", directory / "orders", "orders")
    (directory / "orders.crt").symlink_to("orders/admin/ca.crt")
    endpoints, port = f"--endpoints={stack.enter_context(Cluster()).endpoints[0]}", free_port()

    def start_xds(host: str) -> Xds:
        xds = Xds(stack, endpoints, "--advertise=xds", address=f"{host}:{port}")
        until(lambda: xds.metric("revision"), "the registry")
        return xds

    start_backend(stack, endpoints, "old")
    first = start_xds("127.0.0.1")
    callers = [Caller(stack, it, first, directory) for it in sys.argv[1:] if it in GRPC_CALLERS]
    for caller in callers:
        caller.reaches("old")

    start_xds("127.0.0.2")
    first.kill()
    start_backend(stack, endpoints, "new")
    for caller in callers:
        caller.reaches("new")
    print(f"{len(callers)} running callers have moved to the second xDS server")


if __name__ == "__main__":
    with ExitStack() as cleanup:
        main(cleanup)
