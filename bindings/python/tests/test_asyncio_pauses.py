"""The asyncio client while its event loop is busy, or while the member does not respond."""

import asyncio
import signal
import subprocess
import sys
import textwrap
import threading
import time

import pytest
import uvloop
from test_processes import run

import keystead


@pytest.fixture(params=[asyncio, uvloop], ids=["asyncio", "uvloop"])
def runner(request):
    with asyncio.Runner(loop_factory=request.param.new_event_loop) as runner:
        yield runner


def test_a_busy_loop_delays_no_other_thread(runner, keystead_member, prefix):
    busy = threading.Event()
    finished = {}

    def wait_for(other):
        began = time.monotonic()
        other.join(60)
        time.sleep(max(0, began + 3 - time.monotonic()))

    def others(client):
        assert busy.wait(60)
        with client.session(4) as session, client.watch("seen") as watch:
            for number in range(50):
                client.put("seen", str(number))
            seen = 0
            while seen < 50:
                seen += len(watch.next().events)
            finished["watch"] = time.monotonic()
            # Longer than the lease lives without its keepalives.
            time.sleep(4.5)
            assert session.state.loss is None
            client.put("under", "lease", lease=session.lease)
        finished["session"] = time.monotonic()

    async def fly():
        async with keystead.AsyncClient(keystead_member.endpoint, namespace=prefix) as client:
            other = threading.Thread(target=others, args=[client.sync])
            other.start()
            put = asyncio.ensure_future(client.put("mine", "v"))
            await asyncio.sleep(0)
            busy.set()
            wait_for(other)
            ended = time.monotonic()
            assert not other.is_alive()
            assert finished["watch"] < finished["session"] <= ended
            await asyncio.wait_for(put, 60)
            assert (await client.get("mine")).value == b"v"

    runner.run(fly())


def test_a_call_to_a_paused_member_can_be_cancelled_or_time_out(runner, pausable, prefix):
    async def fly():
        async with keystead.AsyncClient(pausable.endpoint, namespace=prefix) as client:
            await client.put("k", "v")
            pausable.pause()
            get = asyncio.ensure_future(client.get("k"))
            await asyncio.sleep(0.01)
            get.cancel()
            with pytest.raises(asyncio.CancelledError):
                await get
            # The loop does nothing else, so the result must wake it.
            with pytest.raises(keystead.DeadlineExceeded):
                await client.with_options(deadline=0.1).get("k")
            pausable.resume()
            assert (await client.get("k")).value == b"v"

    runner.run(fly())


def test_closing_a_loop_with_a_running_call_does_not_affect_others(pausable, prefix):
    client = keystead.AsyncClient(pausable.endpoint, namespace=prefix)
    for new_event_loop in (asyncio.new_event_loop, uvloop.new_event_loop):
        loop = new_event_loop()
        loop.set_exception_handler(lambda *_: None)
        loop.run_until_complete(client.put("k", "u"))
        pausable.pause()
        put = loop.create_task(client.put("k", "v"))
        loop.run_until_complete(asyncio.sleep(0.01))
        loop.close()
        pausable.resume()
        client.sync.put("k", "w")
        assert asyncio.run(client.get("k")) is not None
        del put, loop
    asyncio.run(client.close())


def test_a_process_exits_while_a_call_is_running(pausable, prefix):
    told = run(
        """
        import asyncio, sys, keystead
        from servers import stop
        loop = asyncio.new_event_loop()
        loop.set_exception_handler(lambda *_: None)
        client = keystead.AsyncClient(sys.argv[1], namespace=sys.argv[2])
        loop.run_until_complete(client.put("k", "u"))
        stop(int(sys.argv[3]))
        put = loop.create_task(client.put("k", "v"))
        loop.run_until_complete(asyncio.sleep(0.01))
        assert not put.done()
        print("ends")
        """,
        pausable.endpoint,
        prefix,
        str(pausable.pid),
    )
    assert told == ["ends"]
    pausable.resume()


def test_a_forked_child_does_not_affect_a_running_call_of_its_parent(pausable, prefix):
    told = run(
        """
        import asyncio, os, signal, sys, keystead
        from servers import stop
        client = keystead.AsyncClient(sys.argv[1], namespace=sys.argv[2])
        server = int(sys.argv[3])
        async def work():
            await client.get("nothing")
            stop(server)
            put = asyncio.ensure_future(client.put("parent", "v"))
            await asyncio.sleep(0.01)
            assert not put.done()
            child = os.fork()
            if child == 0:
                try:
                    os.kill(server, signal.SIGCONT)
                    asyncio.events._set_running_loop(None)
                    asyncio.set_event_loop(None)
                    loop = asyncio.new_event_loop()
                    loop.run_until_complete(client.put("child", "v"))
                    client.sync.put("child", "w")
                    os._exit(0)
                except BaseException:
                    import traceback
                    traceback.print_exc()
                    os._exit(1)
            _, status = await asyncio.to_thread(os.waitpid, child, 0)
            assert status == 0, status
            await put
            assert (await client.get("child")).value == b"w"
            assert (await client.get("parent")).value == b"v"
        asyncio.run(work())
        print("both")
        """,
        pausable.endpoint,
        prefix,
        str(pausable.pid),
    )
    assert told == ["both"]


def test_ctrl_c_ends_a_call_to_a_paused_member(pausable, prefix):
    program = textwrap.dedent("""
        import asyncio, signal, sys, time, keystead
        # Programs that a shell runs in the background ignore this signal otherwise.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        async def main():
            client = keystead.AsyncClient(sys.argv[1], namespace=sys.argv[2])
            await client.get("nothing")
            print("ready", flush=True)
            sys.stdin.readline()
            await client.get("nothing")
        try:
            asyncio.run(main())
        except KeyboardInterrupt:
            print("interrupted", flush=True)
        except keystead.KeysteadError as error:
            print(repr(error), "at", time.monotonic(), flush=True)
        """)
    command = [sys.executable, "-c", program, pausable.endpoint, prefix]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    try:
        assert process.stdout.readline() == "ready\n"
        # Pausing it here ensures that it no longer responds.
        pausable.pause()
        process.stdin.write("\n")
        process.stdin.flush()
        time.sleep(0.1)
        began = time.monotonic()
        process.send_signal(signal.SIGINT)
        assert process.stdout.readline() == "interrupted\n", f"the signal was sent at {began}"
        # Not the deadline of the request.
        assert time.monotonic() - began < 4
        assert process.wait(60) == 0
    finally:
        process.kill()
        process.stdin.close()
        process.stdout.close()
