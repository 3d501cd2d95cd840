"""The continuous backup of the reference deployment, and the check that it has continued after a recovery."""

import re
import subprocess
from pathlib import Path
from uuid import uuid4

from backup_agent import restore_newest
from histories import Histories
from ledger import BACKED_UP, BrokenRule
from programs import TIMEOUT_SECS, run

# What the agent logs if the cluster does not descend from the one in its location.
REFUSAL = re.compile("its own directory or prefix|no endpoint belongs to the current primary")


class RecoveryBackup:
    def __init__(self, world: Histories) -> None:
        # Whether the cluster may have data that do not descend from the backup. Only then may it need a new location.
        self.may_be_unrelated = False
        self._world = world
        self._directory = world.machine.directory
        self._place = self._directory / "backup"
        self._log = self._directory / "agent.log"
        self._process: subprocess.Popen[str] | None = None
        self._endpoints = ""

    def start(self) -> None:
        """Starts the agent if it has exited, and restarts it if the addresses have changed."""
        deployment = self._world.deployment
        endpoints = ",".join(host.endpoint for host in self._world.hosts)
        if not self._process or self._process.poll() is not None or endpoints != self._endpoints:
            self._stop()
            self._process = self._world.machine.serve("agent", deployment.as_admin("backup", "run", self._place))
            self._endpoints = endpoints

    def check(self) -> None:
        """Writes a key, and waits until a restore has it."""
        world, marker, file = self._world, uuid4().hex, self._directory / "trial.db"
        self.start()
        world.expect(lambda: world.record(run(world.deployment.as_admin("put", "marker", marker))), "no write succeeds")

        def is_stored() -> bool:
            world.wait(lambda: False, 1)
            if self.extract(file).returncode == 0 and marker.encode() in file.read_bytes():
                return True
            if self.may_be_unrelated and REFUSAL.search(self._log.read_text()):
                self._change_location()
            self.start()
            return False

        if not world.wait(is_stored, TIMEOUT_SECS):
            raise BrokenRule(
                BACKED_UP, f"a restore lacks a new write, and the agent logs: {self._log.read_text()[-600:]}"
            )
        self.may_be_unrelated = False
        world.counts["restorable backups"] += 1

    def extract(self, file: Path) -> subprocess.CompletedProcess[str]:
        """Writes the newest state to a snapshot file."""
        file.unlink(missing_ok=True)
        return restore_newest(self._place, "--snapshot-file", file)

    def _change_location(self) -> None:
        self._stop()
        self._log.rename(self._place.with_suffix(".log"))
        self._place = self._place.with_name(f"{self._place.name}+")
        self._world.note("    the backup continues in a new location")
        self._world.counts["new backup locations"] += 1

    def _stop(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()
