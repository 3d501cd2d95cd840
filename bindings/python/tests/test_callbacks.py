"""Functions of the program that the client calls in the background: for watches, for lost locks and while it leads."""

import asyncio
import gc
import queue
import time

import pytest
from servers import until
from test_processes import run

import keystead

LIMIT = 60


@pytest.fixture
def member(keystead_member):
    """The server makes no difference to these tests."""
    return keystead_member


def errors(caplog):
    return [record.exc_info[0] for record in caplog.records if record.name == "keystead" and record.exc_info]


def test_a_callback_gets_every_change_although_it_raises(other, caplog):
    values = queue.SimpleQueue()
    other.watch("k").on_event(lambda event: values.put(6 // int(event.value)))
    gc.collect()
    for value in "103":
        other.put("k", value)
    assert [values.get(timeout=LIMIT) for _ in range(2)] == [6, 2]
    assert errors(caplog) == [ZeroDivisionError]


async def test_an_async_callback_gets_every_change_until_it_cancels_the_watch(other, caplog):
    values = []

    async def changed(event):
        values.append(event.value)
        if event.value == b"1":
            # Something that the callback awaits was cancelled, and its own task was not.
            raise asyncio.CancelledError
        watch.cancel()

    watch = await other.aio.watch(prefix="k")
    other.txn(then=[keystead.Put(f"k{value}", value) for value in "123"])
    watch.on_event(changed)
    await asyncio.wait(asyncio.all_tasks() - {asyncio.current_task()}, timeout=LIMIT)
    assert values == [b"1", b"2"] and errors(caplog) == [asyncio.CancelledError]


def test_the_error_that_ends_a_watch_is_logged_and_reported(caplog):
    failures = queue.SimpleQueue()
    with keystead.Server() as server, server.client() as client:
        revisions = [client.put("k", value).header.revision for value in "123"]
        client.compact(revisions[-1])
        client.watch("k", start_revision=revisions[0]).on_event(print, on_error=failures.put)
        assert isinstance(failures.get(timeout=LIMIT), keystead.Compacted)
    assert errors(caplog) == [keystead.Compacted]


def test_a_failure_reaches_stderr_if_logging_is_not_set_up(keystead_member, prefix):
    program = """
        import io, sys, threading, keystead
        sys.stderr, done = io.StringIO(), threading.Event()
        client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
        client.watch("k").on_event(lambda event: 1 / int(event.value) and done.set())
        client.put("k", "0"), client.put("k", "1"), done.wait()
        print("ZeroDivisionError" in sys.stderr.getvalue())
        """
    assert run(program, keystead_member.endpoint, prefix) == ["True"]


def test_closing_the_client_of_a_waiting_candidate_reports_no_failure(keystead_member, prefix):
    program = """
        import sys, threading, time, keystead
        client, closed = (keystead.Client(sys.argv[1], namespace=sys.argv[2]) for _ in range(2))
        with client.election("e").campaign("first"):
            closed.election("e").lead("second", print)
            while client.range(prefix="e/", count_only=True).count < 2:
                time.sleep(0.01)
            candidates = [each for each in threading.enumerate() if each.name == "keystead-candidate"]
            closed.close()
            candidates[0].join()
        """
    assert run(program, keystead_member.endpoint, prefix) == []


def test_a_program_that_still_watches_or_leads_exits_quietly(keystead_member, prefix):
    program = """
        import sys, threading, keystead
        client, closed = (keystead.Client(sys.argv[1], namespace=sys.argv[2]) for _ in range(2))
        threading.Thread(target=list, args=[client.watch("k").events()], daemon=True).start()
        for each in client, closed:
            each.watch("k").on_event(print)
            each.election("e").lead("me", lambda leadership, stop: stop.wait())
        closed.close()
        client.get("k")
        """
    assert run(program, keystead_member.endpoint, prefix) == []


def test_a_function_that_cannot_run_in_the_background_is_refused(other):
    with other.watch("k") as watch, other.lock("x") as guard:
        for take in [watch.on_event, guard.on_lost, lambda function: other.election("e").lead("me", function)]:
            with pytest.raises(TypeError, match="callable"):
                take(None)
            with pytest.raises(TypeError, match=r"client\.aio"):
                take(asyncio.sleep)
    with pytest.raises(TypeError, match="str or bytes"):
        other.election("e").lead(42, print)


def test_a_callback_hears_of_a_lost_lock(other, caplog):
    heard = queue.SimpleQueue()
    with other.lock("x") as released:
        released.on_lost(lambda loss: heard.put("released"))
    with pytest.raises(keystead.LockLost), other.lock("x") as guard:
        guard.on_lost(heard.put)
        other.delete(guard.key)
        guard.lost(LIMIT)
    assert heard.get(timeout=LIMIT) == "revoked" and heard.empty()
    until(lambda: "a lock was lost" in caplog.text, "log record")


async def test_an_async_callback_hears_of_a_loss_that_has_ended_its_block(other):
    heard = asyncio.Queue()
    with pytest.raises(keystead.LockLost):
        async with other.aio.lock("x") as guard:
            guard.on_lost(heard.put)
            other.delete(guard.key)
            await asyncio.sleep(LIMIT)
    assert await asyncio.wait_for(heard.get(), LIMIT) == "revoked"


def test_a_callback_does_not_keep_a_dropped_lock(other):
    with pytest.warns(keystead.DroppedWarning):
        other.lock("x").lock().on_lost(print)
    until(lambda: not other.lock("x").locked(), "release")


def test_a_lost_session_is_logged_and_a_closed_one_is_not(other, caplog):
    closed = other.session(6)
    closed.close()
    lost = other.session(6)
    other.revoke(lost)
    until(lambda: f"lease={lost.lease:x}" in caplog.text, "log record")
    assert f"lease={closed.lease:x}" not in caplog.text


def test_a_candidate_leads_again_after_a_loss(other, caplog):
    terms, election = queue.SimpleQueue(), other.election("e")

    def work(leadership, stop):
        terms.put(leadership)
        if not errors(caplog):
            raise ZeroDivisionError
        stop.wait()
        terms.put(leadership.held)

    with election.lead("me", work) as candidate:
        failed, lost = terms.get(timeout=LIMIT), terms.get(timeout=LIMIT)
        assert candidate.leads and candidate.active and errors(caplog) == [ZeroDivisionError]
        other.delete(lost.key)
        assert terms.get(timeout=LIMIT) is False
        assert failed.term < lost.term < terms.get(timeout=LIMIT).term
    assert terms.get_nowait() is True, "it resigns only when the function has returned"
    assert not candidate.leads and not candidate.active and election.leader() is None


def test_a_candidate_is_stopped_without_waiting(other):
    steps, may_return, election = queue.SimpleQueue(), queue.SimpleQueue(), other.election("e")

    def work(leadership, stop):
        steps.put(stop.is_set())
        steps.put(stop.wait(LIMIT))
        may_return.get(timeout=LIMIT)

    with election.lead("me", work) as candidate:
        assert steps.get(timeout=LIMIT) is False
        candidate.stop()
        assert steps.get(timeout=LIMIT) is True and candidate.leads
        may_return.put(None)
        until(lambda: election.leader() is None, "resignation")


def test_the_stop_signal_does_not_depend_on_the_report_of_the_loss(other, monkeypatch):
    monkeypatch.setattr(keystead.Leadership, "on_lost", lambda *_: None)
    seen = queue.SimpleQueue()

    def work(leadership, stop):
        other.delete(leadership.key)
        leadership.lost(LIMIT)
        seen.put((stop.wait(0), stop.is_set()))

    with other.election("e").lead("me", work):
        assert seen.get(timeout=LIMIT) == (True, True)


async def test_a_body_takes_no_step_after_a_loss_while_its_loop_stood_still(other):
    def pause():
        other.delete(guard.key)
        time.sleep(0.5)
        until(lambda: not guard.held, "loss")

    with pytest.raises(keystead.LockLost):
        async with other.aio.lock("x") as guard:
            asyncio.get_running_loop().call_soon(pause)
            await asyncio.sleep(0.4)
            pytest.fail("the body went on")


async def test_an_async_candidate_is_cancelled_and_leads_again(other):
    terms, election = asyncio.Queue(), other.aio.election("e")

    async def work(leadership):
        try:
            await terms.put(leadership)
            await asyncio.Event().wait()
        finally:
            await terms.put(leadership.held)

    async with asyncio.timeout(LIMIT), election.lead("me", work) as candidate:
        lost = await terms.get()
        other.delete(lost.key)
        assert await terms.get() is False
        assert (await terms.get()).term > lost.term and candidate.leads
    assert terms.get_nowait() is True and await election.leader() is None


def test_a_candidate_that_waits_leaves_when_it_is_closed(other):
    def candidates():
        return other.range(prefix="e/", count_only=True).count

    with other.election("e").campaign("first"):
        with other.election("e").lead("second", print) as candidate:
            until(lambda: candidates() == 2, "campaign")
            assert not candidate.leads
        until(lambda: candidates() == 1, "withdrawal")


def test_a_candidate_outlasts_an_outage(caplog):
    terms = queue.SimpleQueue()
    with keystead.Server() as server, server.client(deadline="200ms") as client:
        server.kill()
        with client.election("e").lead("me", lambda leadership, stop: terms.put(leadership.term)):
            until(lambda: "campaigning again" in caplog.text, "failed campaign")
            server.start()
            assert terms.get(timeout=LIMIT) > 0


@pytest.mark.parametrize(
    "patch", ["from gevent import monkey; monkey.patch_all()", "import eventlet; eventlet.monkey_patch()"]
)
def test_callbacks_and_candidates_run_on_green_threads(keystead_member, prefix, patch):
    program = f"""
        import warnings; warnings.simplefilter("ignore")
        {patch}
        import queue, sys, keystead
        client, values = keystead.Client(sys.argv[1], namespace=sys.argv[2]), queue.Queue()
        def work(leadership, stop):
            leadership.put("k", "led")
            stop.wait()
        with client.watch("k").on_event(values.put), client.election("e").lead("first", work):
            print(values.get().value.decode())
            with client.election("e").lead("second", work):
                client.get("k")
        """
    assert run(program, keystead_member.endpoint, prefix) == ["led"]


def test_a_blocked_callback_does_not_delay_the_stop_signal_of_a_leader(other):
    stops, seen = queue.SimpleQueue(), queue.SimpleQueue()

    def work(_, stop):
        stops.put(stop)
        stop.wait()

    def block(_):
        stop = stops.get()
        other.delete(prefix="e/")
        seen.put(stop.wait(60))

    with other.watch("k").on_event(block), other.election("e").lead("a", work):
        other.put("k", "")
        assert seen.get()
