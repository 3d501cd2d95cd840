"""Forks, exits and signals. Each test runs its program in a process of its own."""

import os
import pathlib
import signal
import subprocess
import sys
import textwrap
import time

import pytest
from testbed import free_port

import keystead


def run(program, *arguments, limit=100):
    """Runs a program to its end and returns its output. The program may import the modules of this directory."""
    done = subprocess.run(
        [
            sys.executable,
            "-X",
            "faulthandler",
            "-W",
            "ignore::DeprecationWarning",
            "-c",
            textwrap.dedent(program),
            *list(arguments),
        ],
        capture_output=True,
        text=True,
        timeout=limit,
        env=os.environ | {"PYTHONPATH": str(pathlib.Path(__file__).parent)},
    )
    assert done.returncode == 0, f"{done.returncode}\n{done.stdout}\n{done.stderr}"
    assert done.stderr == ""
    return done.stdout.split()


@pytest.mark.timeout(3600 if os.environ.get("KEYSTEAD_TEST_LONG") else None)
def test_a_child_works_if_it_was_forked_during_the_first_calls_of_another_thread():
    program = """
        import contextlib, faulthandler, os, random, sys, threading, time, keystead

        def first_calls():
            with keystead.Client(sys.argv[1], insecure_skip_verify=True, dial_timeout=60, deadline=60) as client:
                with contextlib.suppress(keystead.FutureRevision):
                    client.compact(1 << 60)

        def fork(work):
            if (child := os.fork()) == 0:
                work()
                os._exit(0)
            return child

        def in_child():
            faulthandler.dump_traceback_later(60, exit=True)
            first_calls()

        def race():
            threading.Thread(target=first_calls).start()
            children = []
            for _ in range(2):
                time.sleep(random.random() ** 3 / 50)
                children.append(fork(in_child))
            assert [os.waitpid(child, 0)[1] for child in children] == [0, 0]

        for _ in range(int(sys.argv[2])):
            assert os.waitpid(fork(race), 0)[1] == 0
        """
    url = f"https://127.0.0.1:{free_port()}"
    with keystead.Server(arguments=[f"--listen-client-urls={url}", "--auto-tls"]):
        run(program, url, "2000" if os.environ.get("KEYSTEAD_TEST_LONG") else "10", limit=3600)


