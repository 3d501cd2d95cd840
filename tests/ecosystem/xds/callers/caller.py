"""Calls the targets in its arguments in turn. Prints `TARGET BACKEND` or `TARGET failed: ERROR` for each call.

The backends of `xds:///orders` have TLS, from the CA in orders.crt.
"""

import itertools
import sys
import time
from pathlib import Path

import grpc
from google.protobuf.wrappers_pb2 import StringValue

tls = grpc.ssl_channel_credentials(Path("orders.crt").read_bytes())
channels = {
    it: grpc.secure_channel(it, tls) if it == "xds:///orders" else grpc.insecure_channel(it) for it in sys.argv[1:]
}
for target, channel in itertools.cycle(channels.items()):
    try:
        result = StringValue.FromString(channel.unary_unary("/test.Backend/Name")(b"", timeout=60)).value
    except grpc.RpcError as error:
        result = f"failed: {error.details()!r}"
    print(target, result, flush=True)
    time.sleep(0.01)
