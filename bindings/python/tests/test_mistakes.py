"""Mistakes that would leave a program without its lock, or waiting for itself, are reported."""

import asyncio
import contextlib
import inspect
import operator
import subprocess
import sys
import threading
import tomllib
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import REPOSITORY, until

import keystead

pytestmark = pytest.mark.filterwarnings("error:the caller already holds")

TAKE = {
    "lock": lambda client: client.lock("x").lock(),
    "try_lock": lambda client: client.try_lock("x"),
    "write": lambda client: client.rwlock("x").write(),
    "permit": lambda client: client.semaphore("x", 2).try_acquire(),
    "campaign": lambda client: client.election("x").campaign("me"),
    "register": lambda client: client.register("x", "10.0.0.1:80"),
    "session": lambda client: client.session(60),
}


@pytest.fixture
def member(keystead_member):
    return keystead_member


def lines(warned):
    """The lines of this file that were warned about. The garbage of other tests may warn meanwhile."""
    return [each.lineno for each in warned if each.filename == __file__]


@pytest.mark.parametrize("name", TAKE)
def test_a_result_that_is_not_kept_warns_where_it_was_acquired(face, client, other, name):
    with pytest.warns(keystead.DroppedWarning, match="no reference to it is left") as warned:
        face.do(TAKE[name](client))
    assert lines(warned) == [TAKE[name].__code__.co_firstlineno]
    until(lambda: not other.range(prefix="x/").kvs, "release")


@pytest.mark.parametrize("name", TAKE)
def test_what_has_ended_is_dropped_without_a_warning(other, name, recwarn):
    with TAKE[name](other):
        pass
    kept = TAKE[name](other)
    other.close()
    del kept
    assert not lines(recwarn)


def test_a_session_that_a_lock_keeps_is_dropped_without_a_warning(other, recwarn):
    with other.lock("x", session=other.session(60)) as guard:
        guard.put("k", "v")
    assert not lines(recwarn)


def test_a_lock_object_that_is_dropped_after_acquire_warns(other):
    with pytest.warns(keystead.DroppedWarning, match="the lock b'x' is released"):
        other.lock("x").acquire()


def test_a_block_that_asks_for_its_own_lock_raises_deadlock(other):
    line = inspect.currentframe().f_lineno + 1
    with other.lock("a/x") as guard:
        with pytest.raises(keystead.Deadlock, match=f"holds the lock 'a/x', taken at {__file__}:{line},"):
            other.lock("a/x").lock()
        with pytest.raises(keystead.LockTimeout):
            other.lock("a/x").lock(timeout="10ms")
        with other.namespace("b/").lock("a/x"):
            assert guard.held
    with pytest.raises(keystead.Deadlock), other.lock("x"), other.lock("x"):
        pass
    assert other.locks() == []


def test_a_block_whose_key_was_deleted_may_ask_again(other):
    with contextlib.suppress(keystead.LockLost), other.lock("x") as lost:
        other.delete(lost.key)
        with other.lock("x") as guard:
            guard.put("k", "v")
    assert other.get("k")


def test_every_form_of_a_block_raises_deadlock(other):
    lock, table, permits = other.lock("x"), other.rwlock("table"), other.semaphore("permits", 2)

    @lock
    def recursive():
        recursive()

    @contextlib.contextmanager
    def wrapped():
        with lock:
            yield

    with pytest.raises(keystead.Deadlock):
        recursive()
    with wrapped(), pytest.raises(keystead.Deadlock), wrapped():
        pass
    lock.acquire()
    with pytest.raises(keystead.Deadlock):
        lock.acquire()
    lock.release()
    with table.read(), table.read(), pytest.raises(keystead.Deadlock):
        table.write()
    with table.write(), pytest.raises(keystead.Deadlock):
        table.read()
    with permits.acquire(), permits.acquire(), pytest.raises(keystead.Deadlock):
        permits.acquire()
    with other.election("e").campaign("me"), pytest.raises(keystead.Deadlock):
        other.election("e").campaign("me")


async def test_a_task_may_wait_for_its_creator_but_not_for_itself(other):
    lock = other.aio.lock("x")
    async with lock:
        with pytest.raises(keystead.Deadlock):
            await lock.lock()
        waiting = asyncio.create_task(lock.lock())
        while len(other.range(prefix="x/")) < 2 and not waiting.done():
            await asyncio.sleep(0.01)
    await (await waiting).unlock()


def release_when_awaited(client, release):
    def work():
        until(lambda: len(client.range(prefix="x/")) == 2, "waiter")
        release()

    thread = threading.Thread(target=work)
    thread.start()
    return thread


def test_a_guard_that_may_have_been_handed_on_only_warns(other):
    guard = other.lock("x").lock()
    releasing = release_when_awaited(other, guard.unlock)
    with pytest.warns(RuntimeWarning, match="would wait for itself unless"), other.lock("x"):
        releasing.join()


def test_the_thread_of_a_pool_may_wait_for_its_earlier_job(other):
    lock = other.lock("x")
    with ThreadPoolExecutor(1) as pool:
        pool.submit(lock.acquire).result()
        releasing = release_when_awaited(other, lock.release)
        assert pool.submit(lock.acquire).result()
    releasing.join()
    lock.release()


