"""Ties a job to the ticks of Celery beat, however long its task waits in a queue."""

import dataclasses
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

from ._cron import CronSchedule
from ._job import Job
from ._tick import Tick
from ._values import Duration

__all__ = ["schedule", "sent_tick"]

_HEADER = "keystead_sent"


def schedule(job: Job) -> Any:
    """A schedule for `beat_schedule` that is due at each tick of `job`, whatever Celery's time zone is.

    Raises `TypeError` unless the job has a `cron` schedule.
    """
    return _Schedule(CronSchedule.of(job))


@dataclasses.dataclass
class _Schedule:
    cron: CronSchedule

    def __getstate__(self) -> dict[str, object]:
        # Beat adds its application as an attribute, which must not be stored with the schedule.
        return {"cron": self.cron}

    def now(self) -> datetime:
        return datetime.now(UTC)

    def remaining_estimate(self, last_run_at: datetime) -> timedelta:
        return self.cron.after(last_run_at) - self.now()

    def is_due(self, last_run_at: datetime) -> tuple[bool, float]:
        now = self.now()
        return self.cron.after(last_run_at) <= now, (self.cron.after(now) - now).total_seconds()


def sent_tick(offset: Duration = 0) -> Callable[[], Tick]:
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
