"""Packs the JVM's native library of one platform, and builds the one jar that has those of all platforms.

The jars for frameworks are built with it.
"""

import shutil
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

from .cargo import Build
from .platforms import Platform
from .project import LICENSES, ROOT, VERSION, licenses, run, scratch

FRAMEWORKS = ("shedlock", "spring-boot-starter")


def part(platform: Platform, out: Path) -> Path:
    """The file that carries a platform's library to the machine that assembles the jar."""
    return out / f"keystead-jni-{VERSION}-{platform.name}.jar"


def pack_part(build: Build, out: Path) -> None:
    library = build.library("keystead_kotlin")
    with ZipFile(part(build.platform, out), "w", ZIP_DEFLATED) as archive:
        archive.write(library, f"{build.platform.jar_directory}/{library.name}")
        archive.writestr(f"META-INF/{LICENSES}", licenses([build.platform.triple], "keystead-kotlin"))


def assemble(platforms: list[Platform], out: Path) -> None:
    frameworks = ROOT / "bindings/kotlin/frameworks"
    with scratch() as resources, scratch() as built:
        for platform in platforms:
            with ZipFile(part(platform, out)) as archive:
                archive.extractall(resources)
        notices = licenses([platform.triple for platform in platforms], "keystead-kotlin")
        (resources / "META-INF" / LICENSES).write_text(notices, "utf-8")
        options = ["-Dmaven.test.skip", "-DskipTests", f"-Dbuilt={built}"]
        run("mvn", "-q", "-B", *options, "package", cwd=frameworks, env={"KEYSTEAD_JAR_RESOURCES": resources})
        copy_artifact("keystead-client", frameworks.parent, built, out)
        for module in FRAMEWORKS:
            copy_artifact(f"keystead-{module}", frameworks / module, built / f"keystead-{module}", out)


def copy_artifact(name: str, project: Path, built: Path, out: Path) -> None:
    shutil.copy(built / f"{name}-{VERSION}.jar", out)
    shutil.copy(built / f"{name}-{VERSION}-sources.jar", out)
    shutil.copy(project / "pom.xml", out / f"{name}-{VERSION}.pom")
