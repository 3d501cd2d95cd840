"""What the Python package does differently on Windows: event loops, Ctrl-C, files, what it refuses, and the exit."""

import asyncio
import contextlib
import signal
import socket
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import keystead


def threads_exclude_each_other(client: keystead.Client) -> None:
    def count(_: int) -> None:
        with client.lock("locks/count") as guard:
            guard.put("count", str(value(client.get("count")) + 1))

    client.put("count", "0")
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(count, range(40)))
    assert value(client.get("count")) == 40


async def tasks_exclude_each_other_and_a_watch_sees_them() -> None:
    async def count() -> None:
        async with client.lock("locks/count") as guard:
            await guard.put("count", str(value(await client.get("count")) + 1))

    async with keystead.AsyncClient(from_env=True) as client:
        await client.put("count", "0")
        async with client.watch("count") as watch:
            await asyncio.gather(*(count() for _ in range(40)))
            seen = []
            async for notice in watch:
                assert isinstance(notice, keystead.Events)
                seen += [int(event.value) for event in notice.events]
                if len(seen) == 40:
                    break
        assert seen == list(range(1, 41))


def ctrl_c_interrupts_a_call(client: keystead.Client) -> None:
    with client.lock("locks/interrupted") as guard, raises(KeyboardInterrupt):
        threading.Timer(0.2, signal.raise_signal, [signal.SIGINT]).start()
        guard.lost()


def a_snapshot_replaces_a_file(client: keystead.Client) -> None:
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "snäpshot.db")
        path.write_text("old")
        assert client.maintenance.save_snapshot(path).size_bytes == path.stat().st_size


def a_lock_names_this_host(client: keystead.Client) -> None:
    with client.lock("locks/host") as guard:
        holder = client.get(guard.key)
        assert holder is not None
        assert f'"host":"{socket.gethostname()}"'.lower() in holder.value.decode().lower()


def what_windows_lacks_is_refused() -> None:
    with raises(OSError, "does not run on Windows"):
        keystead.Server().start()
    with raises(ValueError, "not supported on Windows"):
        keystead.Client("unix:///run/keystead.sock")


@contextlib.contextmanager
def raises(kind: type[BaseException], words: str = "") -> Iterator[None]:
    try:
        yield
    except kind as error:
        if words not in str(error):
            raise
    else:
        raise AssertionError(f"{kind.__name__} was not raised")


def value(found: keystead.KeyValue | None) -> int:
    assert found is not None
    return int(found.value)


def main() -> keystead.Guard:
    client = keystead.Client(from_env=True)
    threads_exclude_each_other(client)
    # The default is the Proactor loop.
    for new_loop in (None, asyncio.SelectorEventLoop):
        with asyncio.Runner(loop_factory=new_loop) as runner:
            runner.run(tasks_exclude_each_other_and_a_watch_sees_them())
    ctrl_c_interrupts_a_call(client)
    a_snapshot_replaces_a_file(client)
    a_lock_names_this_host(client)
    what_windows_lacks_is_refused()
    return client.lock("exit/python", ttl=600).lock()


held = main()
print("exits with a lock")
