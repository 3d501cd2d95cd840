"""Requests of the blocking client. At a high rate, the calling thread sends them itself."""

import contextlib
import pathlib
import signal
import subprocess
import sys
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import until
from test_processes import run
from testbed import free_port

import keystead

# Enough requests that the calling thread sends the next one itself.
FIRST_REQUESTS = 150


def warm_up(client):
    for _ in range(FIRST_REQUESTS):
        client.get("nothing")


def wake_ups_of_the_io_thread():
    counted = 0
    for task in pathlib.Path("/proc/self/task").iterdir():
        if (task / "comm").read_text().strip() == "keystead-io":
            told = (task / "status").read_text().split()
            counted += int(told[told.index("voluntary_ctxt_switches:") + 1])
    return counted


def sockets():
    found = 0
    for descriptor in pathlib.Path("/proc/self/fd").iterdir():
        # It may have been closed since.
        with contextlib.suppress(OSError):
            found += descriptor.is_socket()
    return found


def test_a_request_does_not_wake_the_io_thread(keystead_member, prefix):
    with keystead.Client(keystead_member.endpoint, namespace=prefix) as client:
        client.put("k", "v")
        warm_up(client)
        before = wake_ups_of_the_io_thread()
        for _ in range(1000):
            assert client.get("k").value == b"v"
        # Through the I/O thread there would be at least one for each request. Timers may still wake it.
        assert wake_ups_of_the_io_thread() - before < 500


