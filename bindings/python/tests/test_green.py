"""The sync client under gevent and eventlet. Each test runs its program in a process of its own."""

import textwrap
from typing import Any

import pytest
from test_processes import run

PATCHES = {
    "gevent": "from gevent import monkey; monkey.patch_all(); import gevent as green",
    "gevent-unpatched": "import gevent as green",
    "eventlet": "import warnings; warnings.simplefilter('ignore'); import eventlet as green; green.monkey_patch()",
}
CONNECT = """
import os, sys, keystead
client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
"""
WAITING = """
def until(condition):
    while not condition():
        green.sleep(0.01)

def result(thread):
    return thread.get() if green.__name__ == "gevent" else thread.wait()
"""


@pytest.fixture(params=[*PATCHES, "gevent-after-connecting"])
def green(request, keystead_member, prefix):
    """Runs a program that has `client` and the library as `green`."""
    start = [PATCHES[request.param], CONNECT] if request.param in PATCHES else [CONNECT, PATCHES["gevent"]]
    quiet = "import warnings; warnings.filterwarnings('ignore', 'Monkey-patching ssl')"
    return lambda program: run(
        "\n".join([quiet, *start, WAITING, textwrap.dedent(program)]), keystead_member.endpoint, prefix
    )


def test_every_waiting_call_lets_other_green_threads_run(green):
    told = green("""
        def locked():
            with client.lock("x"):
                return "locked"

        def descriptors():
            return len(os.listdir("/proc/self/fd"))

        watch, changes = client.watch("k"), client.cache("k").subscribe()
        changes.next()
        with client.lock("x"):
            before = descriptors()
            threads = [green.spawn(call) for call in [watch.next, changes.next, client.queue("q").dequeue, *[locked] * 30]]
            until(lambda: len(client.range(prefix="x/")) == 31)
            assert descriptors() < before + 15
            client.put("k", "v")
            client.queue("q").enqueue("item")
            until(lambda: all(thread.dead for thread in threads[:3]))
        print([result(thread) for thread in threads].count("locked"))
        try:
            client.put("k", "v", lease=1)
        except keystead.LeaseNotFound:
            print("refused")
        """)
    assert told == ["30", "refused"]


def test_a_timeout_cancels_a_wait_but_no_release(green):
    told = green("""
        held = keystead.Client(sys.argv[1], namespace=sys.argv[2]).lock("x").lock()
        with green.Timeout(0.05, False), client.lock("x", timeout=60):
            print("taken")
        until(lambda: len(client.range(prefix="x/")) == 1)
        held.unlock()
        for _ in range(20):
            guard = client.lock("x", timeout=60).lock()
            with green.Timeout(0, False):
                guard.unlock()
            until(lambda: not client.range(prefix="x/").kvs)
        if green.__name__ == "gevent":
            # The client leaves no green thread that keeps the program alive.
            green.wait()
        print("free")
        """)
    assert told == ["free"]


def test_a_green_thread_neither_leaves_its_lock_nor_frees_that_of_another(green):
    told = green("""
        lock = client.lock("x")

        def hold():
            with lock:
                green.sleep(0)

        def stray():
            try:
                lock.release()
            except RuntimeError:
                return "refused"

        for turns in range(40):
            thread = green.spawn(hold)
            for _ in range(turns):
                green.sleep(0.0001)
            thread.kill()
            until(lambda: not client.locks())
        with lock:
            print(result(green.spawn(stray)))
        """)
    assert told == ["refused"]


def test_records_are_logged_while_green_threads_run(green):
    told = green("""
        import logging
        records = []
        logging.getLogger("keystead").addFilter(lambda record: records.append(record.getMessage()))
        with client.register("s", "10.0.0.1:1") as registration:
            client.revoke(client.get(registration.key).lease)
            until(lambda: any("a registration was lost" in record for record in records))
        print("logged")
        """)
    assert told == ["logged"]


def test_a_forked_child_takes_no_result_from_its_parent(keystead_member, prefix):
    program = """
        watch = client.watch("k")
        def read():
            try:
                return watch.next().events[0].value.decode()
            except keystead.Forked:
                return "forked"
        reading = green.spawn(read)
        client.get("k")
        if (child := os.fork()) == 0:
            client.put("k", "written")
            os._exit(0)
        print(result(reading), os.waitpid(child, 0)[1])
        """
    program = "\n".join([PATCHES["gevent"], CONNECT, WAITING, textwrap.dedent(program)])
    assert run(program, keystead_member.endpoint, prefix) == ["written", "0"]


