"""Like caller.py, for the two routes of the manual's Envoy, whose address is the argument."""

import sys
import time
from urllib.request import urlopen

import grpc
from google.protobuf.wrappers_pb2 import StringValue

channel = grpc.insecure_channel(sys.argv[1])
grpc.channel_ready_future(channel).result()


def web() -> str:
    with urlopen(f"http://{sys.argv[1]}", timeout=60) as response:
        return str(response.read(), "utf-8")


def orders() -> str:
    return str(StringValue.FromString(channel.unary_unary("/test.Backend/Name")(b"", timeout=60)).value)


while True:
    for call in (web, orders):
        try:
            result = call()
        except (OSError, grpc.RpcError) as error:
            result = f"failed: {str(error)!r}"
        print(call.__name__, result, flush=True)
        time.sleep(0.01)
