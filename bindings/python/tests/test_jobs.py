"""Who holds a lock, and scheduled jobs."""

import asyncio
import json
import os
import socket
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from servers import until

from keystead import Tick


def end_period(client, job):
    """Ends the period of the job's last run, as time would."""
    client.revoke(json.loads(client.get(f"__jobs/{job}").value)["period"])


def test_a_lock_says_who_holds_it_and_who_waits(face, client, other):
    with face.entered(client.lock("locks/x")) as guard, other.session(10) as session:
        other.put("locks/x/of-nobody", "")
        # A user of Go's package, who leaves the value empty.
        session.put(f"locks/x/{session.lease:x}", "")
        [lock] = face.do(client.locks("locks/"))
        assert lock.name == b"locks/x"
        [holder], [waiter] = lock.holders, lock.waiters
        assert (holder.key, holder.lease, holder.fencing_token) == (guard.key, guard.lease, guard.fencing_token)
        assert (holder.process.host, holder.process.pid) == (socket.gethostname(), os.getpid())
        assert holder.process.program == "pytest"
        assert abs(datetime.now(UTC) - holder.process.since) < timedelta(minutes=5)
        assert waiter.process is None and waiter.lease == session.lease
    assert face.do(client.locks()) == []


def test_a_job_runs_once_in_a_period(face, client, other):
    with face.entered(client.job("report", every="1h")) as run:
        run.output = "42 rows"
        [status] = face.do(client.jobs("rep"))
        assert (status.name, status.state, status.exit_code) == (b"report", "running", None)
        assert status.process.pid == os.getpid() and status.every == 3600
        # The period may end before the run.
        end_period(other, "report")
        with other.job("report", every="1h") as theirs:
            assert theirs is None
    [status] = face.do(client.jobs())
    assert (status.state, status.exit_code, status.output) == ("finished", 0, "42 rows")
    with pytest.raises(ZeroDivisionError), other.job("report", every="1h") as theirs:
        theirs.output = "begun"
        raise ZeroDivisionError
    with face.entered(client.job("report", every="1h")) as run:
        assert run is None
    [status] = face.do(client.jobs())
    assert status.exit_code == 1
    assert status.output.startswith("begun\nTraceback") and "ZeroDivisionError" in status.output
    with pytest.raises(SystemExit), face.entered(client.job("report", every="1h", retry=True)):
        raise SystemExit(3)
    [status] = face.do(client.jobs())
    assert status.exit_code == 3


def test_a_job_cannot_be_taken_for_its_run(client):
    with pytest.raises(TypeError, match=r"with client\.job"):
        assert client.job("report", every="1h")


@pytest.mark.parametrize(("output", "recorded"), [(42, "42"), (b"rows", "rows"), ("caf\udce9", "caf\\udce9")])
def test_a_run_is_recorded_with_any_output(face, client, output, recorded):
    with face.entered(client.job("report", every="1d")) as run:
        run.output = output
    [status] = face.do(client.jobs())
    assert (status.exit_code, status.output) == (0, recorded)


def test_a_period_below_a_second_is_refused(face, client):
    with pytest.raises(ValueError, match="the period of a job"), face.entered(client.job("report", every=0)):
        pass


NOON = datetime(2026, 1, 5, 12, tzinfo=UTC)


def test_each_tick_of_a_job_runs_once(face, client):
    def runs(tick):
        with face.entered(client.job("report", every="1h", tick=tick)) as run:
            return run is not None

    assert runs(Tick.fired(NOON + timedelta(minutes=50)))
    assert not runs(Tick.scheduled(NOON.timestamp()))
    assert runs(Tick.fired(NOON + timedelta(minutes=58))), "a host that is a little early gets the coming tick"
    assert not runs(lambda: Tick.scheduled(NOON + timedelta(hours=1)))
    assert runs(Tick.fired(NOON, offset="30m"))
    assert not runs(Tick.scheduled(NOON - timedelta(minutes=30)))
    assert runs(Tick.clock())
    with pytest.raises(TypeError, match=r"keystead\.Tick\.clock"):
        runs(True)
    with pytest.raises(ValueError, match="1970"):
        runs(Tick.scheduled(-1))


