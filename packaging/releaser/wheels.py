"""Packs the wheels of the Python client and of the server.

maturin writes their metadata. It does not build them, because it would compile every dependency again for each wheel.
"""

import shutil
from pathlib import Path

from .cargo import Build
from .platforms import Platform
from .project import LICENSES, ROOT, VERSION, licenses, run, scratch


def client(build: Build, out: Path, *, free_threaded: bool) -> None:
    platform = build.platform
    # The stable ABI's version is also a feature of pyo3 in Cargo.toml, and the other is in free-threaded.cfg.
    python, suffix = ("cp314-cp314t", "so") if free_threaded else ("cp311-abi3", "abi3.so")
    extension = "keystead/_native." + ("pyd" if platform.system == "windows" else suffix)
    notices = licenses([platform.triple], "keystead-python")
    _pack("python", f"{python}-{platform.wheel_tag}", build.library("_native"), extension, notices, out)


def server(platform: Platform, binary: Path, notices: str, out: Path) -> None:
    script = f"keystead_server-{VERSION}.data/scripts/keystead"
    _pack("python-server", f"py3-none-{platform.wheel_tag}", binary, script, notices, out)


def _pack(binding: str, tag: str, built: Path, path_in_wheel: str, notices: str, out: Path) -> None:
    project = ROOT / "bindings" / binding
    with scratch() as tree:
        left_out = shutil.ignore_patterns("__pycache__", "*.so", "*.pyd")
        shutil.copytree(project / "python", tree, ignore=left_out, dirs_exist_ok=True)
        (tree / path_in_wheel).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(built, tree / path_in_wheel)
        run("maturin", "pep517", "write-dist-info", "--locked", "--metadata-directory", tree, cwd=project)
        [about] = tree.glob("*.dist-info")
        (about / "WHEEL").write_text(f"Wheel-Version: 1.0\nGenerator: keystead\nRoot-Is-Purelib: false\nTag: {tag}\n")
        (about / "licenses" / LICENSES).write_text(notices, "utf-8")
        run("wheel", "pack", tree, "--dest-dir", out)
