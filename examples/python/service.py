"""A complete service. It registers its address, follows its peers and its configuration, and writes a report while it
leads. It starts during an outage, and stops cleanly on SIGTERM.

    python service.py 10.0.0.1:80
    keystead put config/report/workers 8
    keystead get report
"""

import contextlib
import functools
import logging
import signal
import sys
import threading
import time

import keystead

logging.basicConfig(level=logging.INFO)

# These three follow a fork, so a server such as gunicorn may import this module before it starts its workers.
client = keystead.Client(from_env=True, offline_start=True)
workers = client.config("config/report/workers", int, default=1)
peers = client.resolve("services/report")


def report(address: str, leadership: keystead.Leadership, stop: threading.Event) -> None:
    logging.info("%s leads", address)
    while not stop.is_set():
        leadership.put("report", f"leader={address} instances={len(peers.endpoints())} workers={workers.current}")
        stop.wait(1)


def serve(address: str) -> None:
    """A registration and a candidate belong to one process, so call this after any fork."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    election = client.election("elections/report")
    with (
        contextlib.suppress(KeyboardInterrupt),
        client,
        client.register("services/report", address),
        election.lead(address, functools.partial(report, address)),
    ):
        while True:
            time.sleep(60)  # a real service would serve requests here


if __name__ == "__main__":
    serve(sys.argv[1])
