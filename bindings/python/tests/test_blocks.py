"""A block releases what it acquired: on whichever thread or task it ends, and however it is cancelled."""

import asyncio
import contextlib
import gc
import itertools
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import anyio
import fastapi
import pytest
from servers import until

import keystead

# Unless a test expects the warning, its blocks can be told apart.
pytestmark = pytest.mark.filterwarnings("error:this block cannot be told apart")


@pytest.fixture
def member(keystead_member):
    return keystead_member


def block(manager):
    with manager as entered:
        yield entered


def stacked(manager):
    with contextlib.ExitStack() as stack:
        yield stack.enter_context(manager)


def stacked_by_helpers(manager):
    def enter(stack, depth):
        return enter(stack, depth - 1) if depth else stack.enter_context(manager)

    with contextlib.ExitStack() as stack:
        yield enter(stack, 5)


def test_a_block_ends_on_another_thread(other):
    lock = other.lock("x")
    with ThreadPoolExecutor(1) as pool:
        guard = pool.submit(lock.__enter__).result()
    lock.__exit__(None, None, None)
    assert not guard.held and other.locks() == []


async def test_a_block_ends_in_another_task(other):
    lock = other.aio.lock("x")
    guard = await asyncio.create_task(lock.__aenter__())
    await lock.__aexit__(None, None, None)
    assert not guard.held and other.locks() == []


@pytest.mark.parametrize("form", [block, stacked, stacked_by_helpers])
@pytest.mark.parametrize("lost_ends_first", [True, False])
def test_a_block_that_lost_its_lock_does_not_release_the_next_holder(other, form, lost_ends_first):
    lock = other.lock("x")
    lost, holding = form(lock), form(lock)
    other.delete(next(lost).key)
    with ThreadPoolExecutor(1) as pool:
        guard = pool.submit(next, holding).result()
        if not lost_ends_first:
            next(holding, None)
        with pytest.raises(keystead.LockLost):
            pool.submit(next, lost).result()
    assert guard.held == lost_ends_first
    next(holding, None)
    assert other.locks() == []


@pytest.mark.parametrize("forms", list(itertools.product([block, stacked, stacked_by_helpers], repeat=2)))
@pytest.mark.parametrize("ending", [0, 1])
def test_interleaved_blocks_of_one_thread_release_their_own_permits(other, forms, ending):
    semaphore = other.semaphore("s", 2)
    blocks = [form(semaphore) for form in forms]
    guards = [next(each) for each in blocks]
    next(blocks[ending], None)
    assert not guards[ending].held and guards[1 - ending].held
    next(blocks[1 - ending], None)


def test_a_with_statement_does_not_end_the_block_of_a_generator_that_it_has_started(other: keystead.Client) -> None:
    semaphore = other.semaphore("s", 2)
    inner = block(semaphore)
    with semaphore as mine:
        theirs = next(inner)
    assert theirs.held and not mine.held
    inner.close()


def directly(stack: contextlib.ExitStack, manager: Any) -> Any:
    return stack.enter_context(manager)


def on_a_thread_that_ends(stack: contextlib.ExitStack, manager: Any) -> Any:
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(stack.enter_context, manager).result()


@pytest.mark.parametrize("enter", [contextlib.ExitStack.enter_context, directly, on_a_thread_that_ends])
@pytest.mark.parametrize("kind", ["semaphore", "job"])
def test_blocks_that_cannot_be_told_apart_cause_a_warning(
    other: keystead.Client, enter: Callable[..., Any], kind: str
) -> None:
    makers: dict[str, Callable[[], Any]] = {
        "semaphore": lambda: other.semaphore("s", 4),
        "job": lambda: other.job("report", every="1h"),
    }
    shared = makers[kind]()
    with contextlib.ExitStack() as first, contextlib.ExitStack() as second:
        enter(first, shared)
        with pytest.warns(RuntimeWarning, match="make one object for each block") as caught:
            second.enter_context(shared)
        assert caught[0].filename == __file__
        # The advice works.
        second.enter_context(makers[kind]())


async def test_async_blocks_that_cannot_be_told_apart_cause_a_warning(other: keystead.Client) -> None:
    semaphore = other.aio.semaphore("s", 3)

    async def in_own_task() -> None:
        async with contextlib.AsyncExitStack() as stack:
            await stack.enter_async_context(semaphore)

    async with contextlib.AsyncExitStack() as stack:
        await stack.enter_async_context(semaphore)
        await asyncio.create_task(in_own_task())
        with pytest.warns(RuntimeWarning, match="cannot be told apart"):
            await stack.enter_async_context(semaphore)


