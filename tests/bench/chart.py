"""Draws the figures of etcd and Keystead as bars, in an SVG file for docs/performance.md."""

from collections.abc import Iterator
from html import escape
from pathlib import Path

from table import Columns, Figure

COLOURS = {"etcd": "#9aa4b1", "Keystead": "#1769aa"}
# In pixels.
WIDTH, BARS_LEFT, LONGEST_BAR = 760, 330, 330
BAR_HEIGHT, ROW_HEIGHT, HEAD_HEIGHT, MARGIN = 14, 40, 64, 16


def draw(file: Path, title: str, columns: Columns) -> None:
    """Each row has a scale of its own, because rows differ in their units."""
    rows = list(zip(*columns.values(), strict=True))
    height = HEAD_HEIGHT + ROW_HEIGHT * len(rows)
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" role="img"'
        ' font-family="sans-serif" font-size="13">',
        f"<title>{escape(title)}</title>",
        # Without a background, a dark page would hide the text.
        f'<rect width="{WIDTH}" height="{height}" fill="white"/>',
        f'<text x="{MARGIN}" y="26" font-size="15" font-weight="bold">{escape(title)}</text>',
    ]
    for number, name in enumerate(columns):
        lines += bar(BARS_LEFT + 90 * number, 36, BAR_HEIGHT, COLOURS[name], name)
    for number, row in enumerate(rows):
        lines += bars(HEAD_HEIGHT + ROW_HEIGHT * number, dict(zip(columns, row, strict=True)))
    file.write_text("\n".join([*lines, "</svg>", ""]), encoding="utf-8")


def bars(top: int, row: dict[str, Figure]) -> Iterator[str]:
    largest = max(row.values(), key=lambda figure: figure.value)
    yield f'<text x="{BARS_LEFT - 8}" y="{top + BAR_HEIGHT + 4}" text-anchor="end">{escape(largest.title)}</text>'
    for number, (name, figure) in enumerate(row.items()):
        length = max(round(LONGEST_BAR * figure.value / (largest.value or 1)), 1)
        yield from bar(BARS_LEFT, top + (BAR_HEIGHT + 1) * number, length, COLOURS[name], str(figure))


def bar(left: int, top: int, length: int, colour: str, label: str) -> Iterator[str]:
    yield f'<rect x="{left}" y="{top}" width="{length}" height="{BAR_HEIGHT}" fill="{colour}"/>'
    yield f'<text x="{left + length + 6}" y="{top + BAR_HEIGHT - 2}">{escape(label)}</text>'
