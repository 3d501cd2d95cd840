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
from collections.abc import Callable
from dataclasses import dataclass
from types import CodeType, FrameType
from typing import Any, Generic, NamedTuple, TypeVar

from ._event_loop import current_loop, current_task

_T = TypeVar("_T")
_ASYNC = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_ENTERING = frozenset({"__enter__", "__aenter__"})
_AMBIGUOUS = (
    "this block cannot be told apart from the open block of the same object at {0.file}:{0.line}, so the end of one may "
    "release the other; make one object for each block, as in `stack.enter_context(client.semaphore(name, permits))`"
)


class CallSite(NamedTuple):
    """A line of the application."""

    file: str
    line: int
    module: str

    def warn(self, text: str) -> None:
        """Issues a `RuntimeWarning` for this line. By default Python shows each one once."""
        registry = getattr(sys.modules.get(self.module), "__dict__", {}).setdefault("__warningregistry__", {})
        warnings.warn_explicit(text, RuntimeWarning, *self, registry)


_UNKNOWN_PLACE = CallSite("<unknown>", 0, "")


def runner() -> Any:
    """The task, green thread or thread that runs the caller."""
    return current_task() or _thread()


def _thread() -> Any:
    """The green thread or thread that runs the caller."""
    if (current := getattr(sys.modules.get("greenlet"), "getcurrent", None)) and current().parent is not None:
        return current()
    return threading.current_thread()


class Site:
    """Where the application calls the client right now.

    By default it has only the functions that the call acts for, so its cost does not depend on the depth of the stack.
    That identifies a `with` block, which ends in the function that began it. A block that is begun in another way may
    end anywhere, so its site has the whole stack.
    """

    __slots__ = ("_calls", "_has_whole_stack", "is_on_loop", "place", "runner", "scheduler", "scheduler_id")

    def __init__(self, *, whole_stack: bool = False) -> None:
        # The application's running functions, innermost first, each with the offset of its current instruction.
        self._calls: dict[tuple[int, int], tuple[CodeType, int]] = {}
        self.place = _UNKNOWN_PLACE
        self._has_whole_stack = whole_stack
        self._read_stack(sys._getframe(1))

        loop = current_loop()
        caller = _thread() if loop is None else runner()
        self.is_on_loop = loop is not None
        self.runner = weakref.ref(caller)
        # What a blocking call would stop: the running event loop, or else the caller's thread. Once that is freed,
        # another may get its id.
        self.scheduler = self.runner if loop is None else weakref.ref(loop)
        self.scheduler_id = id(caller if loop is None else loop)

    def _read_stack(self, frame: FrameType | None) -> None:
        in_task, needs_caller = False, True
        while frame is not None:
            code = frame.f_code
            if code.co_flags & _ASYNC:
                in_task = True
            elif in_task:
                # The rest belongs to the event loop, which all tasks share.
                return

            if not (module := frame.f_globals.get("__name__", "")).startswith("keystead."):
                # Unlike a `with` statement, a function such as `ExitStack.enter_context` names the method.
                if not self._calls and not _ENTERING.isdisjoint(code.co_names):
                    self._has_whole_stack = True
                self._calls[id(frame), id(code)] = code, frame.f_lasti
                if self.place is _UNKNOWN_PLACE and module != "contextlib":
                    self.place = CallSite(code.co_filename, frame.f_lineno, module)

                # `follows` looks no further than two functions in a row that are not entering a block.
                is_entering = code.co_name in _ENTERING
                if not (self._has_whole_stack or is_entering or needs_caller or self.place is _UNKNOWN_PLACE):
                    return
                needs_caller = is_entering
            frame = frame.f_back

    def still_runs(self) -> bool:
        """Whether the function that made this call has not returned. A task or a green thread counts as one function."""
        caller = self.runner()
        if isinstance(caller, threading.Thread):
            frame, innermost = sys._current_frames().get(caller.ident or 0), next(iter(self._calls), None)
            while frame is not None and (id(frame), id(frame.f_code)) != innermost:
                frame = frame.f_back
            return frame is not None
        return not _has_ended(caller)

    def is_in_function_of(self, other: "Site") -> bool:
        """Whether one running function has made both calls."""
        return next(iter(self._calls), None) == next(iter(other._calls), None)

    def is_confusable_with(self, earlier: "Site") -> bool:
        """Whether the end of the earlier block may be taken for the end of the one that the caller begins here."""
        # A `with` statement ends its own block, and a running thread or task has a stack of its own.
        if not earlier._has_whole_stack or not (earlier.runner == self.runner or _has_ended(earlier.runner())):
            return False
        if not self._has_whole_stack and self.distance(earlier) == sys.maxsize:
            return False
        # A suspended generator has a function of its own. All other functions have returned, or run the caller.
        generator = next((call for call, (code, _) in earlier._calls.items() if code.co_flags & _GENERATOR), None)
        return generator is None or generator in Site(whole_stack=True)._calls

    def distance(self, earlier: "Site") -> int:
        """How many calls lie between this site and the innermost function that it shares with `earlier`."""
        return next((depth for depth, call in enumerate(self._calls) if call in earlier._calls), sys.maxsize)

    def follows(self, earlier: "Site") -> bool:
        """Whether the function that made the earlier call has gone on from there and now waits for this one. This site must
        have the whole stack.
        """
        calls = list(earlier._calls.items())
        entering = [code.co_name in _ENTERING for _, (code, _) in calls] + [False]
        for depth, (call, (code, offset)) in enumerate(calls):
            if not entering[depth] and call in self._calls and _has_gone_on(code, offset, self._calls[call][1]):
                return True
            # A context manager of the program acts for the function that enters it.
            if not entering[depth] and not entering[depth + 1]:
                break
        return False


