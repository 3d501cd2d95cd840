"""Writes the generated files, or with `--check` fails if one of them is stale. bindings/generate runs this package."""

import sys

from . import forwarded, futures, stubs
from .source import BINDINGS, Refused


def main() -> None:
    try:
        files = forwarded.files() | futures.files() | stubs.files()
    except Refused as refused:
        sys.exit(f"bindings/generate: {refused}")
    stale = {path: text for path, text in files.items() if not path.exists() or path.read_text() != text}
    names = [str(path.relative_to(BINDINGS.parent)) for path in stale]
    if stale and "--check" in sys.argv:
        sys.exit(f"Run bindings/generate: these files are stale: {', '.join(names)}")
    for name, (path, text) in zip(names, stale.items(), strict=True):
        path.write_text(text)
        print(f"wrote {name}")


main()
