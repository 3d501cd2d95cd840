"""A Flask service under gunicorn with gevent that takes a lock and finds its peers. gunicorn.conf.py registers it.

Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`: `gunicorn --bind 127.0.0.1:8000 [--preload] app:app`
"""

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


@app.errorhandler(keystead.LockTimeout)
@app.errorhandler(keystead.Unavailable)
def try_later(error: keystead.KeysteadError) -> tuple[str, int]:
    return str(error), 503
