"""The client in real schedulers, servers and libraries. They are heavy, so only the long run has them."""

import contextlib
import importlib
import os
import pickle
import signal
import socket
import subprocess
import sys
import time
from datetime import UTC, datetime
from pathlib import Path

import pytest
from celery import Celery
from frameworks.ticks import PERIOD_SECS, tick_at
from servers import until
from test_applications import ask

import keystead
from keystead.apscheduler import trigger
from keystead.celery import sent_tick

PROGRAMS = Path(__file__).parent / "frameworks"
SCHEDULERS = {
    "apscheduler": ["-m", "with_apscheduler"],
    "celery": ["-m", "celery", "--app=with_celery", "worker", "--beat", "--concurrency=1", "--without-mingle"],
}


@contextlib.contextmanager
def running(command, directory, server, **options):
    """Runs a program in a session of its own, and kills all its processes at the end."""
    environment = os.environ | {"ETCDCTL_ENDPOINTS": server.endpoint, "PYTHONPATH": str(PROGRAMS)}
    with subprocess.Popen(command, cwd=directory, env=environment, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            os.killpg(process.pid, signal.SIGKILL)


@pytest.mark.parametrize("scheduler", SCHEDULERS)
def test_two_instances_run_each_tick_once_while_one_run_is_late_and_one_is_killed(scheduler, tmp_path):
    def runs():
        lines = map(str.split, (tmp_path / "runs").read_text().splitlines())
        return [(int(tick), int(instance), float(delay)) for tick, instance, delay in lines]

    def wait_for(tick):
        def has_ended():
            return any(each[0] >= tick for each in runs()) and client.jobs()[0].state == "finished"

        until(has_ended, f"run of tick {tick}", 180)

    for name in "runs", "late":
        (tmp_path / name).touch()
    with keystead.Server() as server, server.client() as client, contextlib.ExitStack() as instances:
        for name in "ab":
            (tmp_path / name / "queue").mkdir(parents=True)
            instances.enter_context(running([sys.executable, *SCHEDULERS[scheduler]], tmp_path / name, server))
        wait_for(0)
        late = tick_at(time.time()) + 2 * PERIOD_SECS
        (tmp_path / "late").write_text(str(late))
        wait_for(late + 2 * PERIOD_SECS)
        last, killed, _ = runs()[-1]
        os.killpg(killed, signal.SIGKILL)
        wait_for(last + 2 * PERIOD_SECS)
    ticks = sorted(tick for tick, _, _ in runs())
    assert ticks == list(range(ticks[0], ticks[-1] + 1, PERIOD_SECS))
    assert [delay > PERIOD_SECS / 3 for tick, _, delay in runs() if tick == late] == [True]


@pytest.mark.parametrize("options", [[], ["--threads=4"], ["--py-call-osafterfork"]], ids=str)
def test_the_workers_of_uwsgi_use_what_was_opened_at_import(options, tmp_path):
    def respond():
        return ask(f"127.0.0.1:{listener.getsockname()[1]}", "GET", "/")

    uwsgi = [Path(sys.executable).with_name("uwsgi"), "--master", "--processes=2", f"--home={sys.prefix}", *options]
    with keystead.Server() as server, server.client() as client, socket.create_server(("127.0.0.1", 0)) as listener:
        client.put("config/color", "blue")
        uwsgi += ["--module=with_uwsgi", f"--http-socket=fd://{listener.fileno()}"]
        with running(uwsgi, tmp_path, server, pass_fds=[listener.fileno()]):
            assert respond()[1:] == ["blue", []]
            client.put("config/color", "green")
            with client.register("services/api", "a:1"):
                until(lambda: respond()[1:] == ["green", ["a:1"]], "change")
            warning = f"{respond()[0]} the callback of a watch runs only in the parent process"
            until(lambda: warning in (tmp_path / "records").read_text(), "log record of the worker")


def test_cloudpickle_sends_a_decorated_function(other):
    @other.job("report", every="1h", tick=keystead.Tick.clock())
    @other.lock("x")
    def task():
        return other.lock("x").locked()

    assert pickle.loads(importlib.import_module("cloudpickle").dumps(task))() is True


def test_trio_is_told_what_to_use(other):
    trio = importlib.import_module("trio")

    async def main():
        with pytest.raises(RuntimeError, match=r"client\.sync"):
            await other.aio.get("k")
        assert await trio.to_thread.run_sync(other.aio.sync.get, "k") is None

    trio.run(main)


def test_a_task_that_celery_retries_runs_its_tick_again(other):
    attempts = []

    @Celery(broker="memory://").task(autoretry_for=[OSError])
    @other.job("report", every="90000d", tick=sent_tick())
    def report():
        attempts.append(report.request.retries)
        if len(attempts) == 1:
            raise OSError

    # The second is the same tick from the beat of another host.
    report.apply(), report.apply()
    assert attempts == [0, 1]


def test_a_trigger_has_the_weekdays_and_the_zone_of_its_job(other):
    stored = pickle.loads(pickle.dumps(trigger(other.job("report", cron="0 9 * * 0-4", zone="America/New_York"))))
    thursday, sunday = (datetime(2026, 1, day, 14, tzinfo=UTC) for day in (8, 11))
    assert stored.get_next_fire_time(None, thursday) == thursday
    assert stored.get_next_fire_time(thursday, thursday) == sunday
    with pytest.raises(TypeError, match="cron schedule"):
        trigger(other.job("report", every="1h"))
