"""Jobs that run on one of many hosts: once for each scheduled time, or once in each period."""

from __future__ import annotations

import functools
import inspect
import traceback
from collections.abc import Callable, Coroutine
from datetime import UTC, datetime, tzinfo
from types import TracebackType
from typing import Any, ParamSpec, TypeVar

from ._blocks import Blocks, Site
from ._cancel_on_loss import CancelledOnLoss, warn_of_abandoned_thread
from ._cleanup import cleanup_on_error
from ._cron import CronSchedule
from ._errors import KeysteadError, LockLost
from ._event_loop import running_loop
from ._modes import Blocking, OnLoop, Returns, awaited
from ._pickling import PickledAsCall, pickled_as_call
from ._tick import Tick, native_start
from ._values import Data, Duration, JobStatus, jobs

_T = TypeVar("_T")
_P = ParamSpec("_P")


class ClientJobs:
    """The methods of a client for jobs."""

    @pickled_as_call
    def job(
        self,
        name: Data | Callable[..., Data],
        *,
        cron: str | None = None,
        zone: str | tzinfo | None = None,
        every: Duration | None = None,
        tick: Tick | Callable[[], Tick] | None = None,
        retry: bool = False,
        ttl: Duration | None = None,
    ) -> Job:
        """A job that all hosts start and one of them runs. It is a context manager and a decorator.

        The block gets a `JobRun`, or None if there is nothing to do. The job fails if the block raises an exception.
        With `retry=True`, a run that failed, or whose process died, may be repeated. `ttl` is how long a run outlives a
        process that was killed or cut off, by default 10 s.

        With `cron`, each scheduled time runs once. `zone` is its time zone, by default this host's. With `every`
        instead, a period begins with a run and the server measures it. `tick` specifies the time to run for: a `Tick`,
        or a function that returns one at each start. A start that is long after its cron tick logs a warning.
        With `keystead.apscheduler.trigger` or `keystead.celery.schedule`, the scheduler uses the job's own schedule.

        A start waits for earlier runs and through an outage: for the time between this tick and the next, plus 70 s.
        Then it raises `DeadlineExceeded` or `Unavailable`, and the tick is skipped.

        `name` may be a function, which gets the arguments of the decorated function. Each name is a job of its own.

        >>> with client.job("report", cron="0 3 * * *", zone="Europe/Berlin") as run:
        ...     if run:
        ...         run.output = "42 rows"

        >>> async with client.job("report", cron="0 3 * * *", zone="Europe/Berlin") as run:
        ...     if run:
        ...         run.output = "42 rows"
        """
        zone = str(zone) if isinstance(zone, tzinfo) else zone
        schedule = every, cron, zone
        self._native.check_schedule(schedule)

        def start(*args, **keywords):
            named = name(*args, **keywords) if callable(name) else name
            return self._native.start_job(named, schedule, ttl, *native_start(retry, tick))

        return self._Job(start, tick, None if callable(name) else name, CronSchedule(cron, zone) if cron else None)

    def jobs(self, prefix: Data = "") -> Returns[list[JobStatus]]:
        """The jobs whose names begin with `prefix`, with the results of their last runs: a list of `JobStatus`."""
        return self._run(self._native.jobs(prefix), jobs)


class JobRun:
    """A run of a job that this process has to itself."""

    __slots__ = ("_body", "_native", "_tick", "output")
    output: str

    def __init__(self) -> None:
        self.output = ""
        # None after the block, so that a reference to this object does not keep the run alive.
        self._native = None
        self._body = None
        self._tick = None

    @property
    def tick(self) -> datetime | None:
        """The scheduled time that this run is for, in UTC. None for a job with `every` and without a `tick`."""
        return None if self._tick is None else datetime.fromtimestamp(self._tick, UTC)

    @property
    def held(self) -> bool:
        """Whether this process still has the run to itself, according to the local clock. Sends no request. Once it is
        false, another process may start the job, so stop its work.
        """
        return (native := self._native) is not None and native.state[0] != "lost"

    def check(self) -> None:
        """Raises `LockLost` unless the run is `held`."""
        if not self.held:
            raise LockLost("this process no longer has the run of the job to itself")

    def __repr__(self):
        return f"<{type(self).__name__} with output {self.output!r}>"

    def _record(self, error):
        """Starts to record the result. Returns the call that waits for that, or None if it was started before."""
        if self._native is None:
            return None
        code, output = self._result(error)
        # File names that are not UTF-8 have lone surrogates.
        recording = self._native.finish(code, output.encode(errors="backslashreplace")).detach()
        self._native = None
        return recording

    def _result(self, error):
        """The exit code and the output to record when the block has ended with `error`."""
        # The work is done, so no type of output may prevent the record.
        output = self.output.decode(errors="replace") if isinstance(self.output, bytes) else str(self.output)
        if error is None:
            return 0, output
        if isinstance(error, SystemExit) and isinstance(error.code, int | None):
            return (error.code or 0) & 0xFF, output
        if output and not output.endswith("\n"):
            output += "\n"
        return 1, output + "".join(traceback.format_exception(error))


