"""A TCP proxy that, like a Kubernetes Service, never closes a connection by itself."""

import contextlib
import select
import socket
from collections.abc import Callable
from threading import Thread

from members import Member
from scope import Scope


def listen(scope: Scope, choose: Callable[[], Member | None]) -> str:
    """Calls `choose` for each connection, which waits for the result. Returns the proxy's address."""
    listener = scope.enter_context(socket.create_server(("127.0.0.1", 0)))
    scope.repeat(0, lambda: Thread(target=_forward, args=[listener.accept()[0], choose], daemon=True).start())
    scope.callback(listener.shutdown, socket.SHUT_RDWR)
    return f"127.0.0.1:{listener.getsockname()[1]}"


def _forward(client: socket.socket, choose: Callable[[], Member | None]) -> None:
    with client, socket.socket() as server, contextlib.suppress(OSError):
        if not (member := choose()):
            return
        server.connect(("127.0.0.1", member.port))
        other = {client: server, server: client}
        for side in other:
            side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := (side := select.select([server, client], [], [])[0][0]).recv(1 << 16):
            other[side].sendall(data)
