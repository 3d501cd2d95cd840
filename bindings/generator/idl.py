"""Reads forwarded.idl, whose head explains its lines."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from .kinds import KINDS, OBJECTS, Kind
from .source import BINDINGS, Refused

_METHOD = re.compile(r"(readonly )?(\w+)\.(\w+)\((.*)\)(?: -> (\S+))?(?: as (\w+))?")


class Method(NamedTuple):
    """A method of the facade that returns a call."""

    subject: str
    comment: str
    owner: Kind
    name: str
    arguments: dict[str, Kind]
    result: str | None
    c: str | None
    is_read_only: bool


def methods() -> Iterator[Method]:
    """All methods, in the order of the file."""
    subject = comment = ""
    for number, line in enumerate((BINDINGS / "forwarded.idl").read_text().splitlines(), 1):
        if line.startswith("["):
            subject = line.strip("[]")
        elif line.startswith("///"):
            comment += line + "\n"
        elif line and not line.startswith("#"):
            try:
                yield _method(subject, comment, line)
            except Refused as refused:
                raise Refused(f"forwarded.idl:{number}: {refused}") from None
            comment = ""


def _method(subject: str, comment: str, line: str) -> Method:
    if (found := _METHOD.fullmatch(line)) is None:
        raise Refused("expected [readonly] Object.method(name: Kind, ...) [-> Type] [as ks_name]")
    read_only, owner, name, parameters, result, c = found.groups()
    if result and owner != "Client":
        raise Refused("only a method of Client can be generated in the facade; leave out its type")
    if bool(comment) != bool(c):
        raise Refused("a function for C needs a comment, and only such a function can have one")
    if c and not (BINDINGS / f"c/src/{subject}.rs").exists():
        raise Refused(f"c/src has no file for the subject [{subject}]")
    if c and _known(owner, OBJECTS).c is None:
        raise Refused(f"the functions of C for {owner} take options, and are written by hand")
    declared = (parameter.partition(": ") for parameter in parameters.split(", ") if parameter)
    arguments = {argument: _known(kind, KINDS) for argument, _, kind in declared}
    return Method(subject, comment, _known(owner, OBJECTS), name, arguments, result, c, bool(read_only))


def _known(name: str, kinds: dict[str, Kind]) -> Kind:
    if name not in kinds:
        raise Refused(f"`{name}` is none of {', '.join(kinds)}; generator/kinds.py can get another")
    return kinds[name]
