"""Lets APScheduler 3 fire at the scheduled times of a job, so that an application states its schedule once."""

import dataclasses
import importlib
from datetime import UTC, datetime, timedelta
from typing import Any

from ._cron import CronSchedule
from ._job import AsyncJob, Job

__all__ = ["trigger"]


def trigger(job: Job | AsyncJob) -> Any:
    """A trigger for `add_job` or `scheduled_job` that fires at each tick of `job`, whatever the scheduler's time zone is.

    Raises `TypeError` unless the job has a `cron` schedule.
    """
    # Not a base class, so that tools can import this module without APScheduler.
    importlib.import_module("apscheduler.triggers.base").BaseTrigger.register(_Trigger)
    return _Trigger(CronSchedule.of(job))


@dataclasses.dataclass(frozen=True)
class _Trigger:
    cron: CronSchedule

    def get_next_fire_time(self, previous_fire_time: datetime | None, now: datetime) -> datetime:
        return self.cron.after(previous_fire_time or now.astimezone(UTC) - timedelta.resolution)

    def __str__(self) -> str:
        return str(self.cron)
