"""Calls the targets in its arguments in turn. Prints `TARGET BACKEND` or `TARGET failed: ERROR` for each call."""

import itertools
import sys
import time

import grpc
from google.protobuf.wrappers_pb2 import StringValue

channels = {target: grpc.insecure_channel(target) for target in sys.argv[1:]}
for target, channel in itertools.cycle(channels.items()):
    try:
        result = StringValue.FromString(channel.unary_unary("/test.Backend/Name")(b"", timeout=60)).value
    except grpc.RpcError as error:
        result = f"failed: {error.details()!r}"
    print(target, result, flush=True)
    time.sleep(0.01)
