"""Jobs that run once in a period."""

from __future__ import annotations

import traceback
from collections.abc import Callable
from types import TracebackType
from typing import Any

from ._blocks import Blocks, Site
from ._errors import KeysteadError
from ._modes import Blocking, OnLoop


class JobRun:
    """A run of a job that this process has to itself."""

    __slots__ = ("output",)
    output: str

    def __init__(self) -> None:
        self.output = ""

    def __repr__(self):
        return f"<{type(self).__name__} with output {self.output!r}>"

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


class JobVerbs:
    """A job: a context manager whose block gets a `JobRun`, or None if there is nothing to do."""

    def __init__(self, start: Callable[[], Any]) -> None:
        """`start` returns the native call that starts the job."""
        self._start = start
        self._blocks = Blocks()

    def __bool__(self) -> bool:
        raise TypeError("a job has no truth value: write `with client.job(...) as run:` and test `run`")

    def _begin(self, native):
        run = None if native is None else JobRun()
        self._blocks.begin(Site(), (native, run))
        return run

    def _end(self, error):
        """The native call that records the result of the caller's block. None if that block had nothing to do."""
        native, run = self._blocks.end()
        if native is None:
            return None
        code, output = run._result(error)
        # File names that are not UTF-8 have lone surrogates.
        return native.finish(code, output.encode(errors="backslashreplace"))


class Job(JobVerbs, Blocking):
    __doc__ = JobVerbs.__doc__

    def __enter__(self) -> JobRun | None:
        return self._begin(self._run(self._start()))

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if (finish := self._end(error)) is None:
            return
        try:
            self._finish(finish)
        except KeysteadError as failed:
            if error is None:
                raise
            error.add_note(f"the result was not recorded: {failed}")


class AsyncJob(JobVerbs, OnLoop):
    __doc__ = JobVerbs.__doc__

    async def __aenter__(self) -> JobRun | None:
        return self._begin(await self._run(self._start()))

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if (finish := self._end(error)) is None:
            return
        try:
            await self._finish(finish)
        except KeysteadError as failed:
            if error is None:
                raise
            error.add_note(f"the result was not recorded: {failed}")
