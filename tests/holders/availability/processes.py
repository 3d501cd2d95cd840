"""The programs of a run, and the processes that it owns."""

import contextlib
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
BUILT = Path(os.environ.get("KEYSTEAD_BUILT") or Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug")
KEYSTEAD = Path(os.environ.get("KEYSTEAD_BIN") or BUILT / "keystead").absolute()
TIMEOUT_SECS = 120


class Scope(contextlib.ExitStack):
    """A temporary directory, and processes that are killed at the end of the `with` block."""

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))

    def spawn(self, log: str, *command: str | Path, **options: Any) -> subprocess.Popen[str]:
        with (self.directory / f"{log}.log").open("a") as output:
            options = {"stdout": output, "stderr": output} | options
            process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], text=True, **options)
        self.enter_context(process)
        self.callback(process.kill)
        return process


def built_by(variable: str, script: str) -> Path:
    """The path in an environment variable, or else the one that a build script prints."""
    return Path(os.environ.get(variable) or subprocess.check_output([ROOT / script], text=True).strip())
