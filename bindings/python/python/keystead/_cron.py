"""The scheduled times of a cron job, for the schedulers that start it."""

from __future__ import annotations

import dataclasses
from datetime import UTC, datetime

from . import _native


@dataclasses.dataclass(frozen=True)
class CronSchedule:
    """A cron expression in a time zone. It has no client, so a scheduler may store it."""

    expression: str
    zone: str | None

    @staticmethod
    def of(job: object) -> CronSchedule:
        if not isinstance(cron := getattr(job, "_cron", None), CronSchedule):
            raise TypeError("expected a job with a cron schedule, from client.job(name, cron=...)")
        return cron

    def after(self, time: datetime) -> datetime:
        """The first scheduled time after `time`."""
        schedule = None, self.expression, self.zone
        found = _native.Client.next_tick(schedule, int(time.timestamp()) * 1000)  # type: ignore[attr-defined]
        if found is None:
            raise ValueError(f"{self} has no scheduled time after {time}")
        return datetime.fromtimestamp(found, UTC)

    def __str__(self) -> str:
        return f"{self.expression} ({self.zone or 'local time'})"