def test_a_with_statement_beside_an_exit_stack_is_refused_if_warnings_are_errors(other: keystead.Client) -> None:
    semaphore = other.semaphore("s", 2)
    with contextlib.ExitStack() as stack:
        guard = stack.enter_context(semaphore)
        with pytest.raises(RuntimeWarning, match="cannot be told apart"), semaphore:
            pass
        until(lambda: len(other.range(prefix="s/")) == 1, "release")
        assert guard.held


@pytest.mark.filterwarnings("ignore:this call blocks the event loop")
@pytest.mark.parametrize("scheduler", ["thread", "loop"])
def test_a_holder_that_has_ended_is_not_taken_for_the_caller(
    other: keystead.Client, scheduler: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(work: Callable[[], object]) -> threading.Thread:
        async def on_loop() -> None:
            work()

        thread = threading.Thread(target=work if scheduler == "thread" else lambda: asyncio.run(on_loop()))
        thread.start()
        return thread

    def request() -> None:
        with other.lock("x"):
            done.append(True)

    # A new thread or loop often gets the address of a freed one. Here it always does.
    schedulers = threading.Thread, asyncio.AbstractEventLoop
    for module in ("_blocks", "_holding"):
        monkeypatch.setattr(
            f"keystead.{module}.id", lambda it: 1 if isinstance(it, schedulers) else id(it), raising=False
        )
    done: list[bool] = []
    holding = block(other.lock("x"))
    run(holding.__next__).join()
    gc.collect()
    requester = run(request)
    until(lambda: len(other.range(prefix="x/")) == 2 or not requester.is_alive(), "wait")
    holding.close()
    requester.join()
    assert done


def test_a_block_that_is_begun_through_a_callback_ends_by_its_thread(other):
    def call(function, *args, depth=5):
        return call(function, *args, depth=depth - 1) if depth else function(*args)

    semaphore = other.semaphore("s", 2)
    with ThreadPoolExecutor(1) as pool:
        theirs = pool.submit(semaphore.__enter__).result()
    mine = call(semaphore.__enter__)
    semaphore.__exit__(None, None, None)
    assert theirs.held and not mine.held
    theirs.unlock()


def test_blocks_of_one_job_record_their_own_runs(other):
    job = other.job("report", every="1h")
    running, idle = block(job), block(job)
    next(running).output = "42 rows"
    assert next(idle) is None
    next(running, None)
    assert [(status.state, status.output) for status in other.jobs()] == [("finished", "42 rows")]
    next(idle, None)


@pytest.mark.parametrize("shared", [True, False])
async def test_a_lock_is_a_dependency_of_fastapi(other, shared):
    app, lock, inside = fastapi.FastAPI(), other.lock("x"), []

    def locked():
        with lock if shared else other.lock("x") as guard:
            inside.append(guard)
            yield guard
            inside.remove(guard)

    @app.get("/", dependencies=[fastapi.Depends(locked)])
    def holders():
        return len(inside)

    async def request():
        sent = asyncio.Queue()
        await app({"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": []}, None, sent.put)
        return sent.get_nowait()["status"], sent.get_nowait()["body"]

    for _ in range(3):
        assert await asyncio.gather(*(request() for _ in range(12))) == [(200, b"1")] * 12
    assert other.locks() == []


@pytest.mark.parametrize(
    "manager",
    [
        lambda client: client.lock("held"),
        lambda client: client.rwlock("held").write(),
        lambda client: client.election("held").campaign("me"),
        lambda client: client.register("held", "10.0.0.1:80"),
        lambda client: client.session(60),
    ],
    ids=["lock", "rwlock", "election", "registration", "session"],
)
async def test_a_cancel_scope_of_anyio_skips_no_release(other, manager):
    # A cancellation races with the start of the release, so one round proves little.
    for _ in range(30):
        with anyio.CancelScope() as scope:
            async with manager(other.aio) as kept:
                if isinstance(kept, keystead.AsyncSession):
                    await kept.put("held/session", "")
                scope.cancel()
                await anyio.sleep_forever()
        until(lambda: not other.range(prefix="held/").kvs, "release")


async def test_a_cancel_scope_of_anyio_skips_no_result_of_a_job(other):
    for number in range(30):
        with anyio.CancelScope() as scope:
            async with other.aio.job(f"report-{number}", every="1h"):
                scope.cancel()
                await anyio.sleep_forever()
        until(lambda: {status.state for status in other.jobs()} == {"finished"}, "result")


async def test_a_lock_that_arrives_together_with_a_cancellation_is_released(other):
    taking = other.aio.lock("x").lock()
    future = taking.send(None)
    while not future.done():
        await asyncio.sleep(0.01)
    del future
    with pytest.raises(asyncio.CancelledError) as kept:
        taking.throw(asyncio.CancelledError())
    until(lambda: other.locks() == [], "release")
    assert kept.traceback
