"""Keeps a signal handler that raises an exception, such as a time limit's or Ctrl-C's, from leaving a lock held.

Python runs handlers when a function begins, when a loop repeats and after a call of native code. So a `try` covers an
acquisition, but not the beginning of a method that must release.
"""

import functools
import inspect
from collections.abc import Callable
from typing import Any

from . import _native


def cleanup_on_error(cleanup: Callable[..., object], *, taken: bool = False) -> Callable[[Callable[..., Any]], Any]:
    """Decorates a method. If it raises an exception at any point, `cleanup` is called with the same arguments.
    `cleanup` must not wait, and is called again if it is interrupted.

    With `taken`, both get a new list after `self`, for the block that this call ends.
    """

    def decorate(method: Callable[..., Any]) -> Any:
        native: Any = functools.update_wrapper(_native.CleanupOnError(method, cleanup, taken), method)
        signature = inspect.signature(method)
        native.__signature__ = signature.replace(
            parameters=[each for each in signature.parameters.values() if each.name != "taken"]
        )
        return native

    return decorate


def release_in_background(resource: Any, *_: object) -> None:
    """The cleanup of a guard, a session or a registration."""
    resource._release_in_background()
