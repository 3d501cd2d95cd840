"""Removes a running member's store from the page cache, and nothing else on the machine."""

import ctypes
import os
import sys
from pathlib import Path

from member import Member

# The same numbers on x86-64 and Arm.
PROCESS_MADVISE = 440
MADV_PAGEOUT = 21
# The system call takes less than 2 GiB at a time.
STEP_BYTES = 1 << 30
# Keystead locks LMDB's two meta pages through a mapping of at most this size, which cannot be paged out.
LOCKED_BYTES = 64 << 10
# The store's file in etcd and in Keystead.
STORE_FILES = ("member/snap/db", "**/data.mdb")

libc = ctypes.CDLL(None, use_errno=True)


def can_evict() -> bool:
    """Whether this process may page out another one, which needs CAP_SYS_NICE."""
    status = Path("/proc/self/status").read_text()
    return bool(int(status.split("CapEff:")[1].split()[0], 16) >> 23 & 1)


def evict(member: Member) -> None:
    """The kernel keeps pages that a process has mapped, so the member must lose them first."""
    files = [file.resolve() for pattern in STORE_FILES for file in member.directory.glob(pattern)]
    if not files:
        sys.exit(f"{member.name} has no store in {member.directory}")
    for file in files:
        try:
            with file.open("rb") as opened:
                os.fdatasync(opened)
                page_out(member.pid, file, os.fstat(opened.fileno()).st_size)
                os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        except FileNotFoundError:
            # A defragmentation has replaced it.
            continue


def page_out(pid: int, file: Path, size_bytes: int) -> None:
    process = os.pidfd_open(pid)
    try:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            if not line.endswith(f" {file}"):
                continue
            start, end = (int(address, 16) for address in line.split()[0].split("-"))
            if end - start <= LOCKED_BYTES:
                continue
            end = min(end, start + size_bytes)
            for step in range(start, end, STEP_BYTES):
                span = (ctypes.c_size_t * 2)(step, min(STEP_BYTES, end - step))
                if libc.syscall(PROCESS_MADVISE, process, span, ctypes.c_size_t(1), MADV_PAGEOUT, 0) < 0:
                    raise OSError(ctypes.get_errno(), f"process_madvise: {os.strerror(ctypes.get_errno())}")
    finally:
        os.close(process)
