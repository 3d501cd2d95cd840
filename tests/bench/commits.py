"""Release builds of earlier commits."""

import subprocess
import sys
import tempfile
from pathlib import Path

from member import ROOT, TARGET

# Commits share a target directory, so their dependencies are compiled once. It cannot be the working tree's: Cargo
# compares only the times of files, and would take the crates of one tree for those of the other.
COMMITS = TARGET / "against"


def binary_of(name: str, package: str = "keystead") -> Path:
    """Builds a commit, unless an earlier run has."""
    lookup = ["git", "rev-parse", "--verify", "--quiet", f"{name}^{{commit}}"]
    commit = subprocess.run(lookup, cwd=ROOT, stdout=subprocess.PIPE, text=True).stdout.strip()
    if not commit:
        sys.exit(f"{name} is neither a commit nor a file")
    binary = COMMITS / f"{package}-{commit}"
    if not binary.exists():
        with tempfile.TemporaryDirectory(prefix="keystead-source-") as source:
            archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
            # With -m the files are newer than the previous commit's build, so Cargo compiles them.
            subprocess.run(["tar", "-xmf", "-"], cwd=source, input=archive, check=True)
            build(Path(source), COMMITS, package)
        (COMMITS / "release" / package).rename(binary)
    return binary


def build(source: Path, target: Path, package: str = "keystead") -> None:
    command = ["cargo", "build", "--release", "-p", package, f"--target-dir={target}"]
    if subprocess.run(command, cwd=source).returncode != 0:
        sys.exit(f"the build in {source} failed")
