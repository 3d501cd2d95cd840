"""The numbers of the kinds of errors are those of the Rust client."""

import re

from servers import REPOSITORY

from keystead import _errors

# The kinds whose exception has another name.
RENAMED = {"File": "FileFailed", "Interrupted": "Cancelled"}


def kinds_of_rust() -> dict[int, str]:
    found = re.findall(r"^    (\w+) = (\d+),$", (REPOSITORY / "client/src/types/error.rs").read_text(), re.MULTILINE)
    return {int(number): name for name, number in found}


def test_each_number_selects_the_exception_of_its_kind() -> None:
    in_rust = {number: RENAMED.get(name, name) for number, name in kinds_of_rust().items()}
    assert {number: kind.__name__ for number, kind in _errors._KINDS.items()} == in_rust
