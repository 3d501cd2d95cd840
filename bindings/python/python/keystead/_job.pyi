# bindings/generate writes this file from the annotations in _job.py.

from collections.abc import Callable, Coroutine
from datetime import datetime
from types import TracebackType
from typing import Any, ParamSpec, TypeVar

from ._cron import CronSchedule
from ._values import Data

_T = TypeVar("_T")
_P = ParamSpec("_P")

class JobRun:
    """A run of a job that this process has to itself."""

    output: str
    def __init__(self) -> None: ...
    @property
    def tick(self) -> datetime | None:
        """The scheduled time that this run is for, in UTC. None for a job with `every` and without a `tick`."""
    @property
    def held(self) -> bool:
        """Whether this process still has the run to itself, according to the local clock. Sends no request. Once it is
        false, another process may start the job, so stop its work.
        """
    def check(self) -> None:
        """Raises `LockLost` unless the run is `held`."""

class Job:
    """A job: a context manager whose block gets a `JobRun`, or None if there is nothing to do. In asyncio the body
    is cancelled when the run is lost.

    As a decorator it starts the job with each call of the function. If there is nothing to do, the call returns None
    and the function does not run. Calls with different arguments are one job, unless its name is a function of them.
    """
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(
        self,
        start: Callable[..., Any],
        tick: object = None,
        fixed_name: Data | None = None,
        cron: CronSchedule | None = None,
    ) -> None:
        """`start` takes the arguments of a decorated function, and returns the native call that starts the job."""
    def __call__(self, function: Callable[_P, _T]) -> Callable[_P, _T | None]: ...
    def __enter__(self) -> JobRun | None: ...
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None: ...

class AsyncJob:
    """A job: a context manager whose block gets a `JobRun`, or None if there is nothing to do. In asyncio the body
    is cancelled when the run is lost.

    As a decorator it starts the job with each call of the function. If there is nothing to do, the call returns None
    and the function does not run. Calls with different arguments are one job, unless its name is a function of them.
    """
    def __reduce__(self) -> tuple[Any, ...]: ...
    def __init__(
        self,
        start: Callable[..., Any],
        tick: object = None,
        fixed_name: Data | None = None,
        cron: CronSchedule | None = None,
    ) -> None:
        """`start` takes the arguments of a decorated function, and returns the native call that starts the job."""
    def __call__(
        self, function: Callable[_P, Coroutine[Any, Any, _T]]
    ) -> Callable[_P, Coroutine[Any, Any, _T | None]]: ...
    async def run_in_thread(self, function: Callable[..., _T], /, *args: Any) -> _T | None:
        """Starts the job on a thread, calls `function(run, *args)` there, and returns its result. Returns None if there
        is nothing to do. The run lasts until the function has returned, also if this task is cancelled. A name that is
        a function gets `args`.
        """
    async def __aenter__(self) -> JobRun | None: ...
    def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> Coroutine[Any, Any, None]: ...