@pytest.mark.parametrize("library", ["gevent", "eventlet"])
def test_a_blocked_hub_leaves_the_registry_and_a_forked_child_runs_no_check(library, keystead_member, prefix):
    program = """
        runs = []

        def look():
            green.sleep(0)
            runs.append(os.getpid())

        check = keystead.Check(look, interval="10ms", timeout="100ms")
        with client.register("svc", "a:1", ttl="60s", check=check) as registration:
            until(lambda: registration.state.name == "registered")
            while registration.state.name != "failing":
                os.sched_yield()
            until(lambda: registration.state.name == "registered")
            if (child := os.fork()) == 0:
                green.sleep(0.1)
                # A run may have been under way.
                os._exit(runs.count(os.getpid()) > 1)
            # This wait blocks the hub, so only the child's hub sees that a run is due.
            print(os.waitid(os.P_PID, child, os.WEXITED).si_status)
        print(client.services())
    """
    told = run(
        "\n".join([PATCHES[library], CONNECT, WAITING, textwrap.dedent(program)]), keystead_member.endpoint, prefix
    )
    assert told == ["0", "[]"]


@pytest.mark.parametrize("library", ["gevent", "eventlet"])
def test_a_forked_child_does_not_silence_the_log_of_its_parent(library, keystead_member, prefix):
    program = """
        import logging
        records = []
        logging.getLogger("keystead").addFilter(lambda record: records.append(record.getMessage()))
        check = keystead.Check(lambda: True, interval="10ms", timeout="100ms")
        with client.register("svc", "a:1", ttl="60s", check=check) as registration:
            until(lambda: registration.state.name == "registered")
            # The hub is blocked until the child has ended, so the child's hub is the first to see the new record.
            while registration.state.name != "failing":
                os.sched_yield()
            if (child := os.fork()) == 0:
                green.sleep(0.1)
                os._exit(0)
            os.waitid(os.P_PID, child, os.WEXITED)
            until(lambda: any("its check fails" in record for record in records))
        print("logged")
    """
    told = run(
        "\n".join([PATCHES[library], CONNECT, WAITING, textwrap.dedent(program)]), keystead_member.endpoint, prefix
    )
    assert told == ["logged"]


@pytest.mark.parametrize("library", ["gevent", "eventlet"])
def test_every_call_returns_wherever_a_signal_handler_raises(library: str, keystead_member: Any, prefix: str) -> None:
    program = """
        import greenlet, time
        struck = set()

        def strike(frame, event, _):
            # Handlers run when a function begins, and when native code returns. An exception ends the profiling.
            point = event, frame.f_code, frame.f_lineno, frame.f_back and frame.f_back.f_code
            if event in ("call", "c_return") and frame.f_globals["__name__"] == "keystead._green" and point not in struck:
                struck.add(point)
                raise greenlet.GreenletExit

        def read():
            try:
                client.get("k")
            except greenlet.GreenletExit:
                pass

        def stall_hub():
            # Several results then arrive at once.
            limit = time.monotonic() + 0.02
            while time.monotonic() < limit:
                pass

        client.get("k")
        known = -1
        while known < len(struck):
            known = len(struck)
            sys.setprofile(strike)
            threads = [green.spawn(work) for work in (read, read, read, stall_hub)]
            with green.Timeout(60):
                until(lambda: all(thread.dead for thread in threads))
                sys.setprofile(None)
                client.get("k")
        print(*{code.co_name for _, code, *_ in struck})
    """
    told = run(
        "\n".join([PATCHES[library], CONNECT, WAITING, textwrap.dedent(program)]), keystead_member.endpoint, prefix
    )
    assert {"wait", "_read", "done", "set_result"} <= set(told)


# How to start each kind of background work, which calls `note`, and what gives it something to do.
BACKGROUND_WORK = {
    "config": ("client.put('k', '0'), client.config('k', int, on_change=note)", "client.put('k', '1')"),
    "watch": ("client.watch('k').on_event(note)", "client.put('k', '1')"),
    "on_lost": ("(guard := client.lock('x').lock()), guard.on_lost(note)", "client.delete(prefix='x/')"),
    "candidate": (
        "client.election('e').lead('me', lambda _, stop: (kept.append(1), stop.wait(), note()))",
        "until(lambda: len(kept) == 2), [each.close() for each in kept if each != 1]",
    ),
    "check": ("client.register('s', 'a:1', check=keystead.Check(note, interval='10ms'))", "noted.clear()"),
    "log": (
        "logging.getLogger('keystead').addFilter(note)",
        "kept.append(client.register('s', '0.0.0.0:1'))",
    ),
}


