"""An exception of a signal handler leaves no lock held, wherever it strikes, and although the program keeps it."""

import asyncio
import itertools
import signal
import sys
import threading

import pytest
from servers import until

pytestmark = [
    pytest.mark.filterwarnings("ignore::keystead.DroppedWarning"),
    pytest.mark.filterwarnings("ignore:coroutine .* was never awaited"),
    # Python reports and ignores an exception in a finalizer.
    pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning"),
]


class TimeLimit(BaseException):
    pass


@pytest.fixture
def member(keystead_member):
    return keystead_member


class Strike:
    """Raises `TimeLimit` at one of the points in the client's code where Python may run a signal handler: when a function
    begins, and when native code returns. It takes each line once, because a loop repeats the same state.
    """

    def __init__(self):
        self.struck, self.error = set(), None

    def __call__(self, frame, event, native):
        # A coroutine that continues after an `await` counts as called, but runs no handlers then.
        begins = event == "call" and frame.f_lineno == frame.f_code.co_firstlineno
        if (begins or event == "c_return") and frame.f_globals["__name__"].startswith("keystead."):
            callers = itertools.takewhile(lambda it: it.f_globals["__name__"] != __name__, stack(frame))
            if (point := (event, *((it.f_code, it.f_lineno) for it in callers))) not in self.struck:
                self.struck.add(point)
                raise TimeLimit

    def __enter__(self):
        self.error = None
        sys.setprofile(self)

    def __exit__(self, kind, error, traceback):
        sys.setprofile(None)
        self.error = error
        return kind is TimeLimit


def stack(frame):
    while frame is not None:
        yield frame
        frame = frame.f_back


def block(manager):
    with manager:
        pass


def acquire_and_release(lock):
    if lock.acquire():
        lock.release()


async def async_block(manager):
    async with manager:
        pass


async def async_acquire_and_release(lock):
    if await lock.acquire():
        await lock.release()


def is_free(client):
    return not client.locks() and all(job.state != "running" for job in client.jobs())


def search(client, attempt):
    """Interrupts `attempt` at each point in turn."""
    strike, before = Strike(), -1
    while len(strike.struck) > before:
        before = len(strike.struck)
        attempt(strike)
        until(lambda: is_free(client), f"release after {strike.error!r}")
        client.delete(prefix="__jobs/")
    assert before > 10


@pytest.mark.parametrize(
    "use",
    [
        lambda client, lock: block(lock),
        lambda client, lock: acquire_and_release(lock),
        lambda client, lock: lock.try_lock().unlock(),
        lambda client, lock: block(client.rwlock("x").write()),
        lambda client, lock: client.election("x").campaign("me").resign(),
        lambda client, lock: block(client.job("x", every="1h")),
    ],
    ids=["block", "acquire", "unlock", "guard", "resign", "job"],
)
def test_an_interrupted_thread_keeps_nothing(other, use):
    def attempt(strike):
        with strike:
            use(other, lock)

    lock = other.lock("x")
    search(other, attempt)


@pytest.mark.parametrize(
    "use",
    [
        lambda client, lock: async_block(lock),
        lambda client, lock: async_acquire_and_release(lock),
        lambda client, lock: async_block(client.semaphore("x", 1).acquire()),
        lambda client, lock: async_block(client.job("x", every="1h")),
    ],
    ids=["block", "acquire", "guard", "job"],
)
def test_an_interrupted_task_keeps_nothing(other, use):
    async def task(strike):
        with strike:
            await use(other.aio, lock)

    async def attempt(strike):
        await task(strike)
        # A result that arrived for the interrupted call is freed when the loop reads it.
        while not is_free(other):
            await asyncio.sleep(0.01)

    lock = other.aio.lock("x")
    with asyncio.Runner() as runner:
        runner.run(other.aio.get("k"))
        search(other, lambda strike: runner.run(asyncio.wait_for(attempt(strike), 60)))


@pytest.mark.parametrize("kind", ["watch", "events", "subscription", "observer", "queue"])
def test_an_interrupted_read_loses_nothing(other, kind):
    watch, queue, observer = other.watch("e/1"), other.queue("q"), other.election("e").observe()
    subscription = other.cache("e/1").subscribe()
    subscription.next(), observer.next()

    def next_event():
        for event in watch.events():
            return event
        return None

    read, value = {
        "watch": (lambda: watch.next(), lambda it: it.events[0].value),
        "events": (next_event, lambda it: it.value),
        "subscription": (lambda: subscription.next(), lambda it: it.events[0].value),
        "observer": (lambda: observer.next(), lambda it: it.value),
        "queue": (lambda: queue.dequeue(), lambda it: it),
    }[kind]
    strike, before = Strike(), -1
    while len(strike.struck) > before:
        before, got = len(strike.struck), None
        queue.enqueue(str(before)) if kind == "queue" else other.put("e/1", str(before))
        with strike:
            got = read()
        # The traceback may keep a reservation. If the value was lost, the timer ends the wait.
        strike.error, timer = None, threading.Timer(30, other.close)
        timer.start()
        got = got or read()
        timer.cancel()
        assert value(got) == str(before).encode()
    assert before > 3


def test_two_signals_at_the_end_of_a_block_do_not_prevent_its_release(other):
    def expire(*_):
        raise TimeLimit

    def task():
        with lock:
            signal.pthread_sigmask(signal.SIG_BLOCK, signals)
            for each in signals:
                signal.raise_signal(each)
            # Unlike a call, the operator runs no handlers after its native code.
            return None in map(libc.sigprocmask, [signal.SIG_SETMASK], [bytes(128)], [None])

    libc = pytest.importorskip("ctypes").CDLL(None)
    lock, signals = other.lock("x"), [signal.SIGUSR1, signal.SIGUSR2]
    handlers = [signal.signal(each, expire) for each in signals]
    try:
        with pytest.raises(TimeLimit) as kept:
            task()
        until(lambda: is_free(other), "release")
        assert kept.value
    finally:
        for each, handler in zip(signals, handlers, strict=True):
            signal.signal(each, handler)
