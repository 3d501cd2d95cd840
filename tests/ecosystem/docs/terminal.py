"""A terminal with a shell, in which a test types as a reader would and expects what a page shows."""

import contextlib
import os
import queue
import re
import signal
import subprocess
import threading
import time
from collections.abc import Sequence
from pathlib import Path

# Far above the longest wait of a page, which is a lease of ten seconds.
TIMEOUT_SECS = 120
PROMPT = "$"
# A line that stands for any output without an error.
OMISSION = "..."
# What a page shows for a key, and what the key sends.
KEYS = {"^C": b"\x03", "^Z": b"\x1a", "⏎": b"\n"}
# The echo of a key that sends a signal may come before or after the program's reaction.
COLOUR_OR_ECHO = re.compile(r"\x1b\[[0-9;]*m|\^[CZ]")
# A member on a busy machine warns of its slow disk at any time.
WARNING = re.compile(r"\d{4}-\d\d-\d\dT\S+\s+WARN .*\n")


class Terminal:
    """Compares word by word, because shells differ in the blanks and empty lines around their messages.

    `shown_as` maps texts of this run, such as a port, to those that the page shows in their place. `entrance` are the
    words that run the shell on another host.
    """

    def __init__(
        self, directory: Path, environment: dict[str, str], shown_as: dict[str, str], entrance: Sequence[str] = ()
    ) -> None:
        self._shown_as = shown_as
        self._output = b""
        self._expected: list[str] = []
        self._is_skipping = False
        self._descriptor, device = os.openpty()
        # A script's background jobs ignore Ctrl-C, and the shell would inherit that from tests/run.
        self._shell = subprocess.Popen(
            [*entrance, "env", "--default-signal", "setsid", "--ctty", "bash", "--norc", "--noediting", "-i"],
            stdin=device,
            stdout=device,
            stderr=device,
            cwd=directory,
            env=environment | {"PS1": f"{PROMPT} ", "HISTFILE": ""},
        )
        os.close(device)
        self._arrived: queue.SimpleQueue[bytes] = queue.SimpleQueue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def follow(self, line: str) -> None:
        """Presses the key, types the command or waits for the output that this line of a page shows."""
        if line in KEYS:
            os.write(self._descriptor, KEYS[line])
        elif line == OMISSION:
            self._is_skipping = True
        elif line.startswith(f"{PROMPT} "):
            command = line.removeprefix(f"{PROMPT} ")
            self.wait_for_prompt()
            os.write(self._descriptor, f"{command}\n".encode())
            self._expect(command)
        else:
            self._expect(line)

    def wait_for_prompt(self) -> None:
        """Waits until the last command has ended. Fails if it printed more than was expected."""
        if self._expected[-1:] != [PROMPT]:
            self._expect(PROMPT)

    def close(self) -> None:
        """Kills the shell and all that it started. They are the processes of its session."""
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(ProcessLookupError, PermissionError):
                if os.getsid(int(process.name)) == self._shell.pid:
                    os.kill(int(process.name), signal.SIGKILL)
        self._shell.kill()
        self._shell.wait(TIMEOUT_SECS)
        self._reader.join(TIMEOUT_SECS)
        os.close(self._descriptor)

    def _read(self) -> None:
        """Reads all the time, because a member stops while its terminal is full. Ends with the last process."""
        with contextlib.suppress(OSError):
            while output := os.read(self._descriptor, 4096):
                self._arrived.put(output)

    def _skip_to(self, words: list[str]) -> None:
        deadline = time.monotonic() + TIMEOUT_SECS
        while True:
            rest = (screen := self._screen()).split()[len(self._expected) :]
            for index, word in enumerate(rest):
                if rest[index : index + len(words)] == words:
                    self._expected += rest[:index]
                    self._is_skipping = False
                    return
                assert word != "Error:" or words[0] == word, f"the omitted output has an error:\n{screen}"
            left = deadline - time.monotonic()
            assert left > 0, f"expected {' '.join(words)!r}, but the terminal shows:\n{screen}"
            with contextlib.suppress(queue.Empty):
                self._output += self._arrived.get(timeout=left)

    def _expect(self, text: str) -> None:
        if self._is_skipping:
            self._skip_to(text.split())
        self._expected += text.split()
        deadline = time.monotonic() + TIMEOUT_SECS
        while (screen := self._screen()).split()[: len(self._expected)] != self._expected:
            problem = f"expected {text!r}, but the terminal shows:\n{screen}"
            # The last line may still grow.
            finished = screen.rpartition("\n")[0].split()
            assert finished == self._expected[: len(finished)], problem
            left = deadline - time.monotonic()
            assert left > 0, problem
            with contextlib.suppress(queue.Empty):
                self._output += self._arrived.get(timeout=left)

    def _screen(self) -> str:
        screen = WARNING.sub("", COLOUR_OR_ECHO.sub("", self._output.decode(errors="replace")))
        for actual, shown in self._shown_as.items():
            screen = screen.replace(actual, shown)
        return screen
