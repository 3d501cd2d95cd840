"""Figures, and their tables in the form of docs/performance.md."""

import dataclasses
import math
import statistics
import sys
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

# A larger ratio says more about the workload's size than about the servers.
LARGEST_RATIO = 100


@dataclass
class Figure:
    """One cell of a table, with the title of its row."""

    title: str
    value: float
    unit: str = ""
    more_is_better: bool = False
    # The measurements of which `value` is the median.
    rounds: tuple[float, ...] = ()

    def __str__(self) -> str:
        if math.isinf(self.value):
            return "timed out"
        is_whole = self.value >= 100 or float(self.value).is_integer()
        digits = 0 if is_whole else 1 if self.value >= 10 else 2
        return f"{self.value:,.{digits}f} {self.unit}".strip()


# Columns that have the same rows, by their heads.
Columns = dict[str, list[Figure]]


def collect(column: str, figures: Iterable[Figure]) -> list[Figure]:
    """Shows each figure as soon as it is measured, because the table comes minutes later."""
    collected = []
    for figure in figures:
        # Unlike print, this writes the text and its newline together, so lines from different threads do not mix.
        sys.stderr.write(f"{column}: {figure.title}: {figure}\n")
        collected.append(figure)
    return collected


def in_rounds(
    rounds: int, names: Iterable[str], measure: Callable[[str], Iterable[Figure]], *, concurrently: bool = False
) -> Columns:
    """The medians of each column. Columns take turns, so that changes of the machine's speed affect all of them.

    Measuring them `concurrently` also cancels changes within a round, but they then compete for the CPU and the disk.
    """
    measured: dict[str, list[list[Figure]]] = {name: [] for name in names}

    def add_round(name: str) -> None:
        measured[name].append(collect(name, measure(name)))

    for _ in range(rounds):
        if concurrently:
            with ThreadPoolExecutor() as pool:
                list(pool.map(add_round, measured))
        else:
            for name in measured:
                add_round(name)
    return {name: [median(row) for row in zip(*runs, strict=True)] for name, runs in measured.items()}


def median(row: tuple[Figure, ...]) -> Figure:
    rounds = tuple(figure.value for figure in row)
    return dataclasses.replace(row[0], value=statistics.median(rounds), rounds=rounds)


def print_table(columns: Columns) -> None:
    """Columns of etcd and Keystead get their ratio, and those of before and after the change and its noise."""
    comparisons: dict[tuple[str, ...], dict[str, Callable[[Figure, Figure], str]]] = {
        ("etcd", "Keystead"): {"ratio": ratio},
        ("before", "after"): {"change": change, "noise": noise},
    }
    derived = comparisons.get(tuple(columns), {})
    heads = [*columns, *derived]
    print("| | " + " | ".join(heads) + " |\n|---|" + "---|" * len(heads))
    for row in zip(*columns.values(), strict=True):
        cells = [row[0].title, *map(str, row), *(compare(*row) for compare in derived.values())]
        print("| " + " | ".join(cells) + " |")
    print(flush=True)


def ratio(peer: Figure, ours: Figure) -> str:
    """How many times better `ours` is, to two digits."""
    if not all(0 < figure.value < math.inf for figure in (peer, ours)):
        return ""
    times = ours.value / peer.value if ours.more_is_better else peer.value / ours.value
    if times > LARGEST_RATIO:
        return f"over {LARGEST_RATIO}x"
    return f"{times:.0f}x" if times >= 10 else f"{times:.1f}x"


def change(before: Figure, after: Figure) -> str:
    """The mean of the changes in the single rounds."""
    return f"{statistics.mean(percentages(before, after)):+.1f} %"


def noise(before: Figure, after: Figure) -> str:
    """Twice the standard error of `change`."""
    changes = percentages(before, after)
    if len(changes) < 2:
        return ""
    return f"±{2 * statistics.stdev(changes) / math.sqrt(len(changes)):.1f} %"


def percentages(before: Figure, after: Figure) -> list[float]:
    """The change in each round."""
    return [(new / old - 1) * 100 for old, new in zip(before.rounds, after.rounds, strict=True)]
