"""Every `keystead` command in a code block of the manual exists, and so does each of its long options."""

import os
import re
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

REPOSITORY = Path(__file__).parents[3]
PAGES = [REPOSITORY / "README.md", *sorted((REPOSITORY / "docs").glob("*.md"))]
BLOCK = re.compile(r"```(?:console|sh|bash)\n(.*?)```", re.DOTALL)
# The arguments end at a shell operator, a comment, or the `--` before another program.
COMMAND = re.compile(r"(?:^ *\$ |^(?=keystead )|&& |; )keystead +(.*?)(?= -- | [|&#<>]|;|\$\(|$)", re.MULTILINE)


@cache
def help_of(*words: str) -> str:
    program = os.environ.get("KEYSTEAD_BIN", Path(sys.executable).parent / "keystead")
    return subprocess.run([program, *words, "--help"], capture_output=True, text=True, check=False).stdout


def unknown_parts(arguments: str) -> list[str]:
    path: list[str] = []
    for word in arguments.split():
        if re.fullmatch(r"[a-z][a-z-]*", word) and len(path) < 2 and f"\n  {word} " in help_of(*path):
            path.append(word)
    # `compact` is etcdctl's abbreviation of `compaction`.
    if not path and not arguments.startswith(("compact ", "--help", "--version")):
        return [arguments]
    known = set(re.findall(r"--[\w-]+", help_of() + help_of(*path[:1]) + help_of(*path)))
    unquoted = re.sub(r"'[^']*'|\"[^\"]*\"", "", arguments)
    return [option for option in re.findall(r"(?<= )--[\w-]+", f" {unquoted}") if option not in known]


def test_an_unknown_command_or_option_is_found() -> None:
    assert COMMAND.findall("$ keystead put a 1 && keystead get a | cat") == ["put a 1", "get a"]
    assert unknown_parts("--profile p member remove 1") == []
    assert unknown_parts("get key --prefixes") == ["--prefixes"]
    assert unknown_parts("fetch key") == ["fetch key"]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_the_commands_of_a_page_exist(page: Path) -> None:
    blocks = "\n".join(BLOCK.findall(page.read_text())).replace("\\\n", " ")
    unknown = {arguments: unknown_parts(arguments) for arguments in COMMAND.findall(blocks)}
    assert {arguments: parts for arguments, parts in unknown.items() if parts} == {}