@pytest.mark.parametrize("name", ["lock", "write", "campaign"])
async def test_a_blocking_call_for_the_lock_of_another_task_raises_deadlock(other, name):
    async def view():
        with TAKE[name](other):
            await asyncio.sleep(0)

    first, second = await asyncio.gather(view(), view(), return_exceptions=True)
    assert first is None and isinstance(second, keystead.Deadlock) and "another task" in str(second)
    async with TAKE[name](other.aio):
        with pytest.raises(keystead.Deadlock):
            await asyncio.create_task(view())


async def test_a_blocking_call_that_has_to_wait_on_an_event_loop_warns(other):
    guard = await asyncio.to_thread(other.lock("x").lock)
    releasing = release_when_awaited(other, guard.unlock)
    with pytest.warns(RuntimeWarning, match="blocks the event loop") as warned, other.lock("x"), other.lock("free"):
        releasing.join()
    assert len(lines(warned)) == 1


def test_a_call_outside_asyncio_names_what_it_needs(other):
    client = other.aio
    for call in [
        client.get("k"),
        client.lock("x").__aenter__(),
        client.register("s", "a:1", check=print),
        client.job("j", every="1h").run_in_thread(print),
    ]:
        # This is how trio and curio start a coroutine.
        with pytest.raises(RuntimeError, match="needs a running event loop of asyncio"):
            call.send(None)


MISTAKES = """
import sys, keystead
client = keystead.Client(sys.argv[1], namespace=sys.argv[2], lazy=True, deadline=60)
client.put("orders/1042", "x")
for _ in range(2):
    client.register("a", "a:1", check=keystead.Check(lambda: typo, timeout=60)).withdraw()
    client.register("a", "a:1", check=lambda: False).withdraw()
    client.register("a", "0.0.0.0:80").withdraw()
    client.register("a/", "a:1").withdraw()
    client.try_lock("orders")
"""


def test_each_mistake_reaches_stderr_once_without_logging(member, prefix):
    command = [sys.executable, "-c", MISTAKES, member.endpoint, prefix]
    stderr = subprocess.run(command, capture_output=True, text=True, check=True, timeout=180).stderr
    assert [stderr.count(it) for it in ["NameError", "0.0.0.0:80", "with a slash", "orders/1042"]] == [1] * 4, stderr
    assert stderr.count("keystead: ") == 4, stderr


@pytest.mark.parametrize("timeout", [0, "10ms"])
def test_a_timeout_names_the_data_key_that_blocks_the_lock(other, timeout):
    other.put("orders/1042", "x")
    with pytest.raises(keystead.LockTimeout, match='the key "orders/1042"'):
        other.lock("orders").lock(timeout)
    other.delete("orders/1042")
    with other.lock("orders"), pytest.raises(keystead.LockTimeout, match=r"is already held$"):
        other.lock("orders").lock(0)


def test_a_candidate_reports_the_exception_of_its_function(other):
    with other.election("e").lead("me", lambda *_: 1 / 0) as candidate:
        until(lambda: (error := candidate.error) and isinstance(error.__cause__, ZeroDivisionError), "error")


def test_a_key_outside_a_cache_is_reported_with_the_cached_range(other):
    with other.cache(prefix="config/") as cache, pytest.raises(keystead.InvalidArgument) as raised:
        cache.get("color")
    assert 'it has the prefix "config/", not the key "color"; pass whole keys' in str(raised.value)


@pytest.mark.parametrize("make", [lambda it: it.lock("x"), lambda it: it.rwlock("x"), lambda it: it.semaphore("x", 1)])
def test_a_lock_that_is_tested_and_never_acquired_warns(client, make):
    with pytest.warns(RuntimeWarning, match="was tested but never acquired") as warned:
        bool(make(client))
    assert lines(warned) == [inspect.currentframe().f_lineno - 1]


def test_an_optional_lock_is_tested_without_a_warning(other, recwarn):
    lock = other.lock("x")
    if lock:
        lock.acquire()
    if lock:
        lock.release()
    del lock
    assert not lines(recwarn)


def test_a_timeout_in_the_place_of_blocking_warns(other):
    lock = other.lock("x")
    with pytest.warns(RuntimeWarning, match="pass timeout=2"):
        assert lock.acquire(2)
    lock.release()


def test_the_names_of_other_libraries_lead_to_ours(client):
    with pytest.raises(AttributeError, match=r"use range\(prefix="):
        client.get_prefix("a/")
    with pytest.raises(TypeError, match="use endpoints="):
        type(client)(host="localhost")
    with pytest.raises(TypeError, match="use deadline="):
        type(client)(timeout=3)
    with pytest.raises(TypeError, match="use timeout="):
        client.lock("x", blocking_timeout=3)
    for advice in keystead._foreign_names.METHODS.values():
        assert callable(operator.attrgetter(advice.partition("(")[0])(client))


def test_the_package_has_its_version():
    workspace = tomllib.loads((REPOSITORY / "Cargo.toml").read_text())["workspace"]
    assert keystead.__version__ == workspace["package"]["version"]
