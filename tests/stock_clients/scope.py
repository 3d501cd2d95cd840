"""The files, processes and threads of one run."""

import contextlib
import subprocess
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any


class Scope(contextlib.ExitStack):
    """Removes all of them at the end of its `with` block. Commands run in its directory."""

    def __init__(self) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))

    def run(self, *command: str | Path) -> None:
        ran = subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=120)
        if ran.returncode:
            raise OSError(f"{command}: {ran.stdout}{ran.stderr}")

    def spawn(self, *command: str | Path, **options: Any) -> subprocess.Popen[str]:
        process = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *command], cwd=self.directory, text=True, **options)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def repeat(self, pause_secs: float, action: Callable[[], object]) -> Callable[[], None]:
        """Repeats `action` in a thread, also after an I/O error. Returns a function that stops it."""

        def loop() -> None:
            while not stopped.wait(pause_secs):
                with contextlib.suppress(OSError):
                    action()

        def stop() -> None:
            stopped.set()
            thread.join()

        stopped, thread = threading.Event(), threading.Thread(target=loop)
        thread.start()
        return self.callback(stop)
