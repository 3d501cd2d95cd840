"""Ties a job to the ticks of Celery beat, however long its task waits in a queue."""

import dataclasses
import time
from collections.abc import Callable
from typing import Any

from ._tick import Tick
from ._values import Length

__all__ = ["sent_tick"]

_HEADER = "keystead_sent"


def sent_tick(offset: Length = 0) -> Callable[[], Tick]:
    """The `tick` for the job of a task: the one that was due when the task was sent. `offset` is as in `Tick.clock`.

    From this call on, the process writes the time into a header of each task that it sends. So call it in a module that
    beat imports too, such as that of the task. A task without the header gets the tick of the worker's clock.

    When Celery retries the task, the tick that failed runs again, also in a job without `retry`.
    """
    from celery import current_task, signals  # type: ignore[import-not-found, import-untyped, unused-ignore]

    signals.before_task_publish.connect(_stamp)
    of_clock = Tick.clock(offset)

    def tick() -> Tick:
        request = current_task.request if current_task else {}
        sent = request.get(_HEADER)
        due = of_clock if sent is None else Tick.fired(sent, offset)
        return dataclasses.replace(due, _is_retry=bool(request.get("retries")))

    return tick


def _stamp(headers: dict[str, Any], **_: object) -> None:
    # A task that is retried keeps its headers, and with them its tick.
    headers.setdefault(_HEADER, time.time())
