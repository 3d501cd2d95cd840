"""The asyncio client: many calls at once, cancellation, several event loops, and one file descriptor per loop."""

import asyncio
import pathlib
import threading

import pytest
import uvloop

import keystead


class LoopWithoutReaders(asyncio.SelectorEventLoop):
    """Like the default loop of Windows."""

    def add_reader(self, *_):
        raise NotImplementedError


LOOPS = {"asyncio": asyncio.new_event_loop, "uvloop": uvloop.new_event_loop, "without readers": LoopWithoutReaders}


@pytest.fixture(params=LOOPS)
def runner(request):
    with asyncio.Runner(loop_factory=LOOPS[request.param]) as runner:
        yield runner


def descriptors():
    return len(list(pathlib.Path("/proc/self/fd").iterdir()))


def test_many_concurrent_calls_share_one_descriptor(runner, keystead_member, prefix):
    async def fly():
        async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
            await asyncio.gather(*(client.put(f"k/{number}", str(number)) for number in range(100)))
            before = descriptors()
            found = await asyncio.gather(*(client.get(f"k/{number}") for number in range(1000)))
            assert [None if kv is None else int(kv.value) for kv in found] == [*range(100), *[None] * 900]
            # The sync client works at the same time, in a thread.
            assert await asyncio.to_thread(client.sync.get, "k/7") is not None
            # Earlier tests' loops may close their descriptors meanwhile.
            assert descriptors() <= before

    runner.run(fly())


def test_cancelling_a_call_does_not_affect_the_others(runner, keystead_member, prefix):
    async def fly():
        async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
            await client.put("k", "v")
            calls = [asyncio.ensure_future(client.get("k")) for _ in range(300)]
            await asyncio.sleep(0)
            for call in calls[::3]:
                call.cancel()
            done = await asyncio.gather(*calls, return_exceptions=True)
            assert all(isinstance(each, asyncio.CancelledError) for each in done[::3])
            assert all(kv.value == b"v" for kv in done[1::3] + done[2::3])
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0.05):
                    await client.barrier("b").wait() if await client.barrier("b").hold() else None

    runner.run(fly())


def test_opening_a_lock_or_session_can_run_as_a_task(runner, keystead_member, prefix):
    async def fly():
        async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
            async with asyncio.TaskGroup() as group:
                lock = group.create_task(client.lock("k").lock())
                cache = group.create_task(client.cache(prefix=""))
            assert lock.result().held and len(cache.result()) == 1
            waiting = asyncio.create_task(client.lock("k").lock())
            await asyncio.sleep(0)
            waiting.cancel()
            with pytest.raises(asyncio.CancelledError):
                await waiting
            opening = client.watch("k")
            (await opening).cancel()
            with pytest.raises(RuntimeError):
                await opening
            with pytest.warns(RuntimeWarning, match="never awaited"):
                client.watch("k")

    runner.run(fly())


def test_an_error_is_raised_in_the_awaiting_task(runner, keystead_member, prefix):
    async def fly():
        async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
            with pytest.raises(keystead.LeaseNotFound):
                await client.put("k", "v", lease=1)
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(client.get("k")) for _ in range(10)]
            assert [task.result() for task in tasks] == [None] * 10

    runner.run(fly())


def test_event_loops_in_several_threads_share_a_client(keystead_member, prefix):
    client = keystead.AsyncClient(keystead_member.endpoint, namespace=prefix)
    counted = []

    def loop(number):
        async def count():
            for _ in range(20):
                await client.update("n", lambda now: str(int(now.value if now else 0) + 1))

        asyncio.run(count())
        counted.append(number)

    threads = [threading.Thread(target=loop, args=[number]) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(counted) == [0, 1, 2, 3]
    assert asyncio.run(client.get("n")).value == b"80"
    asyncio.run(client.close())


async def test_a_watch_wakes_its_task(member, prefix):
    async with (
        keystead.AsyncClient(member.endpoint, namespace=prefix) as client,
        client.watch(prefix="k/") as watch,
    ):

        async def write():
            for number in range(100):
                await client.put(f"k/{number:02}", "v")

        writing = asyncio.create_task(write())
        keys = []
        async for event in watch.events():
            keys.append(event.key)
            if len(keys) == 100:
                break
        await writing
        assert keys == [f"k/{number:02}".encode() for number in range(100)]


def test_the_thread_that_serves_a_loop_without_readers_ends_with_the_loop(keystead_member, prefix):
    async def fly():
        before = set(threading.enumerate())
        async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
            await client.put("k", "v")
        return [thread for thread in set(threading.enumerate()) - before if thread.name == "keystead-relay"]

    with asyncio.Runner(loop_factory=LoopWithoutReaders) as runner:
        [relay] = runner.run(fly())
    relay.join(60)
    assert not relay.is_alive()


async def cancel_when_created(call):
    """Cancels a call whose result has arrived, before its task wakes up."""
    future = call.send(None)
    while not future.done():
        await asyncio.sleep(0.01)
    del future
    with pytest.raises(asyncio.CancelledError):
        call.throw(asyncio.CancelledError())


async def test_a_notice_that_arrives_together_with_a_cancellation_goes_to_the_next_call(other):
    client = other.aio
    async with client.watch("k") as watch, client.cache(prefix="k") as cache:
        await client.put("k", "1")
        streams = [watch, cache.subscribe(), client.election("e").observe()]
        for stream in streams:
            await cancel_when_created(stream.next())
        change, state, leader = [await stream.next(timeout=60) for stream in streams]
        assert (change.events[0].value, state.kind, leader.kind) == (b"1", "state", "no_leader")


async def test_a_cancellation_takes_neither_a_page_nor_the_error_that_ends_a_watch(other):
    client = other.aio
    first, last = [(await client.put(key, "v")).revision for key in ("k/1", "k/2")]
    scan = client.scan(prefix="k/", page=1)
    await cancel_when_created(anext(scan))
    assert [kv.key async for kv in scan] == [b"k/1", b"k/2"]
    await client.compact(last)
    async with client.watch(prefix="k/", start_revision=first, on_gap="fail") as watch:
        await cancel_when_created(watch.next())
        with pytest.raises(keystead.Compacted):
            await watch.next(timeout=60)


async def test_tasks_that_share_a_watch_get_every_notice_once(other):
    client = other.aio
    revisions = [(await client.put("k", "v")).revision for _ in range(20)]
    async with client.watch("k", start_revision=revisions[0]) as watch:
        notices = await asyncio.gather(*(watch.next(timeout=60) for _ in revisions))
    assert sorted(notice.revision for notice in notices) == revisions
