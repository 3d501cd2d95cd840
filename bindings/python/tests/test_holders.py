"""A holder is told of a loss, keeps its lock for as long as its work goes on, and is not released by another caller."""

import asyncio
import contextlib
import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import until

import keystead
import keystead_server

TAKE = {
    "lock": lambda client, timeout=None: client.lock("x").lock(timeout),
    "write": lambda client, timeout=None: client.rwlock("x").write(timeout),
    "permit": lambda client, timeout=None: client.semaphore("x", 1).acquire(timeout),
    "campaign": lambda client, timeout=None: client.election("x").campaign("me", timeout),
}
every_kind = pytest.mark.parametrize("take", TAKE.values(), ids=TAKE)


@pytest.fixture
def member(keystead_member):
    return keystead_member


@pytest.fixture
def take_away(member, prefix):
    """Starts an operator's release of the lock "x", with more grace than a test lasts."""
    binary = os.environ.get("KEYSTEAD_BIN") or keystead_server.find_keystead()
    command = [binary, "--endpoints", member.endpoint, "lock", "--release", f"{prefix}x", "--grace", "20m"]
    with contextlib.ExitStack() as started:

        def start():
            operator = started.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
            started.callback(operator.kill)
            return operator

        yield start


class Work:
    """A function for a thread, which runs until the test ends it."""

    def __init__(self):
        self.held, self.end = None, threading.Event()

    def __call__(self, held):
        self.held = held
        self.end.wait(60)

    async def began(self):
        while self.held is None:
            await asyncio.sleep(0.01)


def test_a_holder_is_told_when_its_key_is_deleted(face, client, other):
    guards = [face.do(take(client.namespace(f"{name}/"))) for name, take in TAKE.items()]
    other.delete(prefix="")
    assert [(face.do(guard.lost(60)), guard.held) for guard in guards] == [("revoked", False)] * len(TAKE)


def test_a_run_is_told_when_it_is_lost(other):
    passed = []
    with pytest.raises(keystead.LockLost), other.job("report", every="1h") as run:
        run.check()
        passed.append("while held")
        other.delete("__jobs/report")
        until(lambda: not run.held, "loss")
        run.check()
        passed.append("after the loss")
    assert passed == ["while held"]


async def test_the_body_of_a_lost_run_is_cancelled(other):
    with pytest.raises(keystead.LockLost):
        async with other.aio.job("report", every="1h"):
            other.delete("__jobs/report")
            await asyncio.sleep(60)
    assert asyncio.current_task().cancelling() == 0


def test_an_outage_does_not_read_as_busy():
    async def acquire(client):
        return await client.aio.lock("x").acquire(timeout=0.1)

    attempts = [lambda client, take=take: take(client, 0.1) for take in TAKE.values()]
    attempts += [lambda client: client.lock("x").acquire(timeout=0.1), lambda client: asyncio.run(acquire(client))]
    with keystead.Server() as server, server.client() as client, ThreadPoolExecutor(len(attempts)) as pool:
        server.kill()
        failures = [call.exception() for call in [pool.submit(attempt, client) for attempt in attempts]]
    assert [type(failure) for failure in failures] == [keystead.Unavailable] * len(attempts)


def test_a_lock_that_is_taken_away_is_handed_over_at_the_end_of_its_block(other, take_away):
    with pytest.raises(keystead.LockLost), other.lock("x") as guard:
        operator = take_away()
        assert guard.lost(60) == "revoked" and other.get(guard.key)
    assert operator.wait(60) == 0 and other.locks() == []


async def test_a_cancelled_body_cleans_up_before_its_lock_is_handed_over(other, take_away):
    with pytest.raises(keystead.LockLost):
        async with other.aio.lock("x") as guard:
            operator = take_away()
            try:
                await asyncio.sleep(60)
            finally:
                assert await other.aio.get(guard.key)
    assert operator.wait(60) == 0


@every_kind
async def test_a_function_on_a_thread_keeps_its_lock(other, take):
    async def hold():
        async with take(other.aio) as guard:
            await guard.run_in_thread(work)

    work = Work()
    task = asyncio.create_task(hold())
    await work.began()
    task.cancel()
    await asyncio.wait([task])
    work.held.put("data", "written after the cancellation")
    work.end.set()
    until(lambda: other.locks() == [], "release")


async def test_a_lock_runs_a_function_on_a_thread(other, take_away):
    lock = other.aio.lock("x")
    assert await lock.run_in_thread(lambda guard, value: guard.put("k", value) and value, "v") == "v"
    with pytest.raises(ZeroDivisionError):
        await lock.run_in_thread(lambda _: 1 / 0)
    assert other.locks() == []

    work = Work()
    task = asyncio.create_task(lock.run_in_thread(work))
    await work.began()
    operator = take_away()
    with pytest.raises(keystead.LockLost):
        await task
    assert not work.held.held and other.get(work.held.key)
    work.end.set()
    assert operator.wait(60) == 0


async def test_a_function_on_a_thread_keeps_its_run(other):
    job, work = other.aio.job("report", every="1h"), Work()
    task = asyncio.create_task(job.run_in_thread(work))
    await work.began()
    task.cancel()
    await asyncio.wait([task])
    assert work.held.held and await job.run_in_thread(pytest.fail) is None
    work.end.set()
    until(lambda: other.jobs()[0].exit_code == 0, "result")


@pytest.mark.parametrize("manager", [lambda client: client.lock("x"), lambda client: client.job("x", every="1h")])
async def test_a_cancelled_block_warns_of_the_thread_that_it_leaves(other, manager):
    async def hold():
        async with manager(other.aio) as held:
            await asyncio.to_thread(work, held)

    work = Work()
    task = asyncio.create_task(hold())
    await work.began()
    task.cancel()
    with pytest.warns(RuntimeWarning, match="use `run_in_thread`"):
        await asyncio.wait([task])
    work.end.set()


def careless(lock):
    try:
        lock.acquire(blocking=False)
    finally:
        lock.release()


def test_a_thread_cannot_release_the_lock_under_another(other):
    lock = other.lock("x")
    with ThreadPoolExecutor(1) as pool:
        with lock as guard:
            for stray in [pool.submit(careless, lock), pool.submit(lock.release)]:
                assert isinstance(stray.exception(), RuntimeError)
            guard.put("k", "v")
        lock.acquire()
        assert isinstance(pool.submit(careless, lock).exception(), RuntimeError) and other.locks()
        pool.submit(lock.release).result()
    assert other.locks() == []


async def test_a_task_cannot_release_the_lock_under_another(other):
    async def impatient():
        try:
            await asyncio.wait_for(lock.acquire(), 0.01)
        finally:
            await lock.release()

    lock = other.aio.lock("x")
    await lock.acquire()
    with pytest.raises(RuntimeError):
        await asyncio.create_task(impatient())
    await lock.release()
    async with lock:
        with pytest.raises(RuntimeError):
            await asyncio.create_task(impatient())


def test_a_lock_that_was_handed_on_is_released_after_a_failed_attempt(other):
    lock = other.lock("x")
    acquiring = threading.Thread(target=lock.acquire)
    acquiring.start()
    acquiring.join()
    careless(lock)
    assert other.locks() == []


def test_a_block_may_give_its_lock_up_but_not_that_of_the_next_holder(other):
    lock = other.lock("x")
    with lock:
        lock.release()
        lock.acquire()
    assert other.locks() == []
    with ThreadPoolExecutor(1) as pool, pytest.raises(RuntimeError), lock:
        lock.release()
        guard = pool.submit(lock.__enter__).result()
    guard.put("k", "v")
    guard.unlock()
