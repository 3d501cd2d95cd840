"""The ledger's reads and writes as messages of the JSON gateway."""

from base64 import b64decode, b64encode
from typing import Any

from ledger import HEAD, Entry, State, Write

Json = dict[str, Any]


def transaction(write: Write, parent: Write) -> Json:
    compare: Json = {"target": "VERSION", "version": 0}
    if HEAD in parent.state:
        compare = {"target": "VALUE", "value": encode(parent.state[HEAD].value)}
    changes: list[Json] = [
        {"request_put": {"key": encode(key), "value": encode(entry.value), "lease": entry.lease}}
        for key, entry in sorted(write.state.items() - parent.state.items())
    ]
    changes += [{"request_delete_range": {"key": encode(key)}} for key in parent.state.keys() - write.state.keys()]
    return {"compare": [compare | {"key": encode(HEAD)}], "success": changes}


def state_of(response: Json) -> State:
    return {decode(kv["key"]): Entry(decode(kv["value"]), int(kv.get("lease", 0))) for kv in response.get("kvs", [])}


def prefixed(prefix: str) -> Json:
    return {"key": encode(prefix), "range_end": encode(prefix[:-1] + chr(ord(prefix[-1]) + 1))}


def encode(text: str) -> str:
    return b64encode(text.encode()).decode()


def decode(text: str) -> str:
    return b64decode(text).decode()
