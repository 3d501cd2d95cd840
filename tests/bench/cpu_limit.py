"""A CPU limit as a container has it. It needs root, and the cpu controller of cgroup v1 or v2."""

import contextlib
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from member import SKIPPED

CGROUPS = Path("/sys/fs/cgroup")
# The default of both versions.
PERIOD_MICROS = 100_000


class CpuLimit:
    def __init__(self, quota_file: Path, unlimited: str) -> None:
        self.quota_file = quota_file
        self.unlimited = unlimited

    def set(self, cores: float) -> None:
        """0 lifts the limit."""
        self.quota_file.write_text(str(round(cores * PERIOD_MICROS) or self.unlimited))

    def add(self, pid: int) -> None:
        self.quota_file.with_name("cgroup.procs").write_text(str(pid))


@contextlib.contextmanager
def cpu_limit() -> Iterator[CpuLimit]:
    """Its processes must exit before the block ends."""
    is_v1 = (CGROUPS / "cpu").is_dir()
    try:
        group = Path(tempfile.mkdtemp(prefix="keystead-bench-", dir=CGROUPS / "cpu" if is_v1 else CGROUPS))
    except OSError as error:
        print(f"skipped: cannot create a cgroup: {error}")
        sys.exit(SKIPPED)
    try:
        # The highest weight keeps other work on the machine from taking the CPU that the limit allows.
        (group / ("cpu.shares" if is_v1 else "cpu.weight")).write_text("100000" if is_v1 else "10000")
        yield CpuLimit(group / "cpu.cfs_quota_us", "-1") if is_v1 else CpuLimit(group / "cpu.max", "max")
    finally:
        group.rmdir()
