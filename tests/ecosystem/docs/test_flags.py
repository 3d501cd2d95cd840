"""The tables of docs/flags.md are generated from `keystead serve --help`, which server/config defines.

With KEYSTEAD_UPDATE=1, the test writes them instead of failing.
"""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

PAGE = Path(__file__).parents[3] / "docs/flags.md"
UPDATE = "KEYSTEAD_UPDATE=1 tests/run python"
MARKER = f"<!-- The rest of this page is generated from server/config by `{UPDATE}`. -->\n"

# A heading of the help, with the indented or empty lines below it.
GROUP = re.compile(r"^(\S.*):\n((?: .*\n|\n)+)", re.MULTILINE)
# A flag, the placeholder of its value, and the lines of its description.
FLAG = re.compile(r"^ {2,6}--([\w-]+)(.*)\n((?: {10}.*\n)+)", re.MULTILINE)
# A quoted command, or else a flag, a path, a URL or a setting, without the punctuation after it.
CODE = re.compile(r"`([^`]+)`|(?<!\S)((?:--|/|\S+(?:=|://))\S*[^\s.,;:])")
# The server ignores ETCD_VERSION, which container images often set.
WITHOUT_ENVIRONMENT_VARIABLE = {"version"}


def server_help() -> str:
    program = os.environ.get("KEYSTEAD_BIN", Path(sys.executable).parent / "keystead")
    return subprocess.check_output([program, "serve", "--help"], text=True)


def default_cell(default: str) -> str:
    """A default may end with a condition in words, as in `json, or console on a terminal`."""
    conditional = re.fullmatch(r"(\S+), or (\S+) (.+)", default)
    if conditional:
        return "`{}`, or `{}` {}".format(*conditional.groups())
    return f"`{default}`" if default else "none"


def row(name: str, placeholder: str, lines: str) -> str:
    description, _, default = " ".join(lines.split()).partition(" [default: ")
    is_boolean = "true|false" in placeholder
    names = [f"`--{name}`" if is_boolean else f"`--{name} {placeholder.strip(' <>')}`"]
    if name not in WITHOUT_ENVIRONMENT_VARIABLE:
        names.append(f"`ETCD_{name.upper().replace('-', '_')}`")
    cells = [
        "<br>".join(names),
        default_cell(default.removesuffix("]")),
        CODE.sub(lambda code: f"`{code[1] or code[2]}`", description) + ".",
    ]
    return "| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |\n"


def tables(help_text: str) -> Iterator[str]:
    for heading, flags in GROUP.findall(help_text):
        if rows := [row(*flag) for flag in FLAG.findall(flags)]:
            yield f"\n## {heading}\n\n| Flag and environment variable | Default | Description |\n|---|---|---|\n"
            yield from rows


def test_the_reference_has_a_row_for_every_flag_of_the_help() -> None:
    help_text = server_help()
    flags = re.findall(r"^ {2,6}(?:-\w, )?--([\w-]+)", help_text, re.MULTILINE)
    rows = re.findall(r"^\| `--([\w-]+)", "".join(tables(help_text)), re.MULTILINE)
    assert "data-dir" in rows
    assert rows == [flag for flag in flags if flag != "help"]


def test_the_reference_is_up_to_date() -> None:
    introduction, _, _ = PAGE.read_text().partition(MARKER)
    expected = introduction + MARKER + "".join(tables(server_help()))
    if "KEYSTEAD_UPDATE" in os.environ:
        PAGE.write_text(expected)
    assert PAGE.read_text() == expected, f"docs/flags.md is stale: run {UPDATE}"
