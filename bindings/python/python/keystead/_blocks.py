"""Tells which block of the program a call belongs to, by its stack. A thread or a task does not tell: frameworks begin a
block on one and end it on another, and run other requests on the same thread in between.

Nothing here keeps a frame, because that would keep the program's local variables alive.
"""

import asyncio
import dis
import inspect
import sys
import threading
from collections.abc import Iterator
from types import CodeType, FrameType
from typing import Generic, NamedTuple, TypeVar

_T = TypeVar("_T")
_ASYNC = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_ENTERING = ("__enter__", "__aenter__")


class Place(NamedTuple):
    """A line of the program."""

    file: str
    line: int
    module: str


class Site:
    """Where the program calls the client right now."""

    __slots__ = ("_calls", "place", "runner")

    def __init__(self) -> None:
        frames = list(_frames())
        # The functions that are running, innermost first, each with the offset of its current instruction.
        self._calls = {(id(frame), id(frame.f_code)): (frame.f_code, frame.f_lasti) for frame in frames}
        self.place = _place(frames)
        loop = asyncio._get_running_loop()
        task = loop and asyncio.current_task(loop)
        self.runner = id(task) if task else threading.get_ident()

    def distance(self, earlier: "Site") -> int:
        """How many calls lie between this site and the innermost function that it shares with `earlier`."""
        return next((depth for depth, call in enumerate(self._calls) if call in earlier._calls), sys.maxsize)

    def follows(self, earlier: "Site") -> bool:
        """Whether the function that made the earlier call has gone on from there and now waits for this one."""
        calls = list(earlier._calls.items())
        entering = [code.co_name in _ENTERING for _, (code, _) in calls] + [False]
        for depth, (call, (code, offset)) in enumerate(calls):
            if not entering[depth] and call in self._calls and _has_gone_on(code, offset, self._calls[call][1]):
                return True
            # A context manager of the program acts for the function that enters it.
            if not entering[depth] and not entering[depth + 1]:
                break
        return False


def _frames() -> Iterator[FrameType]:
    """The program's frames, innermost first. In a task they end below the event loop, which all tasks share."""
    frame: FrameType | None = sys._getframe(1)
    in_task = False
    while frame is not None:
        if frame.f_code.co_flags & _ASYNC:
            in_task = True
        elif in_task:
            return
        if not frame.f_globals.get("__name__", "").startswith("keystead."):
            yield frame
        frame = frame.f_back


def _place(frames: list[FrameType]) -> Place:
    for frame in frames:
        if (module := frame.f_globals.get("__name__", "")) != "contextlib":
            return Place(frame.f_code.co_filename, frame.f_lineno, module)
    return Place("<unknown>", 0, "")


def _has_gone_on(code: CodeType, before: int, now: int) -> bool:
    """False for the loop of a thread pool, which is in the same call for every job. One call has several offsets."""
    low, high = sorted((before, now))
    return low != high and any(
        low < each.offset <= high and each.opname != "CALL" for each in dis.get_instructions(code)
    )


class Blocks(Generic[_T]):
    """What the open blocks of one context manager have acquired. Any thread may begin or end a block."""

    def __init__(self) -> None:
        self._open: dict[Site, tuple[_T]] = {}

    def begin(self, site: Site, acquired: _T) -> None:
        self._open[site] = (acquired,)

    def end(self) -> _T:
        """Returns what the caller's block has acquired. Raises `RuntimeError` if no block is open."""
        while sites := list(self._open):
            if (found := self._open.pop(_of_caller(sites), None)) is not None:
                return found[0]
        raise RuntimeError("cannot release what was not acquired through this object")


def _of_caller(sites: list[Site]) -> Site:
    if len(sites) == 1:
        return sites[0]
    here = Site()
    # Of nested blocks the latest ends first.
    nearest = min(reversed(sites), key=here.distance)
    # Without a clue take the oldest: of one lock's guards, only the latest can still be held.
    return sites[0] if here.distance(nearest) == sys.maxsize else nearest