def test_a_cron_job_records_the_times_that_it_skips(face, client):
    def runs(time, zone):
        job = client.job("report", cron="0 13 * * *", zone=zone, tick=Tick.fired(time), ttl=30)
        with face.entered(job) as run:
            return run is not None

    assert runs(NOON, "Europe/Berlin")
    assert not runs(NOON + timedelta(seconds=70), ZoneInfo("Europe/Berlin"))
    assert runs(NOON + timedelta(days=2), "Europe/Berlin")
    [status] = face.do(client.jobs())
    assert (status.cron, status.skipped) == ("0 13 * * * (Europe/Berlin)", (NOON + timedelta(days=1),))
    assert len(status) == 7


def test_a_wrong_schedule_is_refused_where_the_job_is_defined(other):
    for schedule, error, cause in [
        ({}, TypeError, "either cron or every"),
        ({"cron": "@daily", "every": "1d"}, TypeError, "either cron or every"),
        ({"every": "1d", "zone": "UTC"}, TypeError, "only a cron schedule"),
        ({"cron": "0 24 * * *"}, ValueError, "invalid cron expression"),
        ({"cron": "@daily", "zone": "Berlin"}, ValueError, "unknown time zone"),
    ]:
        with pytest.raises(error, match=cause):
            other.job("report", **schedule)


@pytest.mark.filterwarnings("error")
def test_a_name_that_is_a_function_gives_each_argument_its_own_job(other):
    @other.job(lambda customer: f"report/{customer}", cron="@daily", tick=lambda: Tick.fired(NOON))
    def report(customer):
        return customer

    assert [report("a"), report(customer="b"), report("a"), report("b")] == ["a", "b", None, None]
    assert [job.name for job in other.jobs()] == [b"report/a", b"report/b"]


def test_a_decorated_function_runs_once_for_each_tick(other):
    ticks = map(Tick.scheduled, [1, 1, 2, 2, 3])

    @other.job("report", every="1h", tick=ticks.__next__)
    def divide(number):
        return 6 // number

    @other.aio.job("report", every="1h", tick=ticks.__next__)
    async def double(number):
        return 2 * number

    with pytest.warns(RuntimeWarning, match="'report' runs once whatever its arguments are") as warned:
        assert [divide(2), divide(3), asyncio.run(double(4)), asyncio.run(double(5))] == [3, None, 8, None]
    assert len(warned) == 2
    with pytest.raises(ZeroDivisionError):
        divide(0)
    assert other.jobs()[0].exit_code == 1


def test_a_job_refuses_functions_that_it_would_not_guard(other):
    def generator():
        yield

    for job, function, reason in [
        (other.job("report", every="1h"), generator, "generator"),
        (other.job("report", every="1h"), asyncio.sleep, r"client\.aio"),
        (other.aio.job("report", every="1h"), print, r"client\.sync"),
        (other.job("report", every="1h", tick=Tick.scheduled(NOON)), print, "only once"),
    ]:
        with pytest.raises(TypeError, match=reason):
            job(function)


def test_a_run_has_its_tick_and_a_firing_far_from_it_warns(face, client, caplog):
    thursday, friday = (datetime(2026, 1, day, 9, tzinfo=UTC) for day in (8, 9))
    with face.entered(client.job("report", cron="0 9 * * 0-4", zone="UTC", tick=Tick.fired(friday))) as run:
        assert run.tick == thursday
    until(lambda: "fired at Fri 2026-01-09 09:00:00 UTC" in caplog.text, "warning")
    assert "is Thu 2026-01-08 09:00:00 UTC" in caplog.text
    with face.entered(client.job("plain", every="1h")) as run:
        assert run.tick is None
