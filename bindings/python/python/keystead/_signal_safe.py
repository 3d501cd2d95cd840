"""Takes a notice or an item from the native core so that an exception of a signal handler cannot lose it.

Python runs handlers when a function begins, when a loop repeats and after a call of native code, but not when a Python
function returns or a sequence is unpacked. So these functions unpack a `map`, which makes the native calls. Their
callers must return or store the result without another call.
"""

import functools
import operator
from collections.abc import Callable
from typing import Any

_first, _batch = operator.methodcaller("first"), operator.methodcaller("batch")


def first(reserved: Any) -> Any:
    """The first notice of a reservation. None at the end of a stream."""
    [notice] = [None] if reserved is None else map(_first, [reserved])
    return notice


def batch(reserved: Any) -> Any:
    """All notices of a reservation. None at the end of a stream."""
    [notices] = [None] if reserved is None else map(_batch, [reserved])
    return notices


def result(take: Callable[[], Any]) -> Any:
    """The result of a native method."""
    [taken] = map(operator.call, [take])
    return taken


def first_as(convert: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Like `first`, and applies `convert`, which must be native code, to the notice."""

    def take(reserved: Any) -> Any:
        [notice] = [None] if reserved is None else map(convert, map(_first, [reserved]))
        return notice

    return take


def record(kind: type[tuple[Any, ...]]) -> Callable[[Any], Any]:
    """Native code that makes a named tuple from its fields."""
    return functools.partial(tuple.__new__, kind)
