"""The clients of one lock, across procedures that lose the key of its holder."""

from typing import Protocol

from gateway import Json, encode
from ledger import FENCED, BrokenRule
from observer import Observer

LOCKS = "locks/"
# No lease expires during a run.
TTL_SECS = 36_000


class Server(Protocol):
    def call(self, method: str, **request: object) -> Json | None: ...


class Fencing:
    def __init__(self, world: Observer) -> None:
        self._world = world
        self._lease = 0
        # The fencing token of each holder, by its lease. No holder ever releases the lock.
        self._tokens: dict[int, int] = {}

    def open_session(self, server: Server) -> None:
        self._lease = int(self._call(server, "lease/grant", TTL=TTL_SECS)["ID"])

    def lock(self, server: Server) -> None:
        """Takes the lock with the last session, and checks that it has replaced all earlier holders."""
        key = self._call(server, "lock/lock", name=encode(f"{LOCKS}job"), lease=self._lease)["key"]
        token = int(self._call(server, "kv/range", key=key)["kvs"][0]["create_revision"])
        for lease, earlier in self._tokens.items():
            if token <= earlier:
                raise BrokenRule(FENCED, f"{server} gives out the fencing token {token} after {earlier}")
            if int(self._call(server, "lease/keepalive", ID=lease)["result"].get("TTL", 0)) > 0:
                raise BrokenRule(FENCED, f"{server} has a new holder, and renews the lease {lease:x} of an earlier one")
            self._world.counts["fenced holders"] += 1
        self._tokens[self._lease] = token

    def _call(self, server: Server, method: str, **request: object) -> Json:
        response: Json = {}

        def succeeds() -> bool:
            nonlocal response
            response = server.call(method, **request) or {}
            return bool(response) and "error" not in response

        self._world.expect(succeeds, f"{method} fails at {server}")
        return response
