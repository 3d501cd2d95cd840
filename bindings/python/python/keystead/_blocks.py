"""Tells which block of the application a call belongs to, by its stack. A thread or a task does not tell: frameworks
begin a block on one and end it on another, and run other requests on the same thread in between.

Nothing here keeps a frame, because that would keep the application's local variables alive.
"""

import dis
import inspect
import sys
import threading
import warnings
import weakref
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from types import CodeType, FrameType
from typing import Any, Generic, NamedTuple, TypeVar

from ._event_loop import current_loop, current_task

_T = TypeVar("_T")
_ASYNC = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_ENTERING = ("__enter__", "__aenter__")


class CallSite(NamedTuple):
    """A line of the application."""

    file: str
    line: int
    module: str

    def warn(self, text: str) -> None:
        """Issues a `RuntimeWarning` for this line. By default Python shows each one once."""
        registry = getattr(sys.modules.get(self.module), "__dict__", {}).setdefault("__warningregistry__", {})
        warnings.warn_explicit(text, RuntimeWarning, *self, registry)


def runner() -> Any:
    """The task, green thread or thread that runs the caller."""
    if task := current_task():
        return task
    if (current := getattr(sys.modules.get("greenlet"), "getcurrent", None)) and current().parent is not None:
        return current()
    return threading.current_thread()


def scheduler() -> int:
    """Identifies what a blocking call would stop: the running event loop, or else the caller's thread."""
    return id(current_loop() or runner())


class Site:
    """Where the application calls the client right now."""

    __slots__ = ("_calls", "place", "runner", "scheduler")

    def __init__(self) -> None:
        frames = list(_frames())
        # The functions that are running, innermost first, each with the offset of its current instruction.
        self._calls = {(id(frame), id(frame.f_code)): (frame.f_code, frame.f_lasti) for frame in frames}
        self.place = _place(frames)
        self.runner = weakref.ref(runner())
        self.scheduler = scheduler()

    def still_runs(self) -> bool:
        """Whether the function that made this call has not returned. A task or a green thread counts as one function."""
        caller = self.runner()
        if isinstance(caller, threading.Thread):
            frame, innermost = sys._current_frames().get(caller.ident or 0), next(iter(self._calls), None)
            while frame is not None and (id(frame), id(frame.f_code)) != innermost:
                frame = frame.f_back
            return frame is not None
        return caller is not None and not (caller.dead if hasattr(caller, "dead") else caller.done())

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
    """The application's frames, innermost first. In a task they end below the event loop, which all tasks share."""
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


def _place(frames: list[FrameType]) -> CallSite:
    for frame in frames:
        if (module := frame.f_globals.get("__name__", "")) != "contextlib":
            return CallSite(frame.f_code.co_filename, frame.f_lineno, module)
    return CallSite("<unknown>", 0, "")


def _has_gone_on(code: CodeType, before: int, now: int) -> bool:
    """False for the loop of a thread pool, which is in the same call for every job. One call has several offsets."""
    low, high = sorted((before, now))
    return low != high and any(
        low < each.offset <= high and each.opname != "CALL" for each in dis.get_instructions(code)
    )


@dataclass(frozen=True, slots=True)
class Block(Generic[_T]):
    """An open block. It is `scoped` if it is a `with` block, and not if the application must end it with a call."""

    site: Site
    acquired: _T
    scoped: bool


class Blocks(Generic[_T]):
    """What the open blocks of one context manager have acquired. Any thread may begin or end a block."""

    def __init__(self) -> None:
        self._open: dict[Site, Block[_T]] = {}

    def begin(self, site: Site, acquired: _T, *, scoped: bool = True) -> None:
        self._open[site] = Block(site, acquired, scoped)

    def own(self) -> _T | None:
        """What the latest open block of the calling thread or task has acquired."""
        caller, blocks = runner(), reversed(self._open.copy().values())
        return next((block.acquired for block in blocks if block.site.runner() is caller), None)

    def discard(self, site: Site) -> None:
        """Forgets a block whose beginning was interrupted."""
        self._open.pop(site, None)

    def end(
        self, taken: list[Block[_T] | None], may_end: Callable[[Block[_T]], bool] = lambda _: True
    ) -> Block[_T] | None:
        """Moves the caller's block into `taken` and returns it. None if the caller has none. A second call with the same
        list returns the same, also if the first was interrupted.
        """
        while not taken:
            if sites := [site for site, block in self._open.copy().items() if may_end(block)]:
                # One native call, which no signal handler can divide. It adds nothing if another thread was faster.
                taken.extend(filter(None, map(self._open.pop, [_of_caller(sites)], [None])))
            else:
                taken.append(None)
        return taken[0]


def _of_caller(sites: list[Site]) -> Site:
    if len(sites) == 1:
        return sites[0]
    here = Site()
    # Of nested blocks the latest ends first.
    nearest = min(reversed(sites), key=here.distance)
    # Without a clue take the oldest: of one lock's guards, only the latest can still be held.
    return sites[0] if here.distance(nearest) == sys.maxsize else nearest
