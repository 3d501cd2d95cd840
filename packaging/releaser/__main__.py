"""Builds platforms into a release directory, and assembles the jar, the licences and the checksums from what is there.

Without arguments it builds every platform that this machine can build, and then assembles. With platforms it only
builds, so that several machines can fill one directory.
"""

import argparse
import hashlib
import sys
from pathlib import Path

from . import archives, jar, wheels
from .cargo import LIBRARIES, Build, compile_for_host
from .platforms import PLATFORMS, Platform
from .project import LICENSES, TARGET, VERSION, ReleaseError, licenses, require, run


def main() -> None:
    parser = argparse.ArgumentParser(prog="packaging/release", description=__doc__)
    names = ", ".join(platform.name for platform in PLATFORMS)
    parser.add_argument("platforms", nargs="*", type=named, metavar="PLATFORM", help=f"one of {names}")
    parser.add_argument("--assemble", action="store_true", help="assemble, after building only the platforms named")
    parser.add_argument("--only", choices=["server", "clients"], help="build only this half of each platform")
    parser.add_argument("--profile", default="full", help="cargo's profile; full by default")
    parser.add_argument(
        "--out", type=Path, default=TARGET / "packages", help="the directory; target/packages by default"
    )
    options = parser.parse_args()

    everything = not options.platforms and not options.assemble
    platforms = buildable() if everything else options.platforms
    assembles = everything or options.assemble
    # Before the builds, which take many minutes.
    for platform in platforms:
        check_tools(platform)
    if assembles and options.only != "server":
        require("mvn")

    out = options.out.resolve()
    out.mkdir(parents=True, exist_ok=True)
    for platform in platforms:
        if options.only != "clients" and platform.has_server:
            release_server(Build(platform, options.profile), out)
        if options.only != "server":
            release_clients(Build(platform, options.profile), out)
    if assembles:
        assemble(out)
    print(out)


def named(name: str) -> Platform:
    for platform in PLATFORMS:
        if platform.name == name:
            return platform
    raise argparse.ArgumentTypeError(f"there is no platform {name!r}; --help lists them")


def buildable() -> list[Platform]:
    obstacles = {platform: platform.obstacle() for platform in PLATFORMS}
    for platform, obstacle in obstacles.items():
        if obstacle:
            print(f"{platform.name} is left out: {obstacle}", file=sys.stderr)
    return [platform for platform, obstacle in obstacles.items() if not obstacle]


def check_tools(platform: Platform) -> None:
    if obstacle := platform.obstacle():
        raise ReleaseError(f"cannot build {platform.name}: {obstacle}")
    require(*platform.binutils().values())
    if platform.debian_architecture:
        require("dpkg-deb", "readelf")
    if platform.system == "windows":
        require("x86_64-w64-mingw32-gcc")


def release_server(build: Build, out: Path) -> None:
    platform = build.platform
    binary = build.compile_server()
    notices = licenses([platform.triple], "keystead")
    if platform.system == "musl":
        notices += f"\n==== musl: MIT\n\n{musl_license()}"
    host_binary = binary if platform.runs_here() else compile_for_host()
    archives.server(platform, binary, host_binary, notices, out)
    archives.debian(platform, binary, host_binary, notices, out)
    wheels.server(platform, binary, notices, out)


def musl_license() -> str:
    """The static binary contains the musl that zig brings."""
    zig = Path(run("python3", "-c", "import ziglang; print(*ziglang.__path__)").strip())
    return (zig / "lib/libc/musl/COPYRIGHT").read_text("utf-8")


def release_clients(build: Build, out: Path) -> None:
    build.compile_libraries(free_threaded=False)
    wheels.client(build, out, free_threaded=False)
    jar.pack_part(build, out)
    archives.c_library(build, out)
    build.compile_libraries(free_threaded=True)
    wheels.client(build, out, free_threaded=True)


def assemble(out: Path) -> None:
    present = [platform for platform in PLATFORMS if any(out.glob(f"*-{VERSION}-{platform.name}.*"))]
    if not present:
        raise ReleaseError(f"{out} has no platform of version {VERSION}; build one first")
    if in_jar := [platform for platform in present if jar.part(platform, out).exists()]:
        jar.assemble(in_jar, out)
        print("the jar serves", ", ".join(platform.name for platform in in_jar), file=sys.stderr)
    (out / LICENSES).write_text(licenses([platform.triple for platform in present], "keystead", *LIBRARIES), "utf-8")
    sums = out / "SHA256SUMS"
    files = sorted(file for file in out.iterdir() if file.is_file() and file != sums)
    sums.write_text("".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files))


try:
    main()
except ReleaseError as error:
    sys.exit(f"packaging/release: {error}")
