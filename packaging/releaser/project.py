"""Where the repository is, its version, and how its scripts and tools are run."""

import os
import shutil
import subprocess
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
VERSION: str = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
LICENSES = "THIRD-PARTY-LICENSES"


class ReleaseError(Exception):
    """Ends the command with its text."""


def run(*command: str | Path, cwd: Path = ROOT, env: Mapping[str, str | Path] = {}) -> str:
    """Runs a command with additional environment variables, and returns its stdout. Its stderr is passed through."""
    require(str(command[0]))
    variables: dict[str, str | Path] = {**os.environ, "CARGO_TARGET_DIR": TARGET, **env}
    done = subprocess.run(command, cwd=cwd, env=variables, stdout=subprocess.PIPE, encoding="utf-8", errors="replace")
    if done.returncode != 0:
        raise ReleaseError(f"`{' '.join(map(str, command))}` failed with exit code {done.returncode}\n{done.stdout}")
    return done.stdout


def require(*programs: str) -> None:
    if missing := [program for program in programs if shutil.which(program) is None]:
        raise ReleaseError(f"install {', '.join(missing)}; packaging/README.md lists what a release needs")


def licenses(triples: Iterable[str], *packages: str) -> str:
    """The licences of the crates in these packages."""
    return run(ROOT / "packaging/licenses", ",".join(triples), *packages)


@contextmanager
def scratch() -> Iterator[Path]:
    with TemporaryDirectory() as directory:
        yield Path(directory)
