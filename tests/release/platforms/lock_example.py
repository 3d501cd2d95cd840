"""The README's lock example runs from the wheel, the jar and the C archive of a release, outside the checkout.

    python3 tests/release/platforms/lock_example.py DIRECTORY PLATFORM      both as for packaging/release; the platform is this machine's

The programs are taken from the pages that show them, and the member from the server's wheel.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

REPOSITORY = Path(__file__).resolve().parents[3]
SHOWN_ENDPOINT = "http://127.0.0.1:2379"
TIMEOUT_SECS = 900


def main(directory: Path, platform: str) -> None:
    for name in [
        name for name in os.environ if name.startswith(("ETCD_", "ETCDCTL_", "KEYSTEAD_PROFILE", "KEYSTEAD_BIN"))
    ]:
        del os.environ[name]
    pip = [sys.executable, "-m", "pip", "install", "-q", "--disable-pip-version-check"]
    run(*pip, "--no-index", "--find-links", directory, "--target", "site", "keystead", "keystead-server")
    os.environ["PYTHONPATH"] = str(Path("site").resolve())
    sys.path.insert(0, os.environ["PYTHONPATH"])
    import keystead

    with keystead.Server() as server, server.client() as client:

        def check(source: str) -> None:
            report = client.get("report")
            assert report is not None, f"the program from {source} wrote nothing"
            assert report.value == b"written by the lock holder"
            client.delete("report")
            print(f"{platform}: the lock example runs from {source}")

        from_wheel(server.endpoint)
        check("the wheel")
        from_jar(directory, server.endpoint)
        check("the jar")
        from_c_archive(directory, platform, server.endpoint)
        check("the C archive")


def from_wheel(endpoint: str) -> None:
    Path("report.py").write_text(block("README.md", "python", "from_env=True"))
    run(sys.executable, "report.py", ETCDCTL_ENDPOINTS=endpoint)


def from_jar(directory: Path, endpoint: str) -> None:
    [pom] = directory.glob("keystead-client-*.pom")
    shutil.copy(pom, "pom.xml")
    copy_dependencies = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"
    run("mvn", "-q", "-B", copy_dependencies, "-DincludeScope=runtime", "-DoutputDirectory=jars")
    shutil.copy(pom.with_suffix(".jar"), "jars")
    code = block("docs/kotlin.md", "java", f'"{SHOWN_ENDPOINT}"); var guard').replace(SHOWN_ENDPOINT, endpoint)
    imports, _, body = code.partition("\n\n")
    Path("Report.java").write_text(f"{imports}\nclass Report {{ public static void main(String[] a) {{\n{body}}} }}")
    run("java", "-cp", "jars/*", "Report.java")


def from_c_archive(directory: Path, platform: str, endpoint: str) -> None:
    [archive] = directory.glob(f"libkeystead-*-{platform}.tar.gz")
    run("tar", "-xzf", archive)
    libraries = Path(archive.name.removesuffix(".tar.gz"), "lib").resolve()
    code = block("docs/c.md", "c", f'ks_wait_connect("{SHOWN_ENDPOINT}"')
    Path("report.c").write_text(code.replace(SHOWN_ENDPOINT, endpoint))
    flags = run("pkg-config", "--cflags", "--libs", "keystead", PKG_CONFIG_PATH=str(libraries / "pkgconfig"))
    run("cc", "report.c", *shlex.split(flags), "-o", "report")
    run("./report", LD_LIBRARY_PATH=str(libraries))


def block(page: str, language: str, part: str) -> str:
    """The page's first block of code that contains `part`."""
    blocks: list[str] = re.findall(rf"```{language}\n(.*?)```", (REPOSITORY / page).read_text(), re.DOTALL)
    return next(code for code in blocks if part in code)


def run(*command: str | Path, **variables: str) -> str:
    env = os.environ | variables
    done = subprocess.run(command, env=env, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT_SECS)
    assert done.returncode == 0, f"{command} failed:\n{done.stdout}"
    return done.stdout


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    release = Path(sys.argv[1]).resolve()
    with TemporaryDirectory() as outside:
        os.chdir(outside)
        main(release, sys.argv[2])
