"""Finds the `keystead` binary that this package installed with the interpreter's other scripts.

`keystead.Server` uses this module. In an active virtual environment the binary is also on PATH; elsewhere `python -m
keystead_server` runs it.
"""

from __future__ import annotations

import os
import sysconfig
from collections.abc import Iterator
from pathlib import Path

__all__ = ["find_keystead"]

# Read under the import lock, because the first use of `sysconfig` is not thread-safe in Python 3.11.
_FILE_NAME = "keystead" + (sysconfig.get_config_var("EXE") or "")


def find_keystead() -> Path:
    """Returns the path of the installed `keystead` binary. Works for every way in which pip can install the package.

    Raises:
        FileNotFoundError: the binary is in none of the directories where pip installs scripts. The message lists them.

    Example:
        >>> subprocess.run([find_keystead(), "--version"])
    """
    tried = list(dict.fromkeys(directory / _FILE_NAME for directory in _script_directories()))
    for path in tried:
        if path.is_file() and os.access(path, os.X_OK):
            return path
    places = ", ".join(str(path) for path in tried)
    raise FileNotFoundError(f"the keystead binary of the package keystead-server is at none of: {places}")


def _script_directories() -> Iterator[Path]:
    """The directories where pip may have put scripts, starting with the one nearest to this package."""
    packages = Path(__file__).resolve().parents[1]
    # `pip install --target` puts scripts beside the packages.
    yield packages / "bin"
    # `pip install --prefix` puts packages into lib/pythonX.Y/site-packages below the prefix.
    if packages.name in ("site-packages", "dist-packages"):
        yield packages.parents[2] / "bin"
    yield Path(sysconfig.get_path("scripts"))
    yield Path(sysconfig.get_path("scripts", scheme=sysconfig.get_preferred_scheme("user")))
