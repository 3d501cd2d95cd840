"""Google's gRPC library, on which etcd's clients for Python and C++ are built, reaches a member by any target."""

import subprocess
import sys
from pathlib import Path

from testbed import free_port

import keystead

# grpcio starts threads and hooks into fork, so it runs in a process of its own.
PROGRAM = r"""
import sys, grpc
for target in sys.argv[1:]:
    with grpc.insecure_channel(target, [("grpc.enable_http_proxy", 0)]) as channel:
        put, read = (channel.unary_unary(f"/etcdserverpb.KV/{name}") for name in ("Put", "Range"))
        for number in range(20):
            value = b"%05d" % number
            put(b"\n\x01a\x12\x05" + value, timeout=60)
            assert value in read(b"\n\x01a", timeout=60), target
"""


def test_grpcio_connects_to_two_addresses_and_to_a_socket_file(tmp_path: Path) -> None:
    port, file = free_port(), f"unix://{tmp_path}/socket"
    first, second = f"127.0.0.1:{port}", f"127.0.0.2:{port}"
    with keystead.Server(arguments=[f"--listen-client-urls=http://{first},http://{second},{file}"]):
        subprocess.run([sys.executable, "-c", PROGRAM, f"ipv4:{first},{second}", file], check=True, timeout=300)
