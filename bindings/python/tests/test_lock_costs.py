"""Bounds what an uncontended lock costs its process."""

import functools
import resource
import sys
import time
from collections.abc import Callable
from typing import Any

import pytest
from servers import until
from test_blocking import wake_ups_of_the_io_thread

import keystead

# The second is about that of a view in a web framework.
DEPTHS = [0, 40]

# The most calls of the client's Python functions for one block. Lower them after an optimisation.
MAX_CALLS = 44
MAX_ASYNC_CALLS = 74
# The cheapest of these counts, because the first block starts the log, and the garbage collector may run in any.
ROUNDS = 5
# A waiting thread checks for signals every 20 ms, and the I/O thread has a few timers.
TIMERS_PER_SEC = 60

BLOCKS: dict[str, Callable[[Any], Any]] = {
    "lock": lambda client: client.lock("x"),
    "semaphore": lambda client: client.semaphore("x", 2),
    "read": lambda client: client.rwlock("x").read(),
    "write": lambda client: client.rwlock("x").write(),
    "election": lambda client: client.election("x").campaign("me"),
}


@pytest.fixture
def member(keystead_member: Any) -> Any:
    return keystead_member


class Calls:
    """Counts the calls of the client's Python functions, and its calls of native code."""

    def __init__(self) -> None:
        self.python = self.native = 0

    def __call__(self, frame: Any, event: str, _: object) -> None:
        if frame.f_globals["__name__"].startswith("keystead."):
            self.python += event == "call"
            self.native += event == "c_call"

    def __enter__(self) -> None:
        sys.setprofile(self)

    def __exit__(self, *_: object) -> None:
        sys.setprofile(None)


def count_calls(depth: int, manager: Callable[[], Any]) -> tuple[int, int]:
    if depth:
        return count_calls(depth - 1, manager)
    calls = Calls()
    with calls, manager():
        pass
    return calls.python, calls.native


async def count_async_calls(depth: int, manager: Callable[[], Any]) -> tuple[int, int]:
    if depth:
        return await count_async_calls(depth - 1, manager)
    calls = Calls()
    with calls:
        async with manager():
            pass
    return calls.python, calls.native


@pytest.mark.parametrize("kind", BLOCKS)
def test_a_block_makes_the_same_few_calls_at_any_depth(other: keystead.Client, kind: str) -> None:
    manager = functools.partial(BLOCKS[kind], other)
    shallow, deep = [min(count_calls(depth, manager) for _ in range(ROUNDS)) for depth in DEPTHS]
    assert shallow == deep and deep[0] <= MAX_CALLS


@pytest.mark.parametrize("kind", BLOCKS)
async def test_an_async_block_makes_the_same_few_calls_at_any_depth(other: keystead.Client, kind: str) -> None:
    async def fewest_calls(depth: int) -> tuple[int, int]:
        return min([await count_async_calls(depth, manager) for _ in range(ROUNDS)])

    manager = functools.partial(BLOCKS[kind], other.aio)
    shallow, deep = [await fewest_calls(depth) for depth in DEPTHS]
    assert shallow == deep and deep[0] <= MAX_ASYNC_CALLS


@pytest.mark.parametrize(("kind", "depth"), [*((kind, DEPTHS[0]) for kind in BLOCKS), ("lock", DEPTHS[1])])
def test_a_block_sleeps_three_times_for_each_request(other: keystead.Client, kind: str, depth: int) -> None:
    def sleeps() -> int:
        return resource.getrusage(resource.RUSAGE_THREAD).ru_nvcsw + wake_ups_of_the_io_thread()

    def is_cheap() -> bool:
        before, began = sleeps(), time.monotonic()
        for _ in range(blocks):
            count_calls(depth, lambda: BLOCKS[kind](other))
        return sleeps() - before < 6.5 * blocks + TIMERS_PER_SEC * (time.monotonic() - began)

    # The caller waits once, and the I/O thread for the caller and for the member. A busy machine adds waits for
    # mutexes, so rounds repeat.
    blocks = 20
    until(is_cheap, "round with six sleeps for each block")
