"""Figures, and their tables in the form of docs/performance.md."""

import sys
from collections.abc import Iterable
from dataclasses import dataclass


@dataclass
class Figure:
    """One cell of a table, with the title of its row. Less is better."""

    title: str
    value: float
    unit: str = ""

    def __str__(self) -> str:
        is_whole = self.value >= 100 or isinstance(self.value, int)
        digits = 0 if is_whole else 1 if self.value >= 10 else 2
        return f"{self.value:,.{digits}f} {self.unit}".strip()


def collect(column: str, figures: Iterable[Figure]) -> list[Figure]:
    """Shows each figure as soon as it is measured, because the table comes minutes later."""
    collected = []
    for figure in figures:
        print(f"{column}: {figure.title}: {figure}", file=sys.stderr, flush=True)
        collected.append(figure)
    return collected


def print_table(columns: dict[str, list[Figure]]) -> None:
    """Prints columns that have the same rows. Those of etcd and Keystead get a third with their ratio."""
    has_ratio = list(columns) == ["etcd", "Keystead"]
    heads = [*columns, "ratio"] if has_ratio else list(columns)
    print("| | " + " | ".join(heads) + " |\n|---|" + "---|" * len(heads))
    for row in zip(*columns.values(), strict=True):
        cells = [row[0].title, *map(str, row)]
        if has_ratio:
            cells.append(f"{row[0].value / row[1].value:,.1f}x" if row[1].value else "")
        print("| " + " | ".join(cells) + " |")
    print(flush=True)
