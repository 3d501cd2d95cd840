"""The workers share one address, which stays registered while any of them is healthy."""

from typing import Any

import keystead

workers = 2
worker_class = "gevent"


def post_worker_init(worker: Any) -> None:
    host, port = worker.sockets[0].getsockname()[:2]
    # The check runs in a green thread, so it fails while the worker is blocked.
    client = keystead.Client(from_env=True)
    worker.registration = client.register("services/counter", f"{host}:{port}", check=lambda: worker.alive)


def worker_exit(server: Any, worker: Any) -> None:
    if hasattr(worker, "registration"):
        worker.registration.withdraw()
