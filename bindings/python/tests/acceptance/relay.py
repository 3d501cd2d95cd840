"""A TCP relay between a client and a member. It can hold or swallow all bytes or close every connection, so that the
client sees a network failure while the member keeps running.
"""

from __future__ import annotations

import contextlib
import enum
import selectors
import socket
import threading
from types import TracebackType
from typing import Self


class Mode(enum.Enum):
    """What the relay does with bytes and connections."""

    OPEN = enum.auto()
    # The bytes arrive when the relay is open again, as after a short outage.
    HOLD = enum.auto()
    # The bytes are lost. TCP leaves no gaps, so the first bytes after the outage break their connection.
    SWALLOW = enum.auto()
    CUT = enum.auto()


class Relay:
    """The relay: a thread that ends with the `with` block."""

    def __init__(self, target: str) -> None:
        host, port = target.removeprefix("http://").rsplit(":", 1)
        self._target = (host, int(port))
        self._mode = Mode.OPEN
        self._selector = selectors.DefaultSelector()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._wake, self._woken = socket.socketpair()
        self._others: dict[socket.socket, socket.socket] = {}
        self._with_gaps: set[socket.socket] = set()
        self._thread = threading.Thread(target=self._carry, daemon=True)

    @property
    def endpoint(self) -> str:
        """The address that clients connect to."""
        return f"http://127.0.0.1:{self._listener.getsockname()[1]}"

    def set(self, mode: Mode) -> None:
        """Changes the mode, also for connections that are already open."""
        self._mode = mode
        self._wake.send(b"!")

    def __enter__(self) -> Self:
        self._selector.register(self._listener, selectors.EVENT_READ)
        self._selector.register(self._woken, selectors.EVENT_READ)
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._wake.close()
        self._thread.join()
        while self._others:
            self._close(next(iter(self._others)))
        self._listener.close()
        self._woken.close()
        self._selector.close()

    def _carry(self) -> None:
        while True:
            for key, _ in self._selector.select():
                # A relay that holds bytes reads no connection. It blocks here until `set` is called.
                if key.fileobj is self._woken or self._mode is Mode.HOLD:
                    if not self._woken.recv(1024):
                        return
                    if self._mode is Mode.CUT:
                        while self._others:
                            self._close(next(iter(self._others)))
                    # Select again: sockets may have been closed, or the wake-up already read.
                    break
                if key.fileobj is self._listener:
                    self._take(self._listener.accept()[0])
                elif isinstance(key.fileobj, socket.socket):
                    self._carry_once(key.fileobj)

    def _take(self, near: socket.socket) -> None:
        if self._mode is Mode.CUT:
            near.close()
            return
        try:
            far = socket.create_connection(self._target)
        except OSError:
            near.close()
            return
        for here, there in ((near, far), (far, near)):
            here.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._others[here] = there
            self._selector.register(here, selectors.EVENT_READ)

    def _carry_once(self, here: socket.socket) -> None:
        there = self._others.get(here)
        if there is None:
            return
        try:
            read = here.recv(1 << 16)
            if self._mode is Mode.SWALLOW:
                self._with_gaps |= {here, there}
                if not read:
                    # Do not pass the end of the connection on either, so that the other side notices nothing.
                    self._selector.unregister(here)
                return
            if read and here not in self._with_gaps:
                there.sendall(read)
                return
        except OSError:
            pass
        self._close(here)

    def _close(self, here: socket.socket) -> None:
        for side in (here, self._others.pop(here, None)):
            if side is not None:
                self._others.pop(side, None)
                self._with_gaps.discard(side)
                with contextlib.suppress(KeyError):
                    self._selector.unregister(side)
                side.close()
