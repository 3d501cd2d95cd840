"""`keystead backup run` with links to all clusters, and the check that its lag tells the truth."""

import re
import shutil
import subprocess
import time
from math import inf
from pathlib import Path

from cluster import Cluster
from ledger import NO_LAG, BrokenRule, Ledger, Write
from programs import Machine, keystead, metric, run
from testbed import free_port

NAME = "agent"
# How much older than its lag a backup may be: a feed confirms twice a second that it has everything.
SLACK_SECS = 2


class BackupAgent:
    def __init__(self, machine: Machine, clusters: list[Cluster], ledger: Ledger) -> None:
        self.place = machine.directory / "backup"
        self.links = [machine.relay(cluster.endpoint) for cluster in clusters]
        self._port = free_port()
        self._machine = machine
        self._ledger = ledger
        self._process: subprocess.Popen[str] | None = None
        # Serves what a restore gives, and has no other part in the run.
        self._trial = Cluster("trial", machine)
        # The flags that name the first state that was restored.
        self._oldest: list[str] = []

    @property
    def runs(self) -> bool:
        """It may refuse a cluster at its start, which is one way to say that it cannot follow."""
        return self._process is not None and self._process.poll() is None

    def start(self) -> None:
        if not self.runs:
            endpoints = ",".join(link.address for link in self.links)
            flags = [f"--http=127.0.0.1:{self._port}", "--snapshot-interval=15s"]
            command = keystead(f"--endpoints={endpoints}", "backup", "run", self.place, *flags)
            self._process = self._machine.serve(NAME, command)

    def kill(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()

    def cut(self) -> None:
        for link in self.links:
            link.set("refuse")

    def heal(self) -> None:
        for link in self.links:
            link.heal()

    def empty(self) -> None:
        for entry in self.place.glob("*"):
            shutil.rmtree(entry, ignore_errors=True)
        self._oldest = []

    def lag_secs(self) -> float:
        lag = metric(self._port, "keystead_backup_lag_seconds")
        return inf if lag is None else lag

    def staleness(self) -> str | None:
        """Restores the backup, and says in what way it is older than its lag."""
        promised = time.monotonic() - self.lag_secs() - SLACK_SECS
        due = [write for write in self._ledger.writes[1:] if write.committed < promised]
        if not due:
            return None
        restored = self._restore()
        if isinstance(restored, str):
            return f"the lag promises {due[-1]}, but the restore fails: {restored}"
        # Of two primaries either may be recorded, as long as it passes its health check.
        is_outdated = restored.newest_until < promised and due[-1].committed > restored.committed
        return f"the lag promises {due[-1]}, but a restore gives {restored}" if is_outdated else None

    def check_retention(self) -> None:
        """No run lasts as long as the retention, whatever the clock says."""
        if self._oldest:
            file = self._machine.directory / "oldest.db"
            restore = run(keystead("backup", "restore", self.place, *self._oldest, "--snapshot-file", file))
            file.unlink(missing_ok=True)
            if restore.returncode:
                raise BrokenRule(NO_LAG, f"the state of {' '.join(self._oldest)} is gone: {restore.stderr}")

    def restore(self, *flags: str) -> subprocess.CompletedProcess[str]:
        return restore_newest(self.place, *flags)

    def _restore(self) -> Write | str:
        """Returns the restored write, or the error."""
        trial = self._trial
        restore = self.restore(*trial.member_flags)
        try:
            if restore.returncode:
                return restore.stderr.strip()
            trial.start()
            health, state = trial.health(), trial.read()
        finally:
            trial.erase()
        if health != "healthy" or state is None:
            raise BrokenRule(NO_LAG, f"a restored member does not serve: {health}")
        if not self._oldest:
            chain, revision = re.findall(r"chain (\w+) up to revision (\d+)", restore.stderr)[0]
            self._oldest = ["--chain", chain, "--revision", revision]
        return self._ledger.identify(state, "the backup", NO_LAG)


def restore_newest(place: Path, *flags: object) -> subprocess.CompletedProcess[str]:
    """Restores the newest state. If a chain must be chosen, it takes the one that the refusal lists first."""
    command = keystead("backup", "restore", place, *flags)
    restore = run(command)
    choice = re.search(r"--chain (\w+) (?: ends with|restores)", restore.stderr)
    return run([*command, "--chain", choice[1]]) if choice else restore
