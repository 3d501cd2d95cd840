"""The platforms of a release, and what cargo, pip, JNA and dpkg call each."""

import os
import platform
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from .project import run

# The oldest systems that a release runs on. glibc 2.28 is that of Debian 10 and RHEL 8; macOS 11 is the first for Arm.
GLIBC = (2, 28)
MACOS = (11, 0)


@dataclass(frozen=True)
class Platform:
    name: str
    system: Literal["glibc", "musl", "macos", "windows"]
    triple: str
    wheel_tag: str
    jar_directory: str
    debian_architecture: str | None = None

    @property
    def has_server(self) -> bool:
        return self.system != "windows"

    def library_file(self, name: str) -> str:
        return {"windows": f"{name}.dll", "macos": f"lib{name}.dylib"}.get(self.system, f"lib{name}.so")

    def binutils(self) -> dict[str, str]:
        """The environment variables that select the GNU toolchain when cross-compiling for Linux."""
        processor = self.triple.partition("-")[0]
        if self.system not in ("glibc", "musl") or processor == platform.machine():
            return {}
        return {tool.upper(): f"{processor}-linux-gnu-{tool}" for tool in ("ar", "ld", "objcopy", "strip")}

    def runs_here(self) -> bool:
        if self.system == "macos":
            return (sys.platform, platform.machine()) == ("darwin", "arm64")
        return self.has_server and self.triple.startswith(f"{platform.machine()}-")

    def obstacle(self) -> str | None:
        """Why this machine cannot build the platform."""
        if self.system != "macos" and sys.platform != "linux":
            return "it is built on Linux"
        if self.system == "macos" and sys.platform != "darwin" and "SDKROOT" not in os.environ:
            return "it is built on a Mac, or with Apple's SDK in SDKROOT"
        libraries = Path(run("rustc", "--print", "target-libdir", "--target", self.triple).strip())
        if not any(libraries.glob("libstd-*")) and "CARGO_UNSTABLE_BUILD_STD" not in os.environ:
            return f"it needs `rustup target add {self.triple}`"
        return None


_MANYLINUX = "manylinux_{}_{}".format(*GLIBC)
_MACOSX = "macosx_{}_{}".format(*MACOS)

PLATFORMS = (
    Platform("linux-x86_64", "glibc", "x86_64-unknown-linux-gnu", f"{_MANYLINUX}_x86_64", "linux-x86-64", "amd64"),
    Platform("linux-aarch64", "glibc", "aarch64-unknown-linux-gnu", f"{_MANYLINUX}_aarch64", "linux-aarch64", "arm64"),
    Platform("linux-musl-x86_64", "musl", "x86_64-unknown-linux-musl", "musllinux_1_2_x86_64", "linux-musl-x86-64"),
    Platform("linux-musl-aarch64", "musl", "aarch64-unknown-linux-musl", "musllinux_1_2_aarch64", "linux-musl-aarch64"),
    Platform("macos-aarch64", "macos", "aarch64-apple-darwin", f"{_MACOSX}_arm64", "darwin-aarch64"),
    Platform("windows-x86_64", "windows", "x86_64-pc-windows-gnu", "win_amd64", "win32-x86-64"),
)
