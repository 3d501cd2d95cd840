"""A holder in Python: `holder.py STYLE LOCK TTL_SECS`. journal.py describes its commands and events.

| style | works | is cancelled by |
|---|---|---|
| threads | in a `with` block on the main thread | a signal handler that raises, as Celery's soft time limit |
| daemon | in a `with` block on a daemon thread, also while the process exits | the end of its work |
| asyncio | on a thread that a task has started | cancelling the task |
"""

import asyncio
import contextlib
import queue
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from typing import NamedTuple

import error_reporter  # noqa: F401
from work import say, work

import keystead

STYLE, LOCK, TTL = sys.argv[1], sys.argv[2], int(sys.argv[3])


class Attempt(NamedTuple):
    number: int
    timeout: float | None
    finished: threading.Event


class Interrupted(Exception):
    """What the signal handler raises."""


def obey(take: Callable[[Attempt], object], cancel: Callable[[Attempt], object]) -> None:
    """Reads commands until `exit`. The work ends a second later, because a process may wait for its threads."""
    for line in sys.stdin:
        match line.split():
            case ["take", number, limit_ms]:
                attempt = Attempt(int(number), int(limit_ms) / 1000 or None, threading.Event())
                take(attempt)
            case ["finish"]:
                attempt.finished.set()
            case ["cancel"]:
                cancel(attempt)
            case _:
                later = threading.Timer(1, attempt.finished.set)
                later.daemon = True
                later.start()
                return


@contextlib.contextmanager
def reported(attempt: Attempt) -> Iterator[None]:
    try:
        yield
    except keystead.LockTimeout:
        say(attempt.number, "busy")
    except (keystead.KeysteadError, Interrupted, asyncio.CancelledError) as error:
        say(attempt.number, f"failed {error!r}")
    say(attempt.number, "done")


class Blocking:
    def __init__(self) -> None:
        self._client = keystead.Client(from_env=True)
        # A lock that is collected lets go, which would hide a missed release.
        self._locks: list[keystead.Lock] = []
        self._is_interruptible = False

    def on_daemon_threads(self) -> None:
        obey(
            lambda it: threading.Thread(target=self._hold, args=[it], daemon=True).start(), lambda it: it.finished.set()
        )

    def on_main_thread(self) -> None:
        attempts = queue.SimpleQueue[Attempt]()
        main = threading.get_ident()

        def read() -> None:
            obey(attempts.put, lambda _: signal.pthread_kill(main, signal.SIGUSR1))
            signal.pthread_kill(main, signal.SIGTERM)

        signal.signal(signal.SIGUSR1, self._interrupt)
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        threading.Thread(target=read, daemon=True).start()
        while True:
            self._hold(attempts.get())

    def _interrupt(self, *_: object) -> None:
        if self._is_interruptible:
            self._is_interruptible = False
            raise Interrupted

    def _hold(self, attempt: Attempt) -> None:
        self._locks.append(self._client.lock(LOCK, ttl=TTL, timeout=attempt.timeout))
        with reported(attempt):
            try:
                self._is_interruptible = True
                with self._locks[-1] as guard:
                    work(attempt.number, lambda: guard.held, attempt.finished.is_set)
            finally:
                self._is_interruptible = False


async def in_tasks() -> None:
    client, loop = keystead.AsyncClient(from_env=True), asyncio.get_running_loop()
    tasks: dict[int, asyncio.Task[None]] = {}

    async def hold(attempt: Attempt) -> None:
        with reported(attempt):
            lock = client.lock(LOCK, ttl=TTL, timeout=attempt.timeout)
            await lock.run_in_thread(lambda guard: work(attempt.number, lambda: guard.held, attempt.finished.is_set))

    def take(attempt: Attempt) -> None:
        tasks[attempt.number] = loop.create_task(hold(attempt))

    def cancel(attempt: Attempt) -> None:
        # One turn later, because a task that is cancelled before its first step reports nothing.
        loop.call_soon(tasks[attempt.number].cancel)

    on_loop = loop.call_soon_threadsafe
    await asyncio.to_thread(obey, lambda it: on_loop(take, it), lambda it: on_loop(cancel, it))


match STYLE:
    case "threads":
        Blocking().on_main_thread()
    case "daemon":
        Blocking().on_daemon_threads()
    case "asyncio":
        asyncio.run(in_tasks())
