"""The README, the tutorial and the introductory guides work as they are printed. `bindings/python/check` runs these tests.

A `python`, `yaml` or `jinja` block is saved under the name in its first line. A `console` block is typed and compared in
the terminal that its first line names. `sh` blocks install what these tests use; tests/release/install runs them.
"""

import contextlib
import os
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from terminal import Terminal
from testbed import free_port

REPOSITORY = Path(__file__).parents[3]
# The ports of the tutorial's web server and of the nameserver.
PORTS = ["8000", "8600"]
FILE_LANGUAGES = {"python", "yaml", "jinja"}


class Reader:
    """Follows a page in an empty directory, where members and clients use free ports instead of the default ones."""

    def __init__(self, home: Path, cleanup: contextlib.ExitStack) -> None:
        self._cleanup = cleanup
        self._terminals: dict[str, Terminal] = {}
        self._directory = home / "tutorial"
        self._directory.mkdir()
        installed = Path(sys.executable).parent
        (home / "keystead").symlink_to(Path(os.environ.get("KEYSTEAD_BIN", installed / "keystead")).resolve())
        client, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        self._environment = {
            "PATH": f"{home}:{installed}:{os.environ['PATH']}",
            "LC_ALL": "C.UTF-8",
            "PYTHONWARNINGS": "error",
            "ETCD_LISTEN_CLIENT_URLS": client,
            "ETCD_ADVERTISE_CLIENT_URLS": client,
            "ETCD_LISTEN_PEER_URLS": peer,
            "ETCD_INITIAL_ADVERTISE_PEER_URLS": peer,
            "ETCDCTL_ENDPOINTS": client,
            "ETCDCTL_COMMAND_TIMEOUT": "60s",
        }
        self._shown_as = {f" --endpoints {client}": "", client: "http://127.0.0.1:2379", str(home): "/home/you"}

    def follow(self, page: str) -> None:
        """Saves the page's programs and types its commands."""
        ports = {port: str(free_port()) for port in PORTS}
        page = re.sub("|".join(PORTS), lambda port: ports[port.group()], page)
        blocks = re.findall(r"^```(\w*)\n(.*?)^```", page, re.DOTALL | re.MULTILINE)
        assert {language for language, _ in blocks} - {"sh", *FILE_LANGUAGES} == {"console"}
        for language, text in blocks:
            lines = text.splitlines()
            name = lines.pop(0).removeprefix("# ") if text.startswith("# ") else ""
            if language in FILE_LANGUAGES:
                (self._directory / name).write_text(text)
            elif language == "console":
                for line in lines:
                    self.terminal(name).follow(line)
                # The page's next step may stop the member, which an interrupted program needs until it has ended.
                if "^C" in text.rpartition("$ ")[2]:
                    self.terminal(name).wait_for_prompt()

    def terminal(self, name: str) -> Terminal:
        """Returns the terminal with this name, and opens it if it is new."""
        if name not in self._terminals:
            self._terminals[name] = Terminal(self._directory, self._environment, self._shown_as)
            self._cleanup.callback(self._terminals[name].close)
        return self._terminals[name]

    def finish(self) -> None:
        """Checks that every command has ended, without further output."""
        for terminal in self._terminals.values():
            terminal.wait_for_prompt()


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    with contextlib.ExitStack() as cleanup:
        yield Reader(tmp_path, cleanup)


def start_member(reader: Reader) -> None:
    start = re.search(r"```console\n# terminal 1\n.*?```", (REPOSITORY / "docs/tutorial.md").read_text(), re.DOTALL)
    assert start
    reader.follow(start.group())


def test_the_tutorial_shows_what_happens(reader: Reader) -> None:
    reader.follow((REPOSITORY / "docs/tutorial.md").read_text())
    reader.finish()


def test_the_readme_shows_what_happens(reader: Reader) -> None:
    readme = (REPOSITORY / "README.md").read_text()
    # The README leaves the member's greeting to the tutorial. snippets.py has its programs.
    assert " -p keystead -- serve\n" in readme
    start_member(reader)
    [session] = re.findall(r"```console\n(.*?)```", readme, re.DOTALL)
    for step in re.split(r"^(?=\$ )", session, flags=re.MULTILINE):
        # The output of a background job would race with the prompt.
        terminal = reader.terminal("job" if " &\n" in step else "terminal 2")
        for line in step.splitlines():
            terminal.follow(line.removesuffix(" &"))

    reader.terminal("job").follow("^C")
    reader.terminal("job").follow("keystead: withdrew 10.0.0.1:8080")
    reader.terminal("terminal 1").follow("^C")
    reader.finish()


def test_the_configuration_guide_shows_what_happens(reader: Reader) -> None:
    start_member(reader)
    reader.follow((REPOSITORY / "docs/configuration.md").read_text())
    reader.terminal("").wait_for_prompt()


@pytest.mark.skipif(not shutil.which("dig"), reason="dig is missing")
def test_the_guide_for_consul_shows_what_happens(reader: Reader, tmp_path: Path) -> None:
    (tmp_path / "tutorial/kv.json").write_text('[{"key": "config/color", "flags": 0, "value": "Ymx1ZQ=="}]')
    start_member(reader)
    reader.follow((REPOSITORY / "docs/consul.md").read_text())
    reader.terminal("terminal 2").wait_for_prompt()
