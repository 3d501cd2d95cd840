"""One instance of a program whose APScheduler has a job for each tick."""

import time

from apscheduler.schedulers.blocking import BlockingScheduler
from ticks import PERIOD_SECS, record, start_late_if_asked, tick_at

import keystead
from keystead.apscheduler import trigger

client = keystead.Client(from_env=True)
scheduler = BlockingScheduler(job_defaults={"misfire_grace_time": None, "max_instances": 3})
job = client.job(lambda _: "report", cron=f"*/{PERIOD_SECS} * * * * *")
report = job(record)


@scheduler.scheduled_job(trigger(job))
def fire() -> None:
    tick = tick_at(time.time())
    start_late_if_asked(tick, 0.4 * PERIOD_SECS)
    report(tick)


scheduler.start()
