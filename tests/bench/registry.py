"""A member with a large service registry, for the benchmarks of DNS and xDS."""

import base64
import http.client
import json
import socket
from collections.abc import Callable
from pathlib import Path

from member import Member
from testbed import until

ENDPOINTS_PER_SERVICE = 10
TXN_OPERATIONS = 128
TIMEOUT_SECS = 60

# The key and the value for an endpoint of a service.
Layout = Callable[[str, str], tuple[str, str]]


def registry_layout(service: str, host: str) -> tuple[str, str]:
    process = {"host": "web-1", "pid": 4242, "program": "api"}
    value = {"Op": 0, "Addr": f"{host}:8080", "Metadata": {"zone": "a", "weight": 1}, "Process": process}
    return f"services/{service}/{host}:8080", json.dumps(value)


class Store(Member):
    """A member that holds endpoints in one layout."""

    def __init__(self, name: str, command: list[str], scratch: Path, layout: Layout) -> None:
        super().__init__(name, command, scratch)
        self.layout = layout
        self.gateway = http.client.HTTPConnection(self.endpoint, timeout=TIMEOUT_SECS)

    def fill(self, services: int) -> None:
        until(self.accepts_writes, f"the start of {self.name}", ignoring=OSError)
        numbers = range(services * ENDPOINTS_PER_SERVICE)
        endpoints = [(f"s{number // ENDPOINTS_PER_SERVICE}", host_address(number)) for number in numbers]
        for first in range(0, len(endpoints), TXN_OPERATIONS):
            self.add(endpoints[first : first + TXN_OPERATIONS])

    def accepts_writes(self) -> bool:
        self.gateway.close()
        self.add([])
        return True

    def add(self, endpoints: list[tuple[str, str]]) -> None:
        pairs = (self.layout(service, host) for service, host in endpoints)
        puts = [{"requestPut": {"key": encode(key), "value": encode(value)}} for key, value in pairs]
        self.gateway.request("POST", "/v3/kv/txn", json.dumps({"success": puts}).encode())
        answer = self.gateway.getresponse()
        body = answer.read()
        if answer.status != 200:
            raise ConnectionError(f"{self.name} refused a write: {body!r}")


def host_address(number: int) -> str:
    return socket.inet_ntoa((0x0A000001 + number).to_bytes(4))


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def peak_megabytes(pid: int) -> float:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) * 1024 / 1e6
