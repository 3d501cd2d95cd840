"""Lists the commands of a binary with their abbreviations and flags, including hidden ones."""

import re
import subprocess
from collections.abc import Iterator
from functools import cache

# In bash's completion script: a command's path, its flags and subcommands, and a `case` for each flag with a value.
COMMAND = re.compile(r'^ {8}(\w+)\)\n +opts="(.*?)"$(.*?)^ +esac', re.MULTILINE | re.DOTALL)
VALUE = re.compile(r'^ +(-\S+)\)\n(?:.*compgen -W "(.*?)")?', re.MULTILINE)


def commands(binary: str) -> dict[str, set[str]]:
    """The flags of each command, and the words that select it. `PROGRAM *` has the flags of all its commands."""
    found: dict[str, set[str]] = {}
    for program in ("keystead", "etcdutl"):
        script = _output(binary, f"{program} completion bash")
        sections = {name: (words.split(), cases) for name, words, cases in COMMAND.findall(script)}
        tree = dict(_walk(binary, sections, program, set()))
        found |= {f"{program} *": set.intersection(*tree.values()), **tree}
    return found


def _walk(
    binary: str, sections: dict[str, tuple[list[str], str]], path: str, spellings: set[str]
) -> Iterator[tuple[str, set[str]]]:
    words, cases = sections[_section(path)]
    yield path, spellings | set(_flags(words, cases))
    children = [word for word in words if _section(f"{path} {word}") in sections]
    for child in children:
        if child != "help":
            yield from _walk(binary, sections, f"{path} {child}", set(_spellings(binary, path, child, children)))


def _section(path: str) -> str:
    return re.sub("[ -]", "__subcmd__", path)


def _flags(words: list[str], cases: str) -> Iterator[str]:
    """Yields `--switch`, `--flag=`, and `--flag=CHOICE` for each choice."""
    choices = dict(VALUE.findall(cases))
    for word in words:
        if word in choices:
            yield from (f"{word}={choice}" for choice in ["", *choices[word].split()])
        elif word.startswith("-"):
            yield word


def _spellings(binary: str, parent: str, name: str, siblings: list[str]) -> Iterator[str]:
    """Yields the name and its prefixes that select the command, by inference or as an alias."""
    yield name
    prefixes = [name[:length] for length in range(1, len(name))]
    for index, prefix in enumerate(prefixes):
        if re.search(rf"^Usage: {parent} {name}\s", _output(binary, f"{parent} {prefix} --help"), re.MULTILINE):
            if sum(sibling.startswith(prefix) for sibling in siblings) == 1:
                # Longer prefixes are unique too, and each attempt costs a process.
                yield from prefixes[index:]
                return
            yield prefix


@cache
def _output(binary: str, line: str) -> str:
    return subprocess.run(line.split(), executable=binary, input="", capture_output=True, text=True).stdout
