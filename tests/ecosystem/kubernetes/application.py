"""Starts application.yaml, and checks that it keeps its locks and its writes."""

import contextlib
import itertools
import time
from collections.abc import Iterator

from release import Release, get, run, wait_until

LOCKS = 30


def acknowledged_writes() -> dict[int, float]:
    """The application's writes so far, with the time at which each began."""
    lines = (line.split() for line in run("kubectl logs application").splitlines())
    return {int(words[0]): float(words[1]) for words in lines if len(words) == 2 and words[0].isdigit()}


def start_application(release: Release) -> None:
    run("kubectl create --filename application.yaml")
    wait_until("the application has its locks", lambda: has_written(1) and len(lock_keys(release)) == LOCKS)


def has_written(count: int) -> bool:
    assert get("pod application")["status"]["phase"] != "Failed", "the application lost a lock"
    return len(acknowledged_writes()) >= count


def lock_keys(release: Release) -> list[str]:
    return release.keystead("get app/lock/ --prefix --keys-only").split()


@contextlib.contextmanager
def step(title: str, release: Release, members: int) -> Iterator[None]:
    """Checks that the cluster recovers from the block, and that the application keeps its locks and its writes."""
    print(title)
    began, locks, earlier = time.monotonic(), lock_keys(release), len(acknowledged_writes())
    yield
    release.wait_for_members(members)
    goal = len(acknowledged_writes()) + 3
    wait_until("the application writes again", lambda: has_written(goal))
    writes = acknowledged_writes()
    release.assert_has(set(writes))
    assert lock_keys(release) == locks, "a lock has expired"
    pause = max(later - first for first, later in itertools.pairwise(list(writes.values())[earlier - 1 :]))
    print(f"  took {time.monotonic() - began:.0f} s; the longest pause between two writes was {pause:.1f} s")