def test_threads_can_share_a_client(keystead_member, prefix):
    with keystead.Client(keystead_member.endpoint, namespace=prefix) as client:

        def work(number):
            for round in range(200):
                client.put(f"{number}/{round}", "v")
                assert client.get(f"{number}/{round}").value == b"v"

        threads = [threading.Thread(target=work, args=[number]) for number in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len(client.range(keys_only=True, prefix="")) == 800


@pytest.mark.parametrize("scheme", ["https", "unix"])
def test_requests_work_over_tls_and_socket_files(scheme, tmp_path):
    url = f"unix://{tmp_path}/s" if scheme == "unix" else f"https://127.0.0.1:{free_port()}"
    arguments = [f"--listen-client-urls={url}", "--auto-tls"]
    with (
        keystead.Server(arguments=arguments),
        keystead.Client(url, insecure_skip_verify=True, dial_timeout="60s") as client,
    ):
        for number in range(2 * FIRST_REQUESTS):
            client.put("k", str(number))
            assert int(client.get("k").value) == number


def test_a_restart_between_two_requests_fails_neither(own_member):
    with keystead.Client(own_member.endpoint, deadline="60s") as client:
        warm_up(client)
        for number in range(3):
            client.put("k", str(number))
            own_member.kill()
            own_member.start()
            # On the old connection the outcome of this write would be unknown.
            client.put("k", str(number))


def test_closing_a_client_closes_its_connections(keystead_member):
    with keystead.Client(keystead_member.endpoint) as other:
        warm_up(other)
        before = sockets()
        with keystead.Client(keystead_member.endpoint) as client:
            warm_up(client)
            assert sockets() > before
        until(lambda: sockets() <= before, "end of its connections")
        client = keystead.Client(keystead_member.endpoint)
        warm_up(client)
        del client
        until(lambda: sockets() <= before, "end of the connections of a client that was not closed")


def test_ctrl_c_ends_a_request_to_a_paused_member(pausable):
    program = textwrap.dedent("""
        import signal, sys, keystead
        # Programs that a shell runs in the background ignore this signal otherwise.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        client = keystead.Client(sys.argv[1], deadline="60s")
        for _ in range(150):
            client.get("nothing")
        print("ready", flush=True)
        sys.stdin.readline()
        try:
            client.get("nothing")
        except KeyboardInterrupt:
            print("interrupted", flush=True)
        sys.stdin.readline()
        print(client.get("nothing"), flush=True)
        """)
    command = [sys.executable, "-c", program, pausable.endpoint]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    try:
        assert process.stdout.readline() == "ready\n"
        pausable.pause()
        process.stdin.write("\n")
        process.stdin.flush()
        time.sleep(0.2)
        began = time.monotonic()
        process.send_signal(signal.SIGINT)
        assert process.stdout.readline() == "interrupted\n"
        # Usually about 20 ms. The limit only has to show that the request did not run to its deadline.
        assert time.monotonic() - began < 5
        pausable.resume()
        process.stdin.write("\n")
        process.stdin.flush()
        assert process.stdout.readline() == "None\n"
        assert process.wait(60) == 0
    finally:
        process.kill()
        process.stdin.close()
        process.stdout.close()


def test_a_signal_handler_can_make_requests_and_fork_while_a_request_waits(pausable):
    told = run(
        """
        import os, signal, sys, keystead
        from servers import stop
        client = keystead.Client(sys.argv[1], deadline="60s")
        server = int(sys.argv[2])
        for _ in range(150):
            client.get("nothing")

        def handler(*_):
            child = os.fork()
            if child == 0:
                os.kill(server, signal.SIGCONT)
                client.put("child", "v")
                os._exit(7)
            assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
            client.put("handler", "v")

        signal.signal(signal.SIGALRM, handler)
        stop(server)
        signal.setitimer(signal.ITIMER_REAL, 0.1)
        client.put("k", "v")
        print(len(client.range(prefix="")))
        """,
        pausable.endpoint,
        str(pausable.pid),
    )
    assert told == ["3"]


class TimeLimit(BaseException):
    pass


@contextlib.contextmanager
def signalled(handler):
    """Runs a signal handler during the block, which must wait."""
    previous = signal.signal(signal.SIGUSR1, lambda *_: handler())
    timer = threading.Timer(0.2, signal.raise_signal, [signal.SIGUSR1])
    try:
        timer.start()
        yield
    finally:
        timer.cancel()
        timer.join()
        signal.signal(signal.SIGUSR1, previous)


def expire():
    raise TimeLimit


@pytest.mark.parametrize("step", ["lock", "unlock"])
def test_a_lock_that_is_interrupted_before_its_response_leaves_no_key(pausable, step):
    with keystead.Client(pausable.endpoint, deadline=60) as client:
        lock = client.lock("x", ttl=600)
        # The session exists from here on.
        with lock:
            warm_up(client)
        guard = lock.lock() if step == "unlock" else None
        before = client.put("k", "v").header.revision
        pausable.pause()
        with pytest.raises(TimeLimit), signalled(expire):
            guard.unlock() if guard else lock.lock()
        pausable.resume()
        until(lambda: (read := client.range(prefix="x/")).header.revision > before and not read.kvs, "removal")


def test_an_unlock_completes_while_a_signal_handler_waits_for_its_lock(pausable):
    def take_over():
        pausable.start()
        guards.append(lock.lock(timeout=60))

    with keystead.Client(pausable.endpoint, deadline=60) as client:
        session = client.session(600)
        lock = client.lock("x", session=session)
        guards = [client.with_options(deadline=2).lock("x", session=session).lock()]
        warm_up(client)
        pausable.kill()
        # Now the client has no connection, so the unlock cannot be sent before the signal.
        with pytest.raises(keystead.KeysteadError):
            client.with_options(deadline=0.1).get("k")
        with signalled(take_over), contextlib.suppress(keystead.DeadlineExceeded, keystead.Unavailable):
            guards[0].unlock()
        assert [guard.held for guard in guards] == [False, True]


def test_a_lock_and_an_unlock_outlast_the_loss_of_their_requests(own_member):
    def with_crash(call):
        warm_up(client)
        own_member.pause()
        running = pool.submit(call)
        # If the request has not been sent by then, the test only proves less.
        time.sleep(0.2)
        own_member.kill()
        own_member.start()
        return running.result()

    with keystead.Client(own_member.endpoint, deadline=60) as client, ThreadPoolExecutor(1) as pool:
        guard = with_crash(client.lock("x", session=client.session(600)).lock)
        assert [kv.key for kv in client.range(prefix="x/")] == [guard.key]
        with_crash(guard.unlock)
        assert client.locks() == []


def test_a_busy_thread_waits_for_a_held_lock_and_is_told_of_a_loss(keystead_member, prefix):
    def release():
        until(lambda: rival.range(prefix="x/").count == 2, "waiter")
        theirs.unlock()

    with (
        keystead.Client(keystead_member.endpoint, namespace=prefix) as client,
        keystead.Client(keystead_member.endpoint, namespace=prefix) as rival,
        ThreadPoolExecutor(1) as pool,
    ):
        theirs = pool.submit(rival.lock("x").lock).result()
        warm_up(client)
        assert client.try_lock("x") is None
        releasing = pool.submit(release)
        guards = [client.lock(name).lock() for name in "xyz"]
        releasing.result()
        rival.delete(prefix="")
        assert [guard.lost(60) for guard in guards] == ["revoked"] * 3


@pytest.mark.filterwarnings("ignore::keystead.DroppedWarning")
def test_a_lock_does_not_overtake_a_release_in_the_background(keystead_member, prefix):
    with keystead.Client(keystead_member.endpoint, namespace=prefix) as client:
        lock, rwlock = client.lock("x"), client.rwlock("y")
        warm_up(client)
        for _ in range(30):
            # Each guard is dropped at once.
            for attempt in [lock.try_lock, lock.try_lock, rwlock.try_read, rwlock.try_write]:
                assert attempt()
