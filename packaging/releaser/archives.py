"""Packs the server and the C library as archives, and the server as Debian packages."""

import shutil
import tarfile
from pathlib import Path

from .cargo import Build
from .platforms import Platform
from .project import LICENSES, ROOT, VERSION, run, scratch


def server(platform: Platform, binary: Path, host_binary: Path, notices: str, out: Path) -> None:
    with scratch() as work:
        tree = work / f"keystead-{VERSION}-{platform.name}"
        tree.mkdir()
        shutil.copy(binary, tree)
        shutil.copy(ROOT / "LICENSE", tree)
        (tree / LICENSES).write_text(notices, "utf-8")
        run(ROOT / "packaging/manuals", host_binary, tree / "share")
        _pack(platform, tree, out)


def debian(platform: Platform, binary: Path, host_binary: Path, notices: str, out: Path) -> None:
    if platform.debian_architecture is None:
        return
    with scratch() as work:
        (work / LICENSES).write_text(notices, "utf-8")
        env = {
            "CARGO_TARGET_DIR": str(work),
            "DEB_HOST_ARCH": platform.debian_architecture,
            "HOST_BINARY": str(host_binary),
            "NOTICES": str(work / LICENSES),
        }
        for package in run(ROOT / "packaging/debian/build", binary, env=env | platform.binutils()).splitlines():
            shutil.copy(package, out)


def c_library(build: Build, out: Path) -> None:
    platform = build.platform
    name = f"libkeystead-{VERSION}-{platform.name}"
    with scratch() as work:
        env = {"KEYSTEAD_BUILT": str(build.directory), "KEYSTEAD_TARGET": platform.triple, "DESTDIR": str(work)}
        run(ROOT / "bindings/c/install", f"/{name}", env=env | platform.binutils())
        # The archive works wherever it is unpacked.
        pkg_config = work / name / "lib/pkgconfig/keystead.pc"
        pkg_config.write_text(pkg_config.read_text().replace(f"/{name}", "${pcfiledir}/../.."))
        _pack(platform, work / name, out)


def _pack(platform: Platform, tree: Path, out: Path) -> None:
    if platform.system == "windows":
        shutil.make_archive(str(out / tree.name), "zip", tree.parent, tree.name)
        return
    with tarfile.open(out / f"{tree.name}.tar.gz", "w:gz", compresslevel=6) as archive:
        archive.add(tree, tree.name, filter=_owned_by_root)


def _owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    """Otherwise root would unpack the files for the builder's user id."""
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    return entry
