"""The workers share one address, so gunicorn's master process registers it."""

from typing import Any

import keystead

workers = 2
worker_class = "gevent"


def when_ready(server: Any) -> None:
    host, port = server.LISTENERS[0].getsockname()[:2]
    # Kept on the server, because a reload runs this file again.
    server.registration = keystead.Client(from_env=True).register("services/counter", f"{host}:{port}")


def on_exit(server: Any) -> None:
    server.registration.withdraw()
