"""A WSGI application that opens all that it needs at import, before uWSGI forks its workers."""

import json
import logging
import os
from collections.abc import Callable
from typing import Any

import keystead

logging.basicConfig(filename="records", format="%(process)d %(message)s")
client = keystead.Client(from_env=True)
config = client.cache(prefix="config/")
peers = client.resolve("services/api")
client.watch("config/color").on_event(print)


def application(environ: dict[str, Any], start: Callable[..., object]) -> list[bytes]:
    with client.lock("x"):
        response = [os.getpid(), config["config/color"].value.decode(), [each.address for each in peers.endpoints()]]
    start("200 OK", [])
    return [json.dumps(response).encode()]
