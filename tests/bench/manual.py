"""Reads and rewrites the tables of a Markdown page, for `figures`.

A section of the page begins with a code block that holds one benchmark's command. The tables from there to the next
second-level heading are those that the command prints, in the same order.
"""

import re
from pathlib import Path

SECTION = re.compile(r"^```sh\n(?P<command>tests/bench/.*)\n```\n(?P<body>(?:(?!## ).*\n)*)", re.MULTILINE)
TABLE = re.compile(r"^(?P<head>\|.*\n)\|-.*\n(?P<rows>(?:\|.*\n)*)", re.MULTILINE)


class Page:
    """Every change is saved at once, so an interrupted run keeps what it has measured."""

    def __init__(self, file: Path) -> None:
        self.file = file

    def commands(self) -> list[str]:
        return [section["command"] for section in SECTION.finditer(self._text())]

    def command_with(self, word: str) -> str:
        for command in self.commands():
            if word in re.split(r"[/ ]", command):
                return command
        raise LookupError(f"no command in {self.file.name} has the word {word}")

    def row(self, command: str, title: str) -> dict[str, str]:
        """The cells of the section's first row with this title, by the heads of their columns."""
        for table in TABLE.finditer(self._section(command)["body"]):
            for row in map(cells, table["rows"].splitlines()):
                if row[0] == title:
                    return dict(zip(cells(table["head"]), row, strict=True))
        raise LookupError(f"the tables of `{command}` have no row {title!r}")

    def replace_tables(self, command: str, output: str) -> None:
        section = self._section(command)
        tables = [table[0] for table in TABLE.finditer(output)]
        if len(tables) != (expected := len(TABLE.findall(section["body"]))):
            raise ValueError(f"`{command}` printed {len(tables)} tables, but its section has {expected}")
        self._replace(section, "body", TABLE.sub(lambda _: tables.pop(0), section["body"]))

    def replace_rows(self, table_number: int, rows: str) -> None:
        self._replace(list(TABLE.finditer(self._text()))[table_number], "rows", rows)

    def replace_line(self, start: str, line: str) -> None:
        [old] = re.finditer(rf"^{re.escape(start)}.*", self._text(), re.MULTILINE)
        self._replace(old, 0, line)

    def _section(self, command: str) -> re.Match[str]:
        return next(section for section in SECTION.finditer(self._text()) if section["command"] == command)

    def _replace(self, match: re.Match[str], group: str | int, new: str) -> None:
        start, end = match.span(group)
        self.file.write_text(match.string[:start] + new + match.string[end:], "utf-8")

    def _text(self) -> str:
        return self.file.read_text("utf-8")


def cells(line: str) -> list[str]:
    return [cell.strip() for cell in line.split("|")[1:-1]]
