"""A Flask service under gunicorn with gevent that takes a lock and finds its peers. gunicorn.conf.py registers it.

Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `gunicorn --bind 127.0.0.1:8000 [--preload] app:app`
"""

import os

from flask import Flask

import keystead

app = Flask(__name__)
# With --preload both are made before the fork. Each worker opens them again when it first uses them.
client = keystead.Client(from_env=True, offline_start=True)
peers = client.resolve("services/counter")


@app.post("/counters/<name>")
def count(name: str) -> str:
    # The worker serves other requests while this one waits.
    with client.lock(f"locks/{name}", timeout="30s") as guard:
        before = client.get(f"counters/{name}")
        number = int(before.value) + 1 if before else 1
        guard.put(f"counters/{name}", str(number))
    return str(number)


@app.get("/peers")
def addresses() -> list[str]:
    return [endpoint.address for endpoint in peers.endpoints()]


@app.get("/ready")
def ready() -> tuple[str, int]:
    try:
        client.ready("500ms")
    except keystead.KeysteadError as cause:
        return str(cause), 503
    return "ready", 200


@app.get("/metrics")
def metrics() -> tuple[str, dict[str, str]]:
    """For Prometheus. Each worker has its own connection, and so its own series."""
    status, text = client.connection_status(), ""
    for name, kind, value in [
        ("keystead_client_connected", "gauge", int(status.connected)),
        ("keystead_client_calls_total", "counter", status.calls),
        ("keystead_client_failures_total", "counter", status.failures),
        ("keystead_client_reconnections_total", "counter", status.reconnections),
        ("keystead_client_lost_sessions_total", "counter", status.lost_sessions),
    ]:
        text += f'# TYPE {name} {kind}\n{name}{{worker="{os.getpid()}"}} {value}\n'
    return text, {"Content-Type": "text/plain; version=0.0.4"}


@app.errorhandler(keystead.LockTimeout)
@app.errorhandler(keystead.Unavailable)
def try_later(error: keystead.KeysteadError) -> tuple[str, int]:
    return str(error), 503
