"""Three members whose links can be slowed, and calls to their JSON gateway: what `degraded` and `distance` share."""

import base64
import contextlib
import http.client
import json
import os
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar

from member import Member, free_address, peer_urls
from testbed import Network, until

T = TypeVar("T")

# A cluster is down if one step takes longer. The burst of `degraded` needs 32 s on the slowest link.
STEP_LIMIT_SECS = 60
# Longer than the servers' own limit of 7 s.
CALL_TIMEOUT_SECS = 10


class OutageError(Exception):
    """The cluster does not serve. The message is the table's cell."""


@contextlib.contextmanager
def relayed_cluster(name: str, command: list[str], parent: str | None) -> Iterator[tuple[list[Member], Network]]:
    """Three members that reach each other only through the network."""
    with contextlib.ExitStack() as cleanup:
        scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="keystead-bench-", dir=parent)))
        peers = peer_urls(name, 3)
        listeners = {peer: f"http://{free_address()}" for peer in peers}
        members = [Member(peer, command, scratch, peers, listen_peer_url=url) for peer, url in listeners.items()]
        for member in members:
            member.launch()
            cleanup.callback(member.kill)
        network = Network(list(peers.values()), list(listeners.values()), [member.pid for member in members])
        cleanup.enter_context(network)
        try:
            replicate(members)
        except OutageError:
            sys.exit(f"{name} did not start; the end of a log:\n{members[0].log_end()}")
        yield members, network


def replicate(members: list[Member]) -> None:
    """Writes a value, and waits until every member has applied it."""
    write = put("marker")
    wait_for(lambda: call(leader(members), "kv/put", write), "no writes")

    def has_applied(member: Member) -> bool:
        response = call(member, "kv/range", {"key": write["key"], "serializable": True})
        return any(pair["value"] == write["value"] for pair in response.get("kvs", []))

    wait_for(lambda: all(map(has_applied, members)), "a member stays behind")


def leader(members: list[Member]) -> Member:
    def leads(member: Member) -> bool:
        status = call(member, "maintenance/status", {})
        return "leader" in status and status["leader"] == status["header"]["member_id"]

    return wait_for(lambda: next(filter(leads, members), None), "no leader")


def wait_for(attempt: Callable[[], T | None], outage: str) -> T:
    try:
        return until(attempt, outage, STEP_LIMIT_SECS, pause_secs=0.1)
    except TimeoutError as error:
        raise OutageError(outage) from error


def put(key: str, value_bytes: int = 256) -> dict[str, str]:
    return {"key": base64.b64encode(key.encode()).decode(), "value": base64.b64encode(os.urandom(value_bytes)).decode()}


def connect(member: Member) -> contextlib.closing[http.client.HTTPConnection]:
    return contextlib.closing(http.client.HTTPConnection(member.endpoint, timeout=CALL_TIMEOUT_SECS))


def call(member: Member, path: str, request: object) -> dict[str, Any]:
    with connect(member) as connection:
        return post(connection, path, request)


def post(connection: http.client.HTTPConnection, path: str, request: object) -> dict[str, Any]:
    """Calls the JSON gateway. The result is empty if the call fails."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("POST", f"/v3/{path}", json.dumps(request))
        response = connection.getresponse()
        if response.status == http.client.OK:
            return dict(json.load(response))
    # The next request reconnects.
    connection.close()
    return {}
