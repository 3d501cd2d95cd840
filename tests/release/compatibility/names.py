"""Checks that KEYSTEAD_BIN has every command, abbreviation, flag and metric that the last release had."""

import argparse
import os
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from commands import commands
from metrics import Exporters, declared

HERE = Path(__file__).resolve().parent
COMMANDS, METRICS = HERE / "commands.txt", HERE / "metrics.txt"
# A metric with labels appears with its first sample. The check waits for it; a recording cannot know what to wait for.
LIMIT_SECS, RECORDING_SECS = 120, 20

# The words of each command or metric.
Names = dict[str, set[str]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--record", type=Path, metavar="SOURCES", help="record KEYSTEAD_BIN, built from these sources")
    sources = parser.parse_args().record
    binary = os.environ.get("KEYSTEAD_BIN") or parser.error("set KEYSTEAD_BIN")
    with ExitStack() as stack:
        exporters = Exporters(binary, stack)
        if sources:
            time.sleep(RECORDING_SECS)
            write(COMMANDS, commands(binary))
            write(METRICS, declared(sources) | exporters.scrape())
            return
        check(COMMANDS, commands(binary), "keystead role", "r")
        deadline = time.monotonic() + LIMIT_SECS
        found = declared(HERE.parents[2])
        while missing(METRICS, found := found | exporters.scrape()) and time.monotonic() < deadline:
            time.sleep(0.5)
        check(METRICS, found, "keystead_cluster_role", "role=")


def check(file: Path, found: Names, name: str, word: str) -> None:
    """Exits if anything is missing. Then removes the word and the name, to prove that the check can fail."""
    if lost := missing(file, found):
        sys.exit("\n  ".join([f"These entries of {file} are missing:", *lost]))
    found[name].remove(word)
    assert missing(file, found) == [f"{name}: {word}"]
    del found[name]
    assert missing(file, found) == [name]
    print(f"{file.name}: nothing is missing, and the check detects the removal of {name}")


def missing(file: Path, found: Names) -> list[str]:
    lost = []
    for line in file.read_text().splitlines():
        name, _, words = line.partition(":")
        lost += [f"{name}: {word}" for word in words.split() if word not in found[name]] if name in found else [name]
    return lost


def write(file: Path, found: Names) -> None:
    with file.open("w") as output:
        for name, words in sorted(found.items()):
            shared = set() if name.endswith("*") else found.get(f"{name.split()[0]} *", set())
            print(f"{name}:", *sorted(words - shared), file=output)


if __name__ == "__main__":
    main()
