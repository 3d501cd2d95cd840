"""Stops a promotion at one of the requests by which it changes its source."""

from testbed import Pattern, Relay

# The start of a request that raises an alarm, and the first bytes of the member id "keystead", as protobuf encodes them.
ALARM, KEYSTEAD_ID = b"\x08\x01\x10", b"\xe4\xc2\x95\xa3\xb7"
# For each request: its bytes for Keystead and for etcd, and the bytes of similar requests that must pass.
REQUESTS: dict[str, tuple[list[Pattern], list[Pattern]]] = {
    # A promotion of the stage BEGUN, or the first alarm.
    "stop": ([[*b"\x10\x01\x1a", None, *b"http://"], [*ALARM, *[None] * 9, *b"\x18\x02"]], [ALARM + KEYSTEAD_ID]),
    # One of the stage COMMITTED, or the alarm whose member id is "keystead".
    "commit": ([[*b"\x10\x02\x1a", None, *b"http://"], [*ALARM, *KEYSTEAD_ID, *[None] * 4, *b"\x18\x02"]], []),
}
TRAPS = [f"{when} {request}" for request in REQUESTS for when in ("before", "after")]


def set_trap(link: Relay, when: str = "", request: str = "") -> None:
    """Stalls the link `before` or `after` it forwards the request. Without a request, disarms the trap."""
    patterns, unless = REQUESTS[request] if request else ([], [])
    link.trap("request" if when == "before" else "response", patterns, unless)