class JobMethods(PickledAsCall):
    """A job: a context manager whose block gets a `JobRun`, or None if there is nothing to do. In asyncio the body
    is cancelled when the run is lost.

    As a decorator it starts the job with each call of the function. If there is nothing to do, the call returns None
    and the function does not run. Calls with different arguments are one job, unless its name is a function of them.
    """

    def __init__(
        self,
        start: Callable[..., Any],
        tick: object = None,
        fixed_name: Data | None = None,
        cron: CronSchedule | None = None,
    ) -> None:
        """`start` takes the arguments of a decorated function, and returns the native call that starts the job."""
        self._start = start
        self._fixed_name = fixed_name
        self._tick = tick
        self._cron = cron
        self._blocks = Blocks()

    def __bool__(self) -> bool:
        raise TypeError("a job has no truth value: write `with client.job(...) as run:` and test `run`")

    def _check_decorated(self, function):
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError("a job cannot decorate a generator, whose body runs after the call: use `with` inside it")
        if isinstance(self._tick, Tick) and self._tick._is_fixed:
            raise TypeError(
                "with one fixed tick the function would run only once: pass a function that returns the tick"
            )

    def _another(self, args, keywords):
        """The job of one call. It has no open blocks, so that calls on several threads cannot end each other's."""
        return type(self)(functools.partial(self._start, *args, **keywords))

    def _not_run(self, args, keywords):
        """Warns if the call that has run instead of this one may have had other arguments."""
        if self._fixed_name is not None and (args or keywords):
            Site().place.warn(
                f"a call with arguments was skipped, because the job {self._fixed_name!r} runs once whatever its "
                "arguments are; pass a function of the arguments as the job's name"
            )

    def _discard(self, site, run, error):
        """Ends a run that was interrupted before its block began."""
        run._record(error)
        self._blocks.discard(site)

    def _end(self, taken):
        """The caller's block."""
        if (block := self._blocks.end(taken)) is None:
            raise RuntimeError("no block of this job is open")
        return block

    def _abandon(self, taken, kind, error, traceback):
        if block := self._blocks.end(taken):
            block.acquired._record(error)


class Job(JobMethods, Blocking):
    __doc__ = JobMethods.__doc__

    def __call__(self, function: Callable[_P, _T]) -> Callable[_P, _T | None]:
        self._check_decorated(function)
        if inspect.iscoroutinefunction(function):
            raise TypeError("an async function needs the job of an AsyncClient: use client.aio.job(...)")

        @functools.wraps(function)
        def once(*args, **keywords):
            with self._another(args, keywords) as run:
                return function(*args, **keywords) if run else self._not_run(args, keywords)

        return once

    def __enter__(self) -> JobRun | None:
        site, run = Site(), JobRun()
        run._native = self._run(self._start())
        try:
            run._tick = run._native and run._native.tick
            self._blocks.begin(site, run)
        except BaseException as error:
            self._discard(site, run, error)
            raise
        return run._native and run

    @cleanup_on_error(JobMethods._abandon, taken=True)
    def __exit__(
        self,
        taken: list[Any],
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if (recording := self._end(taken).acquired._record(error)) is None:
            return
        try:
            self._run(recording)
        except KeysteadError as failed:
            _report(failed, error)


class AsyncJob(JobMethods, OnLoop):
    __doc__ = JobMethods.__doc__

    def __call__(self, function: Callable[_P, Coroutine[Any, Any, _T]]) -> Callable[_P, Coroutine[Any, Any, _T | None]]:
        self._check_decorated(function)
        if not inspect.iscoroutinefunction(function):
            raise TypeError("a function that is not async needs the job of a Client: use client.sync.job(...)")

        @functools.wraps(function)
        async def once(*args, **keywords):
            async with self._another(args, keywords) as run:
                return await function(*args, **keywords) if run else self._not_run(args, keywords)

        return once

    @awaited
    async def run_in_thread(self, function: Callable[..., _T], /, *args: Any) -> _T | None:
        """Starts the job on a thread, calls `function(run, *args)` there, and returns its result. Returns None if there
        is nothing to do. The run lasts until the function has returned, also if this task is cancelled. A name that is
        a function gets `args`.
        """
        import asyncio

        def work():
            with Job(functools.partial(self._start, *args)) as run:
                return function(run, *args) if run else self._not_run(args, {})

        # `to_thread` would not say why it finds no loop under trio.
        running_loop()
        return await asyncio.to_thread(work)

    async def __aenter__(self) -> JobRun | None:
        site, run = Site(), JobRun()
        run._native = await self._run(self._start())
        try:
            run._tick = run._native and run._native.tick
            self._blocks.begin(site, run)
            if run._native is not None:
                run._body = CancelledOnLoss(run._native, lambda: run._native is None)
        except BaseException as error:
            self._discard(site, run, error)
            raise
        return run._native and run

    @cleanup_on_error(JobMethods._abandon, taken=True)
    def __aexit__(
        self,
        taken: list[Any],
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> Returns[None]:
        block = self._end(taken)
        run = block.acquired
        body, run._body = run._body, None
        cancelled = body is not None and body.end(error)
        if body is not None:
            warn_of_abandoned_thread(error, "the run of the job", block.site.place)
        if cancelled:
            # The cleanup records the result, without waiting for a server that may be out of reach.
            raise LockLost("the run of the job was lost") from error
        return self._recorded(run._record(error), error)

    @awaited
    async def _recorded(self, recording, error):
        try:
            if recording is not None:
                await self._run(recording)
        except KeysteadError as failed:
            _report(failed, error)


def _report(failed, error):
    """Reports that the result was not recorded. The exception of the body, `error`, matters more."""
    if error is None:
        raise failed
    error.add_note(f"the result was not recorded: {failed}")
