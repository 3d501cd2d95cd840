"""One instance of a Celery application, with a beat and a broker of its own."""

import time
from datetime import datetime
from typing import Any

from celery import Celery, current_task, schedules, signals
from ticks import PERIOD_SECS, record, start_late_if_asked, tick_at

import keystead
from keystead.celery import sent_tick


class EachTick(schedules.schedule):
    """Like `crontab`, whose shortest period is a minute."""

    def is_due(self, last_run_at: datetime) -> schedules.schedstate:
        now = time.time()
        return schedules.schedstate(tick_at(now) > last_run_at.timestamp(), tick_at(now) + PERIOD_SECS - now)


client = keystead.Client(from_env=True)
app = Celery(broker="filesystem://")
app.conf.broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue"}
app.conf.beat_schedule = {"report": {"task": "with_celery.report", "schedule": EachTick(PERIOD_SECS)}}


@app.task
@client.job("report", every=PERIOD_SECS, tick=sent_tick())
def report() -> None:
    record(tick_at(current_task.request.keystead_sent))


@signals.task_prerun.connect
def wait_in_queue(task: Any, **_: object) -> None:
    start_late_if_asked(tick_at(task.request.keystead_sent), 1.3 * PERIOD_SECS)
