"""The network between a cluster and a reader of its changes. It can be cut, stalled, or stopped at one request."""

import contextlib
import re
import socket
import threading

# The requests by which a promotion changes its source, as protobuf encodes them: for Keystead, then for etcd.
REQUESTS = {
    # A promotion of the stage BEGUN, or the first alarm.
    "stop": re.compile(rb"\x10\x01\x1a.http://|\x08\x01\x10(?!\xe4\xc2\x95\xa3\xb7).{9}\x18\x02", re.DOTALL),
    # One of the stage COMMITTED, or the alarm whose member id is "keystead".
    "commit": re.compile(rb"\x10\x02\x1a.http://|\x08\x01\x10\xe4\xc2\x95\xa3\xb7.{4}\x18\x02", re.DOTALL),
}
TRAPS = [f"{when} {request}" for request in REQUESTS for when in ("before", "after")]


class Link:
    """A TCP relay to a port of this machine. Bytes that it holds back arrive when it heals, even if their sender is dead."""

    def __init__(self, target_port: int) -> None:
        self.target_port = target_port
        self.has_trapped = False
        self._trap: str | None = None
        self._is_cut = False
        self._flows = threading.Event()
        self._flows.set()
        self._held: list[threading.Event] = []
        self._sockets: set[socket.socket] = set()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.endpoint = f"127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    @property
    def is_whole(self) -> bool:
        return self._flows.is_set() and not (self._is_cut or self._held)

    def cut(self) -> None:
        """Closes all connections, and every new one."""
        self._is_cut = True
        shut(*self._sockets)

    def stall(self) -> None:
        self._flows.clear()

    def trap(self, where: str | None) -> None:
        """Stalls the link when it reaches one of `TRAPS`."""
        self._trap, self.has_trapped = where, False

    def bypass(self) -> None:
        """Ends a stall, except for a trapped connection. So later requests overtake the trapped one."""
        self._flows.set()

    def heal(self) -> None:
        self._is_cut, self._trap = False, None
        self._flows.set()
        while self._held:
            self._held.pop().set()

    def move(self, target_port: int) -> None:
        """Leads to another cluster, as a proxy or a name does."""
        self.target_port = target_port
        shut(*self._sockets)

    def close(self) -> None:
        shut(self._listener, *self._sockets)
        self._listener.close()
        self.heal()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=[near], daemon=True).start()

    def _serve(self, near: socket.socket) -> None:
        with near, socket.socket() as far:
            self._sockets |= {near, far}
            if not self._is_cut and far.connect_ex(("127.0.0.1", self.target_port)) == 0:
                for side in (near, far):
                    side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                gate = threading.Event()
                gate.set()
                answers = threading.Thread(target=self._carry_answers, args=[far, near, gate], daemon=True)
                answers.start()
                self._carry_requests(near, far, gate)
                answers.join()
            self._sockets -= {near, far}

    def _carry_requests(self, near: socket.socket, far: socket.socket, gate: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while data := near.recv(1 << 16):
                self._flows.wait()
                gate.wait()
                when = self._spring(data, gate)
                if when == "before":
                    gate.wait()
                    # The server must not learn that the sender has given up, or it would drop the request.
                    shut(near)
                    return far.sendall(data)
                far.sendall(data)
        return shut(near, far)

    def _carry_answers(self, far: socket.socket, near: socket.socket, gate: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while data := far.recv(1 << 16):
                self._flows.wait()
                gate.wait()
                with contextlib.suppress(OSError):
                    near.sendall(data)
        shut(near, far)

    def _spring(self, data: bytes, gate: threading.Event) -> str | None:
        """Stalls the link if the data have the trap's request, and returns `before` or `after`."""
        when, _, request = (self._trap or "").partition(" ")
        if not request or not REQUESTS[request].search(data):
            return None
        gate.clear()
        self._held.append(gate)
        self.stall()
        self._trap, self.has_trapped = None, True
        return when


def shut(*sockets: socket.socket) -> None:
    for one in sockets:
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)
