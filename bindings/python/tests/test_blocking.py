"""Requests of the blocking client. At a high rate, the calling thread sends them itself."""

import contextlib
import pathlib
import signal
import subprocess
import sys
import textwrap
import threading
import time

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
    arguments = [f"--listen-client-urls={url}", f"--auto-tls={str(scheme == 'https').lower()}"]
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
