"""The parsers that stand in for `str` and `bool`, which would misread the bytes of a value."""

from collections.abc import Callable
from typing import Any

_FLAGS = dict.fromkeys([b"true", b"yes", b"on", b"1"], True) | dict.fromkeys([b"false", b"no", b"off", b"0"], False)


def for_bytes(parse: Callable[[bytes], Any]) -> Callable[[bytes], Any]:
    """The parser that an application means by `parse`."""
    if parse is str:
        return bytes.decode
    return _flag if parse is bool else parse


def _flag(value: bytes) -> bool:
    if (flag := _FLAGS.get(value.strip().lower())) is None:
        raise ValueError("expected true, yes, on, 1, false, no, off or 0")
    return flag
