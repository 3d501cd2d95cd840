"""Gathers the manual's pages, and the files that they link to, as a book for mdBook. docs/build-site runs it."""

import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[1]
README = REPOSITORY / "README.md"
INDEX = REPOSITORY / "docs/README.md"
LINK = re.compile(r"\[([^\]]+)\]\(([^):#]+)(?:#[^)]*)?\)")
INDEX_ENTRY = re.compile(r"( *)- " + LINK.pattern)
# mdBook's own preprocessors would rename each README, and break the links to it.
SETTINGS = """
[book]
title = "Keystead"

[build]
use-default-preprocessors = false

[output.html]
no-section-label = true
print.enable = false
"""


def linked_files() -> set[Path]:
    """The README, and every file that can be reached from it."""
    found, unread = {README}, [README]
    while unread:
        page = unread.pop()
        for _, link in LINK.findall(page.read_text()):
            file = (page.parent / link).resolve()
            if file.is_file() and file not in found:
                found.add(file)
                if file.suffix == ".md":
                    unread.append(file)
    return found


def entry(page: Path) -> str:
    title = page.read_text().partition("\n")[0].removeprefix("# ")
    return f"[{title}]({page.relative_to(REPOSITORY)})"


def menu(pages: set[Path]) -> Iterator[str]:
    """The lines of SUMMARY.md, with the headings and the nesting of the index. Pages outside the index come last."""
    yield entry(README)
    yield entry(INDEX)
    rest = pages - {README, INDEX}
    for line in INDEX.read_text().splitlines():
        if line.startswith("## "):
            yield f"\n# {line.removeprefix('## ')}\n"
        elif listed := INDEX_ENTRY.match(line):
            indent, name, link = listed.groups()
            page = (INDEX.parent / link).resolve()
            rest.discard(page)
            yield f"{indent}- [{name}]({page.relative_to(REPOSITORY)})"
    yield "\n# More\n"
    yield from (f"- {entry(page)}" for page in sorted(rest))


def main() -> None:
    book, has_references = Path(sys.argv[1]), "--manual" not in sys.argv
    files = linked_files()
    if lost := set(REPOSITORY.glob("docs/*.md")) - files:
        sys.exit(f"no page links to {lost.pop().relative_to(REPOSITORY)}")
    for file in files:
        copy = book / "src" / file.relative_to(REPOSITORY)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    lines = list(menu({file for file in files if file.suffix == ".md"}))
    if has_references:
        (book / "src/api.md").write_text(
            "# API reference\n\nEach language has [its reference](reference/index.html).\n"
        )
        lines.append("- [API reference](api.md)")
    (book / "src/SUMMARY.md").write_text("\n".join(lines) + "\n")
    (book / "book.toml").write_text(SETTINGS)


if __name__ == "__main__":
    main()
