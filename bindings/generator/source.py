"""What the generators share: the places of the sources, the formatters, and the line that begins generated code."""

import subprocess
from pathlib import Path

BINDINGS = Path(__file__).resolve().parent.parent

Files = dict[Path, str]
"""The whole text that each of some files must have."""

MARK = "// From here on, bindings/generate writes the code."
"""Divides a file or a class into a part that is written by hand and a generated part."""


class Refused(Exception):
    """A source says something that a generator cannot translate. The message says what to change."""


def by_hand(code: str) -> str:
    """The part of `code` before the mark."""
    return code.partition(MARK)[0].rstrip() + "\n"


def with_generated(code: str, items: list[str], indent: str = "") -> str:
    """Replaces the generated part of `code` with `items`. Without items there is no mark either."""
    return "\n".join([by_hand(code), f"{indent}{MARK}\n", *items]) if items else by_hand(code)


def formatted(code: str, *formatter: str) -> str:
    """Passes `code` through a command."""
    return subprocess.run(formatter, input=code, stdout=subprocess.PIPE, text=True, check=True, cwd=BINDINGS).stdout
