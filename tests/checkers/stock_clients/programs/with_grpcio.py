"""Runs grpcio with the balancer in the client's name. It repeats no call, but reopens its streams.

Like python-etcd3, aetcd and etcd3gw, the client `never_resumes` does not reopen its watch.
"""

import contextlib
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from pathlib import Path
from threading import Event, Thread
from typing import Any

import grpc
from application import DEADLINE_SECS, INTERVAL_SECS, TICK, TTL_SECS, Application, tls_files

# The values of a protobuf message, by the field numbers in proto/etcd.
Message = dict[int, list[Any]]


class Grpcio(Application):
    def run(self, urls: list[str]) -> None:
        target = "ipv4:" + ",".join(url.partition("://")[2] for url in urls)
        policy = "round_robin" if "round_robin" in self.name else "pick_first"
        options = [("grpc.lb_policy_name", policy), ("grpc.default_authority", "localhost")]
        if urls[0].startswith("https:"):
            ca, cert, private = (Path(name).read_bytes() for name in tls_files("certificate"))
            self.channel = grpc.secure_channel(target, grpc.ssl_channel_credentials(ca, private, cert), options)
        else:
            self.channel = grpc.insecure_channel(target, options)

        self.lease = self.next_revision = 0
        while not self.call("grant", self.grant):
            time.sleep(INTERVAL_SECS)
        Thread(target=self.stream, args=["Lease/LeaseKeepAlive", self.renewals, self.on_renewal]).start()
        Thread(target=self.stream, args=["Watch/Watch", self.watch, self.on_events]).start()
        key = field(1, self.key.encode())
        self.keep_calling(
            put=lambda: member_of(self.unary("KV/Put", key + field(3, self.lease))),
            get=lambda: member_of(self.unary("KV/Range", key)),
        )

    def grant(self) -> int:
        response = self.unary("Lease/LeaseGrant", field(1, TTL_SECS))
        self.lease = response[2][0]
        return member_of(response)

    def unary(self, method: str, request: bytes) -> Message:
        return decode(self.channel.unary_unary(f"/etcdserverpb.{method}")(request, timeout=DEADLINE_SECS))

    def stream(
        self, method: str, requests: Callable[[Event], Iterator[bytes]], on_response: Callable[[Message], None]
    ) -> None:
        while True:
            ended = Event()
            responses = self.channel.stream_stream(f"/etcdserverpb.{method}")(requests(ended))
            with contextlib.suppress(grpc.RpcError):
                for response in responses:
                    on_response(decode(response))
            ended.set()
            self.report("interruption", f"{responses.code().name} {method}: {responses.details()}")
            if "never_resumes" in self.name and method == "Watch/Watch":
                return self.report("loss", "watch")
            time.sleep(0.5)

    def renewals(self, ended: Event) -> Iterator[bytes]:
        while not ended.is_set():
            yield field(1, self.lease)
            ended.wait(TTL_SECS / 3)

    def on_renewal(self, response: Message) -> None:
        self.report("renewal" if response[3] else "loss", "lease", member_of(response))

    def watch(self, ended: Event) -> Iterator[bytes]:
        yield field(1, field(1, TICK.encode()) + field(3, self.next_revision))
        ended.wait()

    def on_events(self, response: Message) -> None:
        for event in response[11]:
            key_value = decode(decode(event)[2][0])
            self.next_revision, version = key_value[3][0] + 1, key_value[4][0]
            self.report("event", version, member_of(response))


def member_of(response: Message) -> int:
    return int(decode(response[1][0])[2][0])


def field(number: int, value: int | bytes) -> bytes:
    def varint(n: int) -> bytes:
        return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)

    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def decode(encoded: bytes) -> Message:
    def varint() -> int:
        byte = next(rest, 0)
        return byte if byte < 128 else byte & 127 | varint() << 7

    rest = iter(encoded)
    message: Message = defaultdict(list)
    while tag := varint():
        message[tag >> 3].append(bytes(next(rest) for _ in range(varint())) if tag & 7 == 2 else varint())
    return message


Grpcio.main()
