"""The reader's machine and the hosts of a cluster, in network namespaces, on which a test follows a page.

A `console` block is typed on the machine that its first line names. `scp` is a stand-in that copies between the home
directories of the hosts.
"""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

from network import OWN_ADDRESS, Network
from terminal import TIMEOUT_SECS, Terminal

REPOSITORY = Path(__file__).parents[3]
HOSTS = [f"10.0.0.{n}" for n in (1, 2, 3, 4, 11, 12, 13)]
# The name of a member, as a directory or at the end of a sentence.
MEMBER = re.compile(r"\b(m|dr-)(\d)(?=[/.])")
SCP = """#!/bin/bash
target=${*: -1}
exec cp "${@:1:$#-1}" "$HOSTS/${target%%:*}/${target#*:}"
"""
# Times, ids and the lag differ in every run.
VARYING = re.compile(r"\d{4}-\d\d-\d\dT[\d:]+Z|(?<=Keystead clients )[0-9a-f]{8}|(?<=Lag: )\S+|(?<=Timeline: )\S+")


class MaskingTerminal(Terminal):
    """Takes any time and any id of a cluster for those that the page shows."""

    def follow(self, line: str) -> None:
        super().follow(VARYING.sub("*", line))

    def _screen(self) -> str:
        return VARYING.sub("*", super()._screen())


class Site:
    """The reader's machine and the hosts, each with a home directory."""

    def __init__(self, root: Path, cleanup: contextlib.ExitStack) -> None:
        self.network = Network(cleanup)
        self._root = root
        self._cleanup = cleanup
        self._terminals: dict[str, Terminal] = {}
        cleanup.callback(self._close_terminals)
        installed = Path(sys.executable).parent
        (root / "keystead").symlink_to(Path(os.environ.get("KEYSTEAD_BIN", installed / "keystead")).resolve())
        (root / "scp").write_text(SCP)
        (root / "scp").chmod(0o755)
        for address in (OWN_ADDRESS, *HOSTS):
            (root / address).mkdir()
        self.home = root / OWN_ADDRESS
        self._environment = {
            "PATH": f"{root}:{installed}:{os.environ['PATH']}",
            "HOSTS": str(root),
            "LC_ALL": "C.UTF-8",
            "PYTHONWARNINGS": "error",
            "ETCDCTL_COMMAND_TIMEOUT": "60s",
        }

    def follow(self, part: str) -> None:
        """Saves the programs of a part of the page, and types its commands."""
        for language, block in re.findall(r"^ *```(\w*)\n(.*?)^ *```", part, re.DOTALL | re.MULTILINE):
            text = textwrap.dedent(block)
            name, *lines = text.removeprefix("# ").splitlines()
            if language == "python":
                (self.home / name).write_text(text)
            elif name.endswith(", and likewise on the others"):
                first = HOSTS.index(name.removeprefix("on ").partition(",")[0])
                for offset, host in enumerate(HOSTS[first : first + 3]):
                    self.type(f"on {host}", *(shifted(line, offset) for line in lines))
            else:
                self.type(name, *lines)
                if name == "on your machine":
                    self._terminals[name].wait_for_prompt()

    def type(self, name: str, *lines: str) -> None:
        """Follows lines in the terminal with this name, and opens it if it is new."""
        if name not in self._terminals:
            address = name.removeprefix("on ") if name.startswith("on 10.") else OWN_ADDRESS
            shown_as = {str(self.home): "/home/you"}
            entrance = self.network.entrance(address)
            self._terminals[name] = MaskingTerminal(self._root / address, self._environment, shown_as, entrance)
        for line in lines:
            self._terminals[name].follow(line)

    def restart(self, address: str, member: str) -> None:
        """Kills the member of a host, and starts it again."""
        self._terminals.pop(f"on {address}").close()
        self.type(f"on {address}", f"$ keystead serve --config-file {member}/keystead.yaml")

    def lose(self, *addresses: str) -> None:
        """Replaces hosts with empty ones at the same addresses."""
        for address in addresses:
            self._terminals.pop(f"on {address}").close()
            shutil.rmtree(self._root / address)
            (self._root / address).mkdir()

    def run(self, script: str, address: str = OWN_ADDRESS) -> str:
        """Runs a script outside of a terminal, and returns all that it prints, also if it fails."""
        command = [*self.network.entrance(address), "bash", "-c", f"exec 2>&1; {script}"]
        done = subprocess.run(
            command,
            cwd=self._root / address,
            env=self._environment,
            stdout=subprocess.PIPE,
            text=True,
            timeout=TIMEOUT_SECS,
            check=False,
        )
        return done.stdout

    def background(self, script: str, address: str = OWN_ADDRESS) -> None:
        """Starts a program that runs until the test ends."""
        command = [*self.network.entrance(address), "bash", "-c", f"exec {script}"]
        program = self._cleanup.enter_context(
            subprocess.Popen(command, cwd=self._root / address, env=self._environment)
        )
        self._cleanup.callback(program.kill)

    def get(self, url: str, address: str = OWN_ADDRESS, body: bytes | None = None) -> str:
        """Returns the response to an HTTP request, or the error."""
        fetch = f'import urllib.request as r; print(r.urlopen("{url}", {body!r}).read().decode())'
        return self.run(f"python - <<'END'\n{fetch}\nEND", address)

    def metric(self, name: str, address: str) -> dict[str, int]:
        """Returns the series of a member's metric by their labels."""
        metrics = self.get("http://127.0.0.1:2381/metrics", address)
        return {labels: int(value) for labels, value in re.findall(rf"^{name}(\S.*) (\d+)$", metrics, re.MULTILINE)}

    def voters(self) -> set[str]:
        """Returns the names of the members that have a vote."""
        listed = self.run("keystead --profile cluster/admin member list")
        return set(re.findall(r"started, (\w+), .*, false$", listed, re.MULTILINE))

    def _close_terminals(self) -> None:
        for terminal in self._terminals.values():
            terminal.close()


def sections(page: str) -> dict[str, str]:
    """Splits a page of the manual at its headings."""
    parts = re.split(r"^#+ (?=[A-Z])", (REPOSITORY / "docs" / page).read_text(), flags=re.MULTILINE)
    return {part.partition("\n")[0]: part for part in parts}


def shifted(line: str, offset: int) -> str:
    """The line of the first host, for a later one."""
    return MEMBER.sub(lambda member: f"{member[1]}{int(member[2]) + offset}", line)
