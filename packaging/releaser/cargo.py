"""Compiles the server and the native libraries for one platform.

The libraries are built by one command, so they share their dependencies. The server is built by another, because it
enables tokio's feature `signal`, which harms a program that forks.
"""

import re
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from .platforms import GLIBC, MACOS, Platform
from .project import ROOT, TARGET, ReleaseError, run

LIBRARIES = ("keystead-c", "keystead-kotlin", "keystead-python")
UNOPTIMISED_PROFILES = ("dev", "quick")


def compile_for_host() -> Path:
    """A binary that runs on this machine, to write the man pages and completions for a platform that does not."""
    run("cargo", "build", "--locked", "--profile=quick", "--package=keystead")
    return TARGET / "quick/keystead"


@dataclass(frozen=True)
class Build:
    platform: Platform
    profile: str

    @property
    def directory(self) -> Path:
        return TARGET / self.platform.triple / ("debug" if self.profile == "dev" else self.profile)

    def library(self, name: str) -> Path:
        return self.directory / self.platform.library_file(name)

    def compile_server(self) -> Path:
        binary = self.directory / "keystead"
        rustc_flags = ["-Ctarget-feature=+crt-static"] if self.platform.system == "musl" else []
        pgo = []
        if self.profile not in UNOPTIMISED_PROFILES:
            rustc_flags.append("-Clto=fat")
            if self.platform.runs_here():
                pgo = [ROOT / "packaging/pgo", binary]
            else:
                print(f"{self.platform.name} is built without PGO: its binary cannot run here", file=sys.stderr)
        self._cargo("rustc", ["--package=keystead", "--bin=keystead", "--", *rustc_flags], {}, wrapper=pgo)
        self._check_glibc(binary)
        return binary

    def compile_libraries(self, *, free_threaded: bool) -> None:
        """The Python extension is built for the stable ABI, or else for free-threaded CPython, which has none."""
        env = {"PYO3_CONFIG_FILE": str(Path(__file__).with_name("free-threaded.cfg"))} if free_threaded else {}
        self._cargo("build", [f"--package={package}" for package in LIBRARIES], env)
        for name in ("keystead", "keystead_kotlin", "_native"):
            self._check_glibc(self.library(name))

    def _cargo(self, verb: str, arguments: list[str], env: dict[str, str], wrapper: Sequence[Path] = ()) -> None:
        system, target = self.platform.system, self.platform.triple
        env = env | {
            "PYO3_NO_PYTHON": "1",
            "PYO3_BUILD_EXTENSION_MODULE": "1",
            "MACOSX_DEPLOYMENT_TARGET": "{}.{}".format(*MACOS),
        }
        if system == "musl":
            # musl is linked statically by default, and cargo then makes no shared libraries.
            env[f"CARGO_TARGET_{target.upper().replace('-', '_')}_RUSTFLAGS"] = "-Ctarget-feature=-crt-static"
        if system == "glibc":
            target += ".{}.{}".format(*GLIBC)
        if system == "windows" or sys.platform == "darwin":
            command = ["cargo", verb]
        else:
            command = ["cargo-zigbuild", "zigbuild" if verb == "build" else verb]
        run(*wrapper, *command, "--locked", f"--profile={self.profile}", f"--target={target}", *arguments, env=env)

    def _check_glibc(self, file: Path) -> None:
        """Keeps the wheels' tags true. A linker that is configured for the target would be used in place of zig."""
        if self.platform.system != "glibc":
            return
        versions = re.findall(r"GLIBC_(\d+)\.(\d+)", run("readelf", "--version-info", file))
        needed = max((int(major), int(minor)) for major, minor in versions)
        if needed > GLIBC:
            found = "{}.{}".format(*needed)
            raise ReleaseError(
                f"{file} needs glibc {found}; remove cargo's setting `linker` for {self.platform.triple}"
            )
