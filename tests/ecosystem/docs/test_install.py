"""tests/release/install knows every install command of the manual, and the build profiles are as the manual describes them."""

import re
import subprocess
import tomllib
from pathlib import Path

REPOSITORY = Path(__file__).parents[3]
# An installer with arguments, up to the end of the inline code or of the line.
INSTALL_COMMAND = re.compile(r"(?:cargo |pip |mvn |bindings/c/)install[ :][^`\n]+")


def test_every_install_command_is_tested() -> None:
    tested = subprocess.check_output([REPOSITORY / "tests/release/install/documented"], text=True)
    manual = "\n".join(page.read_text() for page in [REPOSITORY / "README.md", *REPOSITORY.glob("docs/*.md")])
    assert set(INSTALL_COMMAND.findall(manual)) == set(INSTALL_COMMAND.findall(tested))


def test_a_packaged_release_optimises_every_crate_fully() -> None:
    profiles = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["profile"]
    overrides = profiles["release"]["package"] | profiles["full"]["package"]
    assert {settings.get("opt-level", profiles["full"]["opt-level"]) for settings in overrides.values()} == {3}
