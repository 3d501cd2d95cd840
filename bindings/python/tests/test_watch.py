"""Watches: no change is lost or repeated, and every gap is reported."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import until

import keystead
from keystead import Diff, Disconnected, Events, Progress, Reset, Resumed


def test_a_watch_tells_every_change_in_order(face, client):
    with face.entered(client.watch(prefix="k/", prev_kv=True)) as watch:
        face.do(client.put("k/a", "1"))
        face.do(client.put("k/a", "2"))
        face.do(client.delete("k/a"))
        events = face.take(watch.events(), 3)
        assert [event.kind for event in events] == ["put", "put", "delete"]
        assert [event.value for event in events] == [b"1", b"2", b""]
        assert events[1].prev_kv.value == b"1" and events[2].key == b"k/a"
        lag = watch.lag()
        assert lag.connected and lag.revision >= events[2].kv.mod_revision
        with pytest.raises(keystead.DeadlineExceeded):
            face.do(watch.next(timeout="50ms"))
        watch.cancel()
        assert face.do(watch.next()) is None and face.all(watch) == []


@pytest.mark.parametrize(
    ("size", "keys", "events"), [("max_bytes", "max_keys", "max_events"), ("most_bytes", "most_keys", "most")]
)
def test_a_limit_applies_under_its_name_and_its_alias(other, size, keys, events):
    other.put("k", "v")
    with pytest.raises(keystead.TooLarge):
        other.cache("k", **{size: 1})
    with pytest.raises(ValueError):
        other.watch("k", state_first=True, on_gap="diff", **{keys: -1})
    with other.watch("k", state_first=True) as watch, pytest.raises(ValueError):
        watch.next_batch(**{events: 0})


def test_the_changes_of_a_transaction_arrive_in_one_notice(face, client):
    with face.entered(client.watch(prefix="")) as watch:
        face.do(client.txn(then=[keystead.Put(f"k{number}", "v") for number in range(5)]))
        notice = face.do(watch.next())
        assert isinstance(notice, Events) and notice.last
        assert [event.key for event in notice.events] == [b"k0", b"k1", b"k2", b"k3", b"k4"]


def test_a_watch_begins_at_the_given_revision_or_with_the_state(face, client):
    first = face.do(client.put("k", "1")).revision
    face.do(client.put("k", "2"))
    with face.entered(client.watch("k", start_revision=first, no_delete=True)) as watch:
        assert [event.value for event in face.take(watch.events(), 2)] == [b"1", b"2"]
    with face.entered(client.watch("k", state_first=True)) as watch:
        reset = face.take(watch, 1)[0]
        assert isinstance(reset, Reset) and reset.cause == "begun" and reset.last and reset.page == 0
        assert [kv.value for kv in reset.kvs] == [b"2"]
        face.do(client.delete("k"))
        assert [event.kind for event in face.take(watch.events(), 1)] == ["delete"]
    with face.entered(client.watch("k", start_revision=first, no_put=True)) as watch:
        face.do(client.put("k", "3"))
        face.do(client.delete("k"))
        assert [event.kind for event in face.take(watch.events(), 2)] == ["delete", "delete"]


def test_progress_is_told_to_those_who_ask(face, client):
    with face.entered(client.watch("k", progress=True)) as watch:
        revision = face.do(client.put("k", "1")).revision
        seen = []
        while not any(isinstance(notice, Events) for notice in seen):
            seen += face.do(watch.next_batch(1000, timeout=60))
        assert all(isinstance(notice, Events | Progress) for notice in seen)
        assert seen[-1].revision >= revision


def test_requested_progress_follows_the_earlier_changes(face, client):
    with face.entered(client.watch("k")) as watch:
        face.do(client.put("k", "1"))
        written = face.do(client.put("other", "1")).revision
        revision = face.do(watch.request_progress())
        events, progress = (face.do(watch.next(timeout=60)) for _ in range(2))
        assert isinstance(events, Events) and isinstance(progress, Progress)
        assert progress.revision >= revision >= written


def test_requested_progress_wakes_a_reader_on_another_thread(other):
    with ThreadPoolExecutor() as pool, other.watch("k") as watch:
        reading = pool.submit(watch.next, timeout=60)
        until(reading.running, "the reader has started")
        watch.request_progress()
        assert isinstance(reading.result(), Progress)


def test_a_restart_below_an_idle_watch_loses_nothing(face, own_member):
    with (
        face.entered(face.connect(own_member.endpoint, deadline="60s")) as client,
        face.entered(client.watch(prefix="k/")) as watch,
    ):
        face.do(client.put("k/1", "before"))
        told = [face.do(watch.next(timeout=60))]
        own_member.kill()
        while not isinstance(told[-1], Disconnected):
            told.append(face.do(watch.next(timeout=60)))
        own_member.start()
        face.do(client.put("k/2", "after"))
        while not (isinstance(told[-1], Events) and told[-1].events[0].key == b"k/2"):
            told.append(face.do(watch.next(timeout=60)))
        keys = [event.key for notice in told if isinstance(notice, Events) for event in notice.events]
        assert keys == [b"k/1", b"k/2"]
        kinds = [type(notice) for notice in told]
        assert kinds.index(Disconnected) < kinds.index(Resumed)
        cut = told[kinds.index(Disconnected)]
        assert isinstance(cut.error, keystead.KeysteadError)


def test_history_that_is_gone_is_told_as_the_state(face, client):
    first = face.do(client.put("k", "1")).revision
    last = face.do(client.put("k", "2")).revision
    face.do(client.compact(last))
    with face.entered(client.watch("k", start_revision=first)) as watch:
        reset = face.do(watch.next())
        assert isinstance(reset, Reset) and reset.cause == "compacted"
        assert [kv.value for kv in reset.kvs] == [b"2"]
    with face.entered(client.watch("k", start_revision=first)) as watch, pytest.raises(keystead.Compacted):
        face.take(watch.events(), 1)
    with (
        face.entered(client.watch("k", start_revision=first, on_gap="fail")) as watch,
        pytest.raises(keystead.Compacted),
    ):
        face.do(watch.next())


def test_what_differs_is_told_to_those_who_ask(face, own_member):
    """While the watch is disconnected, the history is compacted. Afterwards it reports only the differences."""
    with (
        face.entered(face.connect(own_member.endpoint, deadline="60s")) as client,
        face.entered(client.watch(prefix="k/", state_first=True, on_gap="diff")) as watch,
    ):
        for key in "abc":
            face.do(client.put(f"k/{key}", "1"))
        state = face.take(watch.events(), 3)
        assert [event.key for event in state] == [b"k/a", b"k/b", b"k/c"]
        # A watch whose buffer is full leaves its stream, and resumes at its last revision.
        own_member.pause()
        own_member.resume()
        big = "x" * (1 << 20)
        for _ in range(8):
            face.do(client.put("k/a", big))
        face.do(client.delete("k/b"))
        last = face.do(client.put("k/c", "2")).revision
        face.do(client.compact(last))
        values, diffs = {}, []
        while values.get(b"k/c") != b"2":
            notice = face.do(watch.next(timeout=60))
            if isinstance(notice, Events | Diff):
                diffs += [notice] if isinstance(notice, Diff) else []
                values |= {event.key: event.value for event in notice.events}
        assert values == {b"k/a": big.encode(), b"k/b": b"", b"k/c": b"2"}
        assert all(diff.cause == "compacted" for diff in diffs)


def test_a_slow_reader_costs_no_memory(face, client, other):
    """The buffer for unread notices is bounded, and no change is lost."""
    value = b"x" * 10_000
    with face.entered(client.watch(prefix="k/", buffer_bytes=100_000)) as watch:
        for number in range(200):
            other.put(f"k/{number:03}", value)
        until(lambda: watch.lag().buffered_bytes > 0, "unread notices")
        assert watch.lag().buffered_bytes < 300_000
        keys = [event.key for event in face.take(watch.events(), 200)]
        assert keys == [f"k/{number:03}".encode() for number in range(200)]


def test_a_wait_for_events_times_out_and_loses_nothing(face, client):
    watch = face.do(client.watch("k"))
    with pytest.raises(keystead.DeadlineExceeded, match=r"no change within 10ms$"):
        face.take(watch.events(timeout="10ms"), 1)
    for value in "12":
        face.do(client.put("k", value))
    assert [event.text for event in face.take(watch.events(timeout=60), 2)] == ["1", "2"]
