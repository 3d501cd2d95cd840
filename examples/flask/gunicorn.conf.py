"""The workers share one address, which stays registered while any of them is healthy."""

import contextlib
from typing import Any

import keystead

workers = 2
worker_class = "gevent"


def post_worker_init(worker: Any) -> None:
    host, port = worker.sockets[0].getsockname()[:2]
    # An exception here would stop all of gunicorn, so a worker must also start while the cluster is down.
    client = keystead.Client(from_env=True, offline_start=True)
    # The check runs in a green thread, so it fails while the worker is blocked.
    worker.registration = client.register("services/counter", f"{host}:{port}", check=lambda: worker.alive)


def worker_exit(server: Any, worker: Any) -> None:
    if hasattr(worker, "registration"):
        # During an outage the registration expires by itself.
        with contextlib.suppress(keystead.Unavailable, keystead.DeadlineExceeded):
            worker.registration.withdraw()