@pytest.mark.parametrize(
    ("kind", "library"),
    [*((kind, "gevent") for kind in BACKGROUND_WORK), *((kind, "eventlet") for kind in ("config", "check", "log"))],
)
def test_background_work_outlives_the_native_thread_that_started_it(
    library: str, kind: str, keystead_member: Any, prefix: str
) -> None:
    start, cause = BACKGROUND_WORK[kind]
    program = f"""
        from _thread import start_new_thread
        {PATCHES[library]}
        import logging, os, sys, keystead
        kept, noted = [], []

        def note(*_):
            noted.append(True)

        def start():
            global client
            client = keystead.Client(sys.argv[1], namespace=sys.argv[2], deadline=60)
            kept.append(({start}))

        start_new_thread(start, ())
        with green.Timeout(60):
            until(lambda: kept)
            {cause}
            until(lambda: noted)
        os._exit(0)
    """
    run(WAITING + textwrap.dedent(program), keystead_member.endpoint, prefix)


@pytest.mark.parametrize("is_patched_first", [True, False])
def test_a_background_thread_imports_nothing_for_its_hub(
    is_patched_first: bool, keystead_member: Any, prefix: str
) -> None:
    """Concurrent imports deadlock threads that have no hub yet, but only once in a hundred runs."""
    imports = [PATCHES["gevent"], "import keystead"]
    program = f"""
        import sys, warnings
        from _thread import get_native_id, start_new_thread
        from time import sleep
        from traceback import walk_stack
        warnings.simplefilter("ignore")
        {"; ".join(imports if is_patched_first else reversed(imports))}
        import os
        kept, importers = [], set()

        class Finder:
            def find_spec(name, *_):
                if any("gevent" in frame.f_code.co_filename for frame, _ in walk_stack(sys._getframe())):
                    importers.add("starter" if get_native_id() == kept[0] else name)

        def start():
            kept.append(get_native_id())
            client = keystead.Client(sys.argv[1], namespace=sys.argv[2], deadline=60)
            kept.append(client.register("s", "a:1", check=lambda: True))

        sys.meta_path.insert(0, Finder)
        start_new_thread(start, ())
        while len(kept) < 2:
            sleep(0.01)
        print(*importers, flush=True)
        os._exit(0)
    """
    assert run(program, keystead_member.endpoint, prefix) == ([] if is_patched_first else ["starter"])


def test_a_native_thread_leaves_no_descriptor_of_its_hub(keystead_member: Any, prefix: str) -> None:
    program = """
        def start_callbacks():
            for _ in range(20):
                with client.watch("k") as watch:
                    watch.on_event(noted.append)
                    client.put("k", "v")
                    until(lambda: noted)
                    noted.clear()

        noted, pool = [], green.get_hub().threadpool
        pool.apply(lambda: client.get("k"))
        before = len(os.listdir("/proc/self/fd"))
        pool.apply(start_callbacks)
        with green.Timeout(60):
            until(lambda: len(os.listdir("/proc/self/fd")) < before + 15)
    """
    quiet = "import warnings; warnings.simplefilter('ignore')"
    parts = [PATCHES["gevent"], quiet, CONNECT, WAITING, textwrap.dedent(program)]
    run("\n".join(parts), keystead_member.endpoint, prefix)


@pytest.mark.parametrize("patch", [PATCHES["gevent"], ""], ids=["gevent", "threads"])
def test_a_closed_candidate_leaves_no_descriptor(patch: str, keystead_member: Any, prefix: str) -> None:
    program = """
        import gc, time

        def descriptors():
            return len(os.listdir("/proc/self/fd"))

        def lead_and_close():
            for _ in range(12):
                client.election("leader").lead("me", lambda *_: None).close()
                counts.append(descriptors())

        gc.disable()
        counts = []
        if "gevent" in sys.modules:
            green.get_hub().threadpool.apply(lead_and_close)
        else:
            lead_and_close()
        deadline = time.monotonic() + 60
        while descriptors() >= counts[1] + 5:
            assert time.monotonic() < deadline, counts
            time.sleep(0.01)
    """
    quiet = "import warnings; warnings.simplefilter('ignore')"
    run("\n".join([patch, quiet, CONNECT, textwrap.dedent(program)]), keystead_member.endpoint, prefix)
