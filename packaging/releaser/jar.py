"""Packs the JVM's native library of one platform, and builds the one jar that has those of all platforms."""

import shutil
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

from .cargo import Build
from .platforms import Platform
from .project import LICENSES, ROOT, VERSION, licenses, run, scratch


def part(platform: Platform, out: Path) -> Path:
    """The file that carries a platform's library to the machine that assembles the jar."""
    return out / f"keystead-jni-{VERSION}-{platform.name}.jar"


def pack_part(build: Build, out: Path) -> None:
    library = build.library("keystead_kotlin")
    with ZipFile(part(build.platform, out), "w", ZIP_DEFLATED) as archive:
        archive.write(library, f"{build.platform.jar_folder}/{library.name}")
        archive.writestr(f"META-INF/{LICENSES}", licenses([build.platform.triple], "keystead-kotlin"))


def assemble(platforms: list[Platform], out: Path) -> None:
    project = ROOT / "bindings/kotlin"
    with scratch() as resources, scratch() as built:
        for platform in platforms:
            with ZipFile(part(platform, out)) as archive:
                archive.extractall(resources)
        notices = licenses([platform.triple for platform in platforms], "keystead-kotlin")
        (resources / "META-INF" / LICENSES).write_text(notices, "utf-8")
        options = ["-Dmaven.test.skip", "-DskipTests", "-Dkotlin.compiler.daemon=false", f"-Dbuilt={built}"]
        run("mvn", "-q", "-B", *options, "package", cwd=project, env={"KEYSTEAD_JAR_RESOURCES": resources})
        for name in (f"keystead-client-{VERSION}.jar", f"keystead-client-{VERSION}-sources.jar"):
            shutil.copy(built / name, out)
    shutil.copy(project / "pom.xml", out / f"keystead-client-{VERSION}.pom")
