"""One instance of a Celery application, with a beat and a broker of its own."""

from typing import Any

from celery import Celery, current_task, signals
from ticks import PERIOD_SECS, record, start_late_if_asked, tick_at

import keystead
from keystead.celery import schedule, sent_tick

client = keystead.Client(from_env=True)
job = client.job("report", cron=f"*/{PERIOD_SECS} * * * * *", tick=sent_tick())
app = Celery(broker="filesystem://")
app.conf.broker_transport_options = {"data_folder_in": "queue", "data_folder_out": "queue"}
app.conf.beat_schedule = {"report": {"task": "with_celery.report", "schedule": schedule(job)}}


@app.task
@job
def report() -> None:
    record(tick_at(current_task.request.keystead_sent))


@signals.task_prerun.connect
def wait_in_queue(task: Any, **_: object) -> None:
    start_late_if_asked(tick_at(task.request.keystead_sent), 1.3 * PERIOD_SECS)
