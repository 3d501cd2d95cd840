"""service.py HOST PORT: a web service that is registered while a function of its own says that it is healthy."""

import signal
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import keystead

# Every request needs this lock. To show a deadlock, SIGUSR1 takes it and SIGUSR2 releases it.
state = threading.Lock()
signal.signal(signal.SIGUSR1, lambda *_: state.acquire())
signal.signal(signal.SIGUSR2, lambda *_: state.release())


def greeting() -> bytes:
    with state:
        return b"Hello from Python\n"


class Greeter(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = greeting()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)


host, port = sys.argv[1], int(sys.argv[2])
# The check does the work of a request, so it hangs when they do.
check = keystead.Check(greeting, interval="500ms", timeout="1s")
with (
    ThreadingHTTPServer((host, port), Greeter) as server,
    keystead.Client(from_env=True, offline_start=True) as client,
    client.register("services/greeter", f"{host}:{port}", check=check),
):
    server.serve_forever()
