"""Clients of the server's Lock and Election services, through the JSON gateway. Both services use the same queue."""

import json
import socket
import threading
from base64 import b64decode, b64encode
from http.client import HTTPConnection, HTTPException
from itertools import count, cycle
from typing import Any

import testbed

Json = dict[str, Any]

NAME = "checked"
# No lease expires during a run.
TTL_SECS = 86_400
CALL_LIMIT_SECS = 20


class Waiter:
    """A call of Lock or Campaign, which waits in a thread."""

    def __init__(self, service: str, endpoint: str, lease: int) -> None:
        self.service, self.endpoint, self.lease = service, endpoint, lease
        self.key = f"{NAME}/{lease:x}"
        self.ask()

    def __str__(self) -> str:
        return f"{self.key} ({self.service} at {self.endpoint})"

    def ask(self) -> None:
        self._outcome: Json = {}
        self._connection = _send(
            self.endpoint,
            "lock/lock" if self.service == "lock" else "election/campaign",
            {"name": _encode(NAME), "lease": self.lease},
        )
        threading.Thread(target=_receive_into, args=[self._outcome, self._connection], daemon=True).start()

    def has_ended(self) -> bool:
        return bool(self._outcome)

    @property
    def grant(self) -> Json | None:
        return self._outcome if "header" in self._outcome else None

    @property
    def error(self) -> str | None:
        return self._outcome.get("message")

    def disconnect(self) -> None:
        self._connection.sock.shutdown(socket.SHUT_RDWR)


class Gateway:
    """The calls that do not wait. Each is repeated at the next member until it succeeds."""

    def __init__(self, endpoints: list[str]) -> None:
        self._endpoints = cycle(endpoints)
        self._leases = count(1)

    def grant(self) -> int:
        lease = next(self._leases)
        self._call("lease/grant", {"ID": lease, "TTL": TTL_SECS}, repeated="lease already exists")
        return lease

    def revoke(self, lease: int) -> None:
        self._call("lease/revoke", {"ID": lease}, repeated="lease not found")

    def release(self, holder: Waiter) -> None:
        assert holder.grant
        if holder.service == "lock":
            self._call("lock/unlock", {"key": holder.grant["key"]})
        else:
            self._call("election/resign", {"leader": holder.grant["leader"]})

    def delete(self, key: str) -> None:
        self._call("kv/deleterange", {"key": _encode(key)})

    def compact(self) -> None:
        revision = self._call("kv/put", {"key": _encode("other")})["header"]["revision"]
        self._call("kv/compaction", {"revision": revision, "physical": True}, repeated="has been compacted")

    def queue(self) -> list[str]:
        """The keys of the queue, oldest first."""
        keys = {"key": _encode(f"{NAME}/"), "range_end": _encode(f"{NAME}0")}
        response = self._call("kv/range", keys | {"sort_target": "CREATE", "sort_order": "ASCEND"})
        return [b64decode(kv["key"]).decode() for kv in response.get("kvs", [])]

    def _call(self, path: str, request: Json, repeated: str | None = None) -> Json:
        """`repeated` is a part of the error that means that an earlier attempt has succeeded."""

        def attempt() -> Json:
            outcome: Json = {}
            _receive_into(outcome, _send(next(self._endpoints), path, request, CALL_LIMIT_SECS))
            if "header" not in outcome and not (repeated and repeated in outcome["message"]):
                raise ConnectionError(outcome["message"])
            return outcome

        return testbed.until(attempt, path, ignoring=OSError)


def _send(endpoint: str, path: str, request: Json, limit_secs: float | None = None) -> HTTPConnection:
    connection = HTTPConnection(endpoint.rpartition("/")[2], timeout=limit_secs)
    connection.request("POST", f"/v3/{path}", json.dumps(request))
    return connection


def _receive_into(outcome: Json, connection: HTTPConnection) -> None:
    """A broken connection becomes an error in the gateway's form."""
    try:
        outcome.update(json.load(connection.getresponse()))
    except (OSError, HTTPException) as error:
        outcome.update(message=repr(error))
    finally:
        connection.close()


def _encode(text: str) -> str:
    return b64encode(text.encode()).decode()