def _has_ended(runner: Any) -> bool:
    """Whether a thread, green thread or task has ended. It is None if it has been freed."""
    if isinstance(runner, threading.Thread):
        # `is_alive` may yield under gevent, and raise for a thread that Python has not started.
        return runner not in threading.enumerate()
    return runner is None or (runner.dead if hasattr(runner, "dead") else runner.done())


def _has_gone_on(code: CodeType, before: int, now: int) -> bool:
    """False for the loop of a thread pool, which is in the same call for every job. One call has several offsets."""
    low, high = sorted((before, now))
    return low != high and any(
        low < each.offset <= high and each.opname != "CALL" for each in dis.get_instructions(code)
    )


@dataclass(slots=True)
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
        if self._open and scoped:
            self._warn_if_ambiguous(site)
        self._open[site] = Block(site, acquired, scoped)

    def _warn_if_ambiguous(self, site: Site) -> None:
        for block in self._open.copy().values():
            if block.scoped and site.is_confusable_with(block.site):
                site.place.warn(_AMBIGUOUS.format(block.site.place))
                return

    def own(self) -> _T | None:
        """What the latest open block of the calling thread or task has acquired."""
        caller, blocks = runner(), reversed(self._open.copy().values())
        return next((block.acquired for block in blocks if block.site.runner() is caller), None)

    def discard(self, site: Site) -> None:
        """Forgets a block whose beginning was interrupted."""
        self._open.pop(site, None)

    def end(
        self, taken: list[Block[_T] | None], may_end: Callable[[Block[_T]], bool] | None = None
    ) -> Block[_T] | None:
        """Moves the caller's block into `taken` and returns it. None if the caller has none. A second call with the same
        list returns the same, also if the first was interrupted.
        """
        while not taken:
            blocks = self._open.copy()
            if sites := list(blocks) if may_end is None else [site for site in blocks if may_end(blocks[site])]:
                # One native call, which no signal handler can divide. It adds nothing if another thread was faster.
                taken.extend(filter(None, map(self._open.pop, [_of_caller(sites)], [None])))
            else:
                taken.append(None)
        return taken[0]


def _of_caller(sites: list[Site]) -> Site:
    """The site of the block that the caller ends. Of nested blocks the latest ends first."""
    if len(sites) == 1:
        return sites[0]

    # A `with` statement ends its block in the function that began it.
    here = Site()
    if own := [site for site in sites if here.is_in_function_of(site)]:
        return own[-1]

    here = Site(whole_stack=True)
    nearest = min(reversed(sites), key=here.distance)
    if here.distance(nearest) != sys.maxsize:
        return nearest
    # Without any clue take the oldest: of one lock's guards, only the latest can still be held.
    return next((site for site in reversed(sites) if site.runner == here.runner), sites[0])
