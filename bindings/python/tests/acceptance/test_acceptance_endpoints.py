"""A client with several endpoints, one of which stops responding without closing its connections."""

from __future__ import annotations

import contextlib
import time

from testbed import Relay

import keystead

# The client promises ten seconds. The test allows twice that for a busy machine.
BLACK_HOLE_LIMIT = 20.0


def test_a_client_leaves_an_unresponsive_endpoint_and_reports_every_outcome_correctly(
    server: keystead.Server,
) -> None:
    with contextlib.ExitStack() as open_ones:
        ways = [open_ones.enter_context(Relay(server.endpoint)) for _ in range(2)]
        client = open_ones.enter_context(server.client())
        through = open_ones.enter_context(keystead.Client([way.endpoint for way in ways], deadline=5))
        ledger: dict[str, keystead.Outcome] = {}

        def write_until_acknowledged() -> None:
            while True:
                key = f"k{len(ledger)}"
                try:
                    through.put(key, "v")
                except keystead.KeysteadError as error:
                    ledger[key] = error.outcome
                else:
                    ledger[key] = keystead.Outcome.APPLIED
                    return

        write_until_acknowledged()
        # Block each in turn, because the client uses one of the two.
        for way in ways:
            way.set("discard")
            begin = time.monotonic()
            write_until_acknowledged()
            assert time.monotonic() - begin < BLACK_HOLE_LIMIT
            way.set("open")
            write_until_acknowledged()

        for key, outcome in ledger.items():
            kv = client.get(key)
            versions = kv.version if kv else 0
            possible = {"APPLIED": {1}, "NOT_APPLIED": {0}, "UNKNOWN": {0, 1}}[outcome.name]
            assert versions in possible, (key, outcome)
