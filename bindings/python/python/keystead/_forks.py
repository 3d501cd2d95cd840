"""Lets the modules of this package reset their state in a forked child.

An application that forks in C, such as uWSGI, runs none of Python's hooks. So the native half counts the forks, and
every call looks at that number first.
"""

import os
import sys
import threading
from collections.abc import Callable

from ._native import forks

_handlers: list[Callable[[], None]] = []
# The process whose state the modules have.
_known = forks()
# Each process has its own lock, because a thread of the parent may have held that one.
_resetting: dict[int, threading.Lock] = {}


def in_child(handler: Callable[[], None]) -> None:
    """Calls `handler` once in each forked child, at the latest before the child's first call. It must make no call."""
    _handlers.append(handler)


def notice() -> None:
    """Calls the handlers if this process is a child in which they have not run."""
    global _known
    if (current := forks()) == _known:
        return
    with _resetting.setdefault(current, threading.Lock()):
        if current != _known:
            for handler in _handlers:
                handler()
            _known = current


if sys.platform != "win32":
    # Green threads survive a fork, and must let go of the parent's descriptors before they run again.
    os.register_at_fork(after_in_child=notice)
