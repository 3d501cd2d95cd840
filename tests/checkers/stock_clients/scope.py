"""The files, processes and threads of one run."""

import contextlib
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any


class Scope(contextlib.ExitStack):
    """Removes all of them at the end of its `with` block, except the logs."""

    def __init__(self, logs: Path) -> None:
        super().__init__()
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.logs = logs
        shutil.rmtree(logs, ignore_errors=True)
        logs.mkdir(parents=True)

    def spawn(self, log: str, *command: str | Path, **options: Any) -> subprocess.Popen[str]:
        with (self.logs / f"{log}.log").open("a") as output:
            options = {"stdout": output, "stderr": output} | options
            process = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *command], text=True, **options)
        self.callback(process.wait)
        self.callback(process.kill)
        return process

    def repeat(
        self, pause_secs: float, action: Callable[[], object], ignoring: type[Exception] = OSError
    ) -> Callable[..., None]:
        """Repeats `action` in a thread. Returns a function that stops it."""

        def loop() -> None:
            while not stopped.wait(pause_secs):
                with contextlib.suppress(ignoring):
                    action()

        def stop(*, wait: bool = True) -> None:
            stopped.set()
            thread.join(None if wait else 0)

        stopped, thread = threading.Event(), threading.Thread(target=loop)
        thread.start()
        return self.callback(stop)