def test_a_child_has_a_client_of_its_own(keystead_member, prefix):
    """Locks, sessions and watches stay with the parent. The child reads and writes keys through a connection of its
    own.
    """
    told = run(
        """
        import os, sys, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        guard = client.lock("x").lock()
        session = client.session(10)
        watch = client.watch("k")
        child = os.fork()
        if child == 0:
            try:
                assert guard.state == ("lost", "forked"), guard.state
                assert session.state == ("lost", "forked") and session.remaining == 0
                for refused in (lambda: guard.put("k", "v"), guard.check, guard.unlock):
                    try:
                        refused()
                        os._exit(2)
                    except keystead.LockLost:
                        pass
                try:
                    watch.next()
                    os._exit(3)
                except keystead.Forked:
                    pass
                client.put("child", "was here")
                assert client.try_lock("x") is None
                with client.lock("y") as own:
                    own.put("k", "of the child")
                # Freeing the guard in the child must not release the parent's lock.
                del guard, session, watch
                os._exit(0)
            except BaseException:
                import traceback
                traceback.print_exc()
                os._exit(1)
        _, status = os.waitpid(child, 0)
        assert status == 0, status
        assert client.get("child").value == b"was here"
        guard.put("parent", "still here")
        assert watch.next().events[0].value == b"of the child"
        print("held" if guard.held and session.state.loss is None else "lost")
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["held"]


def test_a_forked_child_that_leaves_a_lock_block_gets_lock_lost(keystead_member, prefix):
    told = run(
        """
        import os, sys, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        try:
            with client.lock("x") as guard:
                child = os.fork()
                if child:
                    os.waitpid(child, 0)
                    guard.check()
                    print("held")
        except keystead.LockLost:
            print("lost", flush=True)
            os._exit(0)
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["lost", "held"]


def test_forked_workers_of_a_pool_update_a_counter_correctly(keystead_member, prefix):
    told = run(
        """
        import multiprocessing, sys, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        client.put("n", "0")

        def work(number):
            client.update("n", lambda now: str(int(now.value) + 1))
            with client.lock("x") as guard:
                guard.put("last", str(number))
            return number

        with multiprocessing.get_context("fork").Pool(4) as pool:
            assert sorted(pool.map(work, range(40))) == list(range(40))
        print(client.get("n").value.decode())
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["40"]


def test_forking_while_threads_make_calls_affects_neither_process(keystead_member, prefix):
    """The process forks at any point of what its other threads and the I/O thread are doing."""
    told = run(
        """
        import os, sys, threading, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        client.put("k", "v")
        stop = threading.Event()

        def work():
            while not stop.is_set():
                assert client.get("k").value == b"v"
                with client.watch("k"):
                    pass

        threads = [threading.Thread(target=work) for _ in range(3)]
        for thread in threads:
            thread.start()
        for number in range(40):
            child = os.fork()
            if child == 0:
                client.put(f"child/{number}", "v")
                os._exit(0 if client.get("k").value == b"v" else 1)
            assert os.waitpid(child, 0)[1] == 0
        stop.set()
        for thread in threads:
            thread.join()
        print(len(client.range(prefix="child/")))
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["40"]


def test_a_forked_child_does_not_keep_its_parents_connections_open(keystead_member, prefix):
    """The server notices that the parent has exited although a child is still running."""
    told = run(
        """
        import os, stat, sys, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        client.get("k")

        def sockets():
            found = 0
            for name in os.listdir("/proc/self/fd"):
                try:
                    found += stat.S_ISSOCK(os.fstat(int(name)).st_mode)
                except OSError:
                    pass
            return found

        before = sockets()
        child = os.fork()
        if child == 0:
            os._exit(sockets())
        print(before > 0, before - os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) > 0, client.get("k"))
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["True", "True", "None"]


def test_a_second_fork_closes_no_descriptor_that_the_child_opened(keystead_member, prefix):
    """The child may reuse the number of a descriptor that was a connection of the first process."""
    told = run(
        """
        import os, sys, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        client.get("k")

        def in_a_child(work):
            child = os.fork()
            if child == 0:
                try:
                    work()
                    os._exit(7)
                finally:
                    os._exit(1)
            return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])

        def child():
            files = [open(os.devnull, "w") for _ in range(100)]

            def grandchild():
                for file in files:
                    file.write("still open")
                    file.flush()

            assert in_a_child(grandchild) == 7

        print(in_a_child(child))
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["7"]


def test_a_forked_child_opens_the_caches_and_resolvers_of_its_parent_again(keystead_member, prefix):
    told = run(
        """
        import os, sys, keystead
        from concurrent.futures import ThreadPoolExecutor
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        client.put("config/color", "green")
        config, api, closed = client.cache(prefix="config/"), client.resolve("api"), client.cache(prefix="")
        closed.close()
        if (child := os.fork()) == 0:
            with ThreadPoolExecutor(4) as pool:
                print(*{kv.value.decode() for kv in pool.map(config.get, ["config/color"] * 4)})
            with client.register("api", "10.0.0.1:80"):
                print(api.changed([])[0].address)
            config.reach(client.put("config/color", "red").revision)
            print(config["config/color"].value.decode())
            config.close()
            try:
                len(closed)
            except keystead.Closed:
                print("closed")
            sys.exit()
        assert os.waitpid(child, 0)[1] == 0
        print(config.get("config/color", linearizable=True).value.decode())
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["green", "10.0.0.1:80", "red", "closed", "red"]


@pytest.mark.parametrize("outage", ["refuse", "hold"])
def test_a_forked_child_uses_the_endpoints_of_its_parent_during_an_outage(keystead_member, prefix, outage):
    program = """
        import os, sys, httpx, keystead, testbed
        from keystead.httpx import Transport
        direct, relay = keystead.Client(sys.argv[1], namespace=sys.argv[2]), testbed.Relay(sys.argv[1].split("//")[-1])
        # A wait for this deadline would outlast the test.
        api = keystead.Client(relay.address, namespace=sys.argv[2], deadline=600).resolve("api", tags="a")
        network = httpx.MockTransport(lambda request: httpx.Response(200, text=request.url.host))
        http = httpx.Client(transport=Transport(api, transport=network))
        old, untagged = direct.register("api", "old:80", tags="a"), direct.register("api", "untagged:80")
        api.sync()
        relay.set(sys.argv[3])
        reader, writer = os.pipe()
        if (child := os.fork()) == 0:
            print(http.get("http://api").text, len(api.endpoints()), api.error is not None, flush=True)
            if (grandchild := os.fork()) == 0:
                print(http.get("http://api").text, flush=True)
                os._exit(0)
            os.waitpid(grandchild, 0)
            inherited = api.endpoints()
            os.close(writer)
            print(len(api.changed(inherited)), http.get("http://api").text, flush=True)
            os._exit(0)
        os.close(writer)
        os.read(reader, 1)
        old.withdraw()
        with direct.register("api", "new:80", tags="a"):
            relay.heal()
            assert os.waitpid(child, 0)[1] == 0
        """
    assert run(program, keystead_member.endpoint, prefix, outage) == ["old", "1", "True", "old", "1", "new"]


def test_a_spawned_worker_works(keystead_member, prefix, tmp_path):
    (tmp_path / "spawned.py").write_text(
        textwrap.dedent("""
            import multiprocessing, sys, keystead

            def work(number):
                with keystead.Client(sys.argv[1], namespace=sys.argv[2]) as client:
                    return client.update("n", lambda now: str(int(now.value if now else 0) + number)).revision

            if __name__ == "__main__":
                with multiprocessing.get_context("spawn").Pool(2) as pool:
                    pool.map(work, [1, 2, 3])
                with keystead.Client(sys.argv[1], namespace=sys.argv[2]) as client:
                    print(client.get("n").value.decode())
            """)
    )
    done = subprocess.run(
        [sys.executable, tmp_path / "spawned.py", keystead_member.endpoint, prefix],
        capture_output=True,
        text=True,
        timeout=100,
    )
    assert (done.returncode, done.stdout) == (0, "6\n"), done.stderr


def test_asyncio_works_in_a_forked_child(keystead_member, prefix):
    told = run(
        """
        import asyncio, os, sys, keystead
        client = keystead.AsyncClient(sys.argv[1], namespace=sys.argv[2])

        async def put(key):
            await asyncio.gather(*(client.put(f"{key}/{n}", "v") for n in range(50)))
            return len(await client.range(prefix=key))

        assert asyncio.run(put("parent")) == 50
        child = os.fork()
        if child == 0:
            os._exit(0 if asyncio.run(put("child")) == 50 else 1)
        print(os.waitpid(child, 0)[1], asyncio.run(put("again")))
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["0", "50"]


def test_an_exit_with_calls_under_way_is_clean(keystead_member, prefix):
    """A hundred calls are waiting, in threads and in a loop, and locks are held. The process must exit at once and
    release its locks.
    """
    nobody = f"http://127.0.0.1:{free_port()}"
    began = time.monotonic()
    run(
        """
        import asyncio, sys, threading, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        guard = client.lock("x", ttl="60s").lock()
        lost = keystead.Client(sys.argv[3], lazy=True, deadline="60s")

        def wait(call):
            try:
                call()
            except keystead.Closed:
                pass

        for call in [lambda: lost.get("k"), client.watch("k").next, client.lock("x").lock, client.session(10).lost] * 12:
            threading.Thread(target=wait, args=[call], daemon=True).start()

        async def leave():
            for _ in range(50):
                asyncio.ensure_future(client.aio.barrier("b").wait())
            client.barrier("b").hold()
            await asyncio.sleep(0.01)

        asyncio.run(leave())
        """,
        keystead_member.endpoint,
        prefix,
        nobody,
    )
    assert time.monotonic() - began < 60
    import keystead

    with keystead.Client(keystead_member.endpoint, namespace=prefix) as client, client.lock("x", timeout=30):
        pass


def test_locks_and_sessions_are_released_at_exit(keystead_member, prefix):
    run(
        """
        import sys, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        guard = client.lock("x", ttl="10m").lock()
        registration = client.register("svc", "10.0.0.1:80", ttl="10m")
        session = client.session("10m")
        session.put("worker", "here")
        """,
        keystead_member.endpoint,
        prefix,
    )
    import keystead

    with keystead.Client(keystead_member.endpoint, namespace=prefix) as client:
        client.lock("x").lock(timeout=60).unlock()
        assert client.get("svc/10.0.0.1:80") is None and client.get("worker") is None


@pytest.mark.parametrize("end", ["pass", "raise KeyboardInterrupt"])
def test_exit_handlers_and_daemon_threads_keep_their_locks(keystead_member, prefix, end):
    program = f"""
        import atexit, sys, threading

        def goodbye():
            print(client.put("goodbye", "") and client.try_lock("x"), flush=True)

        atexit.register(goodbye)
        import keystead
        client, holding = keystead.Client(sys.argv[1], namespace=sys.argv[2]), threading.Event()

        def work():
            with client.lock("x", ttl="10m") as guard:
                holding.set()
                while True:
                    guard.put("k", "v")

        def churn():
            guard = client.lock("y", ttl="10m").lock()
            guard.unlock()
            while True:
                # The interpreter is likely to stop this thread in Python code that native code has called.
                guard.__enter__()

        for target in [work, churn, lambda: client.session("10m").lost()]:
            threading.Thread(target=target, daemon=True).start()
        holding.wait()
        sys.excepthook = lambda *_: None
        {end}
        """
    command = [sys.executable, "-c", textwrap.dedent(program), keystead_member.endpoint, prefix]
    done = subprocess.run(command, capture_output=True, text=True, timeout=100)
    assert (done.stdout, done.stderr, done.returncode) == ("None\n", "", 0 if end == "pass" else -signal.SIGINT)
    with keystead.Client(keystead_member.endpoint, namespace=prefix) as client:
        assert client.locks() == []


@pytest.mark.parametrize(
    "call",
    [
        "lost.get('k')",
        "client.watch('k').next()",
        "client.lock('x').lock()",
        "client.session(10).lost()",
        "client.election('x').campaign('v')",
        "client.queue('q').dequeue()",
        "next(client.watch('k').events())",
    ],
)
def test_ctrl_c_interrupts_a_blocking_call(keystead_member, prefix, call):
    """The client promises an exception within 50 ms of the signal. The test allows more for a busy machine."""
    program = textwrap.dedent(f"""
        import signal, sys, time, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        holder = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        held = holder.lock("x").lock()
        lost = keystead.Client(sys.argv[3], lazy=True, deadline="60s")
        sent = []

        def interrupt(*_):
            sent.append(time.monotonic())
            raise KeyboardInterrupt

        signal.signal(signal.SIGINT, interrupt)
        try:
            print("ready", flush=True)
            {call}
        except KeyboardInterrupt:
            print("interrupted", time.monotonic() - sent[0], flush=True)
        assert client.get("nothing") is None
        """)
    nobody = f"http://127.0.0.1:{free_port()}"
    process = subprocess.Popen(
        [sys.executable, "-c", program, keystead_member.endpoint, prefix, nobody],
        stdout=subprocess.PIPE,
        text=True,
    )
    try:
        assert process.stdout.readline() == "ready\n"
        time.sleep(0.2)
        began = time.monotonic()
        process.send_signal(signal.SIGINT)
        assert process.stdout.readline().split()[0] == "interrupted"
        # Usually about 20 ms. The limit only has to show that the call did not run to its own end.
        assert time.monotonic() - began < 5
        assert process.wait(60) == 0
    finally:
        process.kill()


def test_other_threads_run_while_a_call_blocks(keystead_member, prefix):
    told = run(
        """
        import sys, threading, time, keystead
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        held = client.lock("x").lock()
        waiting = threading.Thread(target=lambda: client.lock("x").lock(timeout=60).unlock())
        waiting.start()
        counted = sum(1 for _ in range(100000))
        held.unlock()
        waiting.join()
        print(counted)
        """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["100000"]


def test_the_io_thread_handles_no_signals(keystead_member):
    """Signal handlers of the host program must run only on its own threads."""
    told = run(
        """
        import os, sys, keystead
        client = keystead.Client(sys.argv[1])
        client.get("k")
        for task in os.listdir("/proc/self/task"):
            status = dict(line.split(":", 1) for line in open(f"/proc/self/task/{task}/status") if ":" in line)
            if status["Name"].strip().startswith("keystead-io"):
                print(hex(int(status["SigBlk"], 16) | 0x40100 | 0x180000000))
        """,
        keystead_member.endpoint,
    )
    # Every signal is blocked. The program sets the bits of SIGKILL, SIGSTOP and two signals of the C library itself,
    # because they cannot be blocked.
    assert told == ["0xffffffffffffffff"]


def test_the_number_of_io_threads_can_be_set(keystead_member):
    told = run(
        """
        import os, pathlib, sys, time, keystead
        def io_threads():
            return sum(name.read_text() == "keystead-io\\n" for name in pathlib.Path("/proc/self/task").glob("*/comm"))
        keystead.set_io_threads(2)
        with keystead.Client(sys.argv[1]) as client:
            client.get("nothing")
            # One thread polls the calls and two handle the connections. A thread gets its name only when it first runs.
            deadline = time.monotonic() + 60
            while (count := io_threads()) < 3 and time.monotonic() < deadline:
                time.sleep(0.01)
            print(count)
            try:
                keystead.set_io_threads(3)
            except RuntimeError:
                print("late")
            child = os.fork()
            if child == 0:
                try:
                    keystead.set_io_threads(1)
                    client.get("nothing")
                    os._exit(7)
                finally:
                    os._exit(1)
            print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
        """,
        keystead_member.endpoint,
    )
    assert told == ["3", "late", "7"]
    for wrong, error in [(0, ValueError), (1 << 70, ValueError), ("2", TypeError), (True, TypeError)]:
        with pytest.raises(error):
            keystead.set_io_threads(wrong)


LOGGING = """
    import io, logging, os, sys, time, keystead
    url, prefix = sys.argv[1:3]
    log, told = logging.getLogger("keystead"), []

    class Handler(logging.Handler):
        def emit(self, record):
            told.append(record)

    def until_told(text):
        deadline = time.monotonic() + 60
        while not any(text in record.getMessage() for record in told):
            assert time.monotonic() < deadline, [record.getMessage() for record in told]
            time.sleep(0.01)

    log.addHandler(Handler())
"""


def test_client_events_are_logged(keystead_member, prefix):
    """Records respect the logger's current level and carry the time of the event. Logging also works in a forked
    child.
    """
    told = run(
        LOGGING
        + """
    def lose(client):
        registration = client.register(f"s{os.getpid()}", "10.0.0.1:1")
        client.revoke(client.get(registration.key).lease)
        until_told("a registration was lost")
        registration.withdraw()

    log.setLevel("DEBUG")
    began = time.time()
    client = keystead.Client(url, namespace=prefix)
    until_told("connected endpoint=")
    connected = told[0]
    assert connected.levelname == "DEBUG" and connected.name == "keystead" and began - 1 < connected.created < time.time()
    log.setLevel("WARNING")
    told.clear()
    lose(keystead.Client(url, namespace=prefix))
    assert {record.levelname for record in told} == {"WARNING"}, told
    told.clear()
    child = os.fork()
    if child == 0:
        try:
            lose(client)
            os._exit(7)
        finally:
            os._exit(1)
    print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["7"]


def test_a_slow_or_failing_log_handler_delays_no_call(keystead_member, prefix):
    told = run(
        LOGGING
        + """
    import threading
    go_on, sys.excepthook = threading.Event(), lambda *raised: told.append(logging.makeLogRecord({"msg": raised[0].__name__}))

    def stubborn(record):
        go_on.wait(60)
        raise ZeroDivisionError

    log.setLevel("DEBUG")
    log.addFilter(stubborn)
    client = keystead.Client(url, namespace=prefix)
    for _ in range(100):
        client.put("k", "v")
    go_on.set()
    until_told("ZeroDivisionError")
    log.removeFilter(stubborn)
    told.clear()
    keystead.Client(url).get("k")
    until_told("connected endpoint=")
    print("on")
    """,
        keystead_member.endpoint,
        prefix,
    )
    assert told == ["on"]


def leftovers(rounds, member, prefix):
    """Opens and closes every kind of object. Returns how many threads, descriptors, leases and kilobytes are left
    over.
    """
    program = """
        import asyncio, gc, os, sys, time, warnings, keystead
        warnings.simplefilter("ignore", keystead.DroppedWarning)
        url, prefix, rounds = sys.argv[1], sys.argv[2], int(sys.argv[3])
        client = keystead.Client(url, namespace=prefix)

        def kilobytes():
            gc.collect()
            lines = open("/proc/self/status").read().splitlines()
            return next(int(line.split()[1]) for line in lines if line.startswith("RssAnon"))

        def standing():
            # Event loops and their handles refer to each other, so only the garbage collector frees them.
            gc.collect()
            return len(os.listdir("/proc/self/task")), len(os.listdir("/proc/self/fd")), len(client.leases())

        def threads(rounds):
            for _ in range(rounds):
                with client.watch(prefix="w"):
                    pass
                with client.session(60):
                    pass
                with client.lock("x"):
                    pass
                client.lock("x").lock().unlock()
                client.watch("k")
                client.lock("x").lock()

        async def tasks(rounds):
            aio = client.aio
            for _ in range(rounds):
                async with aio.watch(prefix="w"):
                    pass
                async with aio.session(60):
                    pass
                async with aio.lock("x"):
                    pass
                waiting = asyncio.ensure_future(aio.barrier("b").wait())
                await asyncio.sleep(0)
                waiting.cancel()

        def all(rounds):
            threads(rounds)
            for _ in range(3):
                asyncio.run(tasks(rounds // 3))

        all(rounds // 10)
        before, memory = standing(), kilobytes()
        all(rounds)
        with client.lock("x"):
            pass
        # Frequent blocking calls have a runtime and a connection of their own, which close soon after the last one.
        deadline = time.monotonic() + 60
        while True:
            left = [now - then for now, then in zip(standing(), before)]
            if max(left[:2]) <= 0 or time.monotonic() > deadline:
                break
            time.sleep(0.1)
        print(*left, kilobytes() - memory)
        """
    return [int(number) for number in run(program, member.endpoint, prefix, str(rounds), limit=3600)]


@pytest.mark.timeout(3600 if os.environ.get("KEYSTEAD_TEST_LONG") else None)
def test_nothing_is_left_behind(keystead_member, prefix):
    # Each round opens and closes ten objects.
    rounds = 10_000 if os.environ.get("KEYSTEAD_TEST_LONG") else 300
    threads, descriptors, leases, kilobytes = leftovers(rounds, keystead_member, prefix)
    # Leases of garbage-collected locks are revoked in the background, so one may be left.
    assert threads <= 0 and descriptors <= 0 and leases <= 1
    assert kilobytes < 4096


def test_a_child_that_was_forked_without_the_hooks_of_python_has_caches_and_a_log(keystead_member, prefix):
    program = """
        import ctypes, logging, os, sys, keystead
        from servers import until
        records = []
        logging.getLogger("keystead").addFilter(lambda record: records.append(record.getMessage()))
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        cache, resolver = client.cache("k"), client.resolve("s")
        # Only Python's own fork makes the GIL anew, so the log thread must not be waiting for it.
        keystead._log.end()
        if (child := ctypes.PyDLL(None).fork()) == 0:
            cache.reach(client.put("k", "child").header.revision)
            print(cache["k"].value.decode(), len(resolver.endpoints()), flush=True)
            with client.lock("x") as guard:
                client.delete(guard.key)
                until(lambda: any("a lock was lost" in record for record in records), "log record")
                os._exit(0)
        assert os.waitpid(child, 0)[1] == 0
        """
    assert run(program, keystead_member.endpoint, prefix) == ["child", "0"]
