"""The examples of docs/patterns.md keep the promises of that page."""

import contextlib
import signal
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from snippets import REPOSITORY, code_blocks, promised_output
from terminal import TIMEOUT_SECS
from testbed import until

import keystead

PAGE = (REPOSITORY / "docs/patterns.md").read_text()
CONCURRENCY, WORKER_ID, OTHER_PROCESS, SHARDS, INDEXER = code_blocks("python", PAGE)


def run(code: str, client: keystead.Client, capsys: pytest.CaptureFixture[str]) -> dict[str, Any]:
    """Runs a snippet, and returns what it defines."""
    names = {"keystead": keystead, "client": client}
    exec(code, names)
    assert capsys.readouterr().out == promised_output(code)
    return names


def test_a_fourth_export_waits(keystead_client: keystead.Client, capsys: pytest.CaptureFixture[str]) -> None:
    export = run(CONCURRENCY, keystead_client, capsys)["export"]
    # With a higher limit here, only that of the example can make it wait.
    others = keystead_client.semaphore("app/semaphores/exports", 9)
    with ThreadPoolExecutor() as pool, others.acquire(), others.acquire():
        with others.acquire():
            fourth = pool.submit(export, "e")
            until(lambda: fourth.done() or keystead_client.locks()[0].waiters)
            assert not fourth.done()
        assert fourth.result(TIMEOUT_SECS) == "e.csv"


def test_worker_ids_are_unique_and_reused(keystead_client: keystead.Client, capsys: pytest.CaptureFixture[str]) -> None:
    take = run(WORKER_ID, keystead_client, capsys)["take_worker_id"]
    with ThreadPoolExecutor() as pool:
        guards = dict(pool.map(take, [12] * 12))
    assert sorted(guards) == list(range(12))
    with pytest.raises(RuntimeError, match="in use"):
        take(12)

    guards[1].unlock()
    number, guards[1] = take(12)
    assert number == 1
    for guard in guards.values():
        guard.unlock()


def test_a_task_releases_only_the_lock_of_its_own_request(
    keystead_client: keystead.Client, capsys: pytest.CaptureFixture[str]
) -> None:
    names = run(OTHER_PROCESS, keystead_client, capsys)
    take, task = names["take"], names["task"]
    earlier = set(keystead_client.leases())
    expired = take("export")
    assert take("export") is None
    assert set(keystead_client.leases()) - earlier == {expired}

    keystead_client.revoke(expired)
    current = take("export")
    with pytest.raises(keystead.LeaseNotFound):
        task(expired)
    assert take("export") is None
    task(current)
    assert take("export")


class Indexers:
    """Instances of the page's indexer, which append their output to one log."""

    def __init__(self, directory: Path, cleanup: contextlib.ExitStack) -> None:
        self._directory, self._cleanup = directory, cleanup
        self._server = cleanup.enter_context(keystead.Server())
        self.client = cleanup.enter_context(self._server.client(namespace="app/", deadline=TIMEOUT_SECS))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self._log = cleanup.enter_context((directory / "log").open("a"))
        (directory / "shards.py").write_text(SHARDS)
        # Work that is slow to stop would overlap with that of the next owner if its shard were released early.
        before, after = INDEXER.split("finally:\n")
        (directory / "indexer.py").write_text(f"{before}finally:\n            await asyncio.sleep(0.5)\n{after}")

    def start(self, name: str) -> None:
        command, environment = [sys.executable, "indexer.py", name], {"ETCDCTL_ENDPOINTS": self._server.endpoint}
        process = subprocess.Popen(command, cwd=self._directory, env=environment, stdout=self._log)
        self.processes[name] = self._cleanup.enter_context(process)
        self._cleanup.callback(process.kill)

    def log(self) -> list[list[str]]:
        return [line.split() for line in (self._directory / "log").read_text().split("\n")[:-1]]

    def settle(self, **quotas: int) -> set[tuple[str, str]]:
        """Waits until each shard has one owner that works on it, with these quotas. Returns the owners and shards."""

        def settled() -> set[tuple[str, str]] | None:
            owners = {(kv.text, kv.key.decode().split("/")[2]) for kv in self.client.range(prefix="indexer/owners/")}
            is_complete = {int(shard) for _, shard in owners} == set(range(sum(quotas.values())))
            is_even = Counter(name for name, _ in owners) == quotas
            latest = {(name, shard): event for name, event, shard in self.log()}
            return owners if is_complete and is_even and all(latest.get(it) == "starts" for it in owners) else None

        return until(settled, f"the quotas {quotas}")

    def check_progress(self) -> None:
        """Every shard advances, and no former owner has written a position, which would repeat one."""
        now = self.client.put("now", "").header.revision
        until(lambda: sum(kv.mod_revision > now for kv in self.client.range(prefix="positions/")) == 10, "progress")
        assert [kv for kv in self.client.range(prefix="positions/") if int(kv.text) != kv.version] == []


@pytest.fixture
def indexers(tmp_path: Path) -> Iterator[Indexers]:
    with contextlib.ExitStack() as cleanup:
        yield Indexers(tmp_path, cleanup)


def test_shards_stay_divided_through_a_deployment_a_kill_and_a_pause(indexers: Indexers) -> None:
    indexers.client.put("indexer/count", "10")
    indexers.start("a")
    indexers.settle(a=10)
    indexers.start("b")
    indexers.settle(a=5, b=5)

    for old, other, new in ("abc", "bcd"):
        indexers.start(new)
        before = indexers.settle(**{old: 4, other: 3, new: 3})
        indexers.processes[old].terminate()
        assert indexers.processes[old].wait(TIMEOUT_SECS) == 0
        assert [kv for kv in indexers.client.range(prefix="indexer/owners/") if kv.text == old] == []
        assert {name for name, _ in before - indexers.settle(**{other: 5, new: 5})} == {old}
    for shard in "0123456789":
        events = [event for _, event, logged in indexers.log() if logged == shard]
        assert events == ["starts", "stops"] * (len(events) // 2) + ["starts"], "two instances worked on one shard"

    # Both faults at once, to wait for only one TTL.
    indexers.start("e")
    indexers.settle(c=4, d=3, e=3)
    indexers.processes["c"].kill()
    indexers.processes["d"].send_signal(signal.SIGSTOP)
    indexers.settle(e=10)
    indexers.check_progress()
    indexers.processes["d"].send_signal(signal.SIGCONT)
    indexers.settle(d=5, e=5)
    indexers.check_progress()

    indexers.client.put("indexer/count", "3")
    indexers.settle(e=2, d=1)
