"""A follower in Python. ../followers.py describes what it does."""

import contextlib
import gc
import json
import sys
import threading
import time
from collections.abc import Callable

import keystead

endpoint, name = sys.argv[1:]
client = keystead.Client(endpoint, user="follower", password="secret")
stored = client.get("metadata")
assert stored is not None
resolver, cache = client.resolve("services/api"), client.cache(prefix="config/")
observer = client.election("elections/observed").observe()
registration = client.register(f"services/{name}", "10.0.0.1:80", metadata=json.loads(stored.value), ttl=2)


def report(what: str, state: object) -> None:
    sys.stdout.write(f"{what} {state}\n")
    sys.stdout.flush()


def follow(function: Callable[[], None]) -> None:
    def run() -> None:
        with contextlib.suppress(keystead.Closed):
            function()
        report(function.__name__.removeprefix("follow_"), "ended")

    threading.Thread(target=run).start()


@follow
def follow_resolver() -> None:
    seen: list[keystead.Endpoint] = []
    while seen := resolver.changed(seen):
        report("resolver", json.dumps(seen[0].metadata))


@follow
def follow_cache() -> None:
    for _ in cache.subscribe():
        report("cache", cache["config/value"].value.decode())


@follow
def follow_observer() -> None:
    while True:
        try:
            for event in observer:
                report("observer", (event.value or b"stale").decode())
            return
        except (keystead.PermissionDenied, keystead.Unavailable, keystead.DeadlineExceeded):
            report("observer", "stale")
            time.sleep(0.2)


@follow
def follow_registration() -> None:
    state = registration.state
    while True:
        report("registration", "registered" if state.name == "registered" else "stale")
        state = registration.changed(state)


def lead(_: keystead.Leadership, stop: threading.Event) -> None:
    report("candidate", "leads")
    stop.wait()
    report("candidate", "stale")


def report_errors() -> None:
    while not closed.wait(0.1):
        report("resolver.error", resolver.error or "none")
        report("cache.error", cache.error or "none")


closed = threading.Event()
threading.Thread(target=report_errors).start()
candidate = client.election(f"elections/{name}", ttl=2).lead(name, lead)
for line in sys.stdin:
    if line == "gc\n":
        gc.collect()
        report("gc", "done")
    else:
        closed.set()
        for close in (resolver.close, cache.close, observer.close, registration.withdraw, candidate.close):
            close()
        report("candidate", "ended")
