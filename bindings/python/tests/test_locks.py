"""Sessions, leases, locks and elections, and how their loss is reported."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import until

import keystead
from keystead import Get, Key, Put


def test_a_lease_ends_by_itself(face, client):
    lease = face.do(client.lease("60s"))
    face.do(client.put("k", "v", lease=lease))
    assert face.do(client.get("k")).lease == lease.lease and lease.ttl == 60
    assert lease.lease in face.do(client.leases())
    left = face.do(lease.time_to_live(keys=True))
    assert 0 < left.remaining <= 60 == left.granted and [key.rpartition(b"/")[2] for key in left.keys] == [b"k"]
    assert face.do(lease.keep_alive()) == 60
    face.do(lease.revoke())
    assert face.do(client.get("k")) is None
    assert face.do(lease.time_to_live()).remaining is None
    with pytest.raises(keystead.LeaseNotFound):
        face.do(client.put("k", "v", lease=lease))


def test_a_session_keeps_what_is_attached_to_it(face, client):
    with face.entered(client.session("6s")) as session:
        face.do(session.put("worker", "here"))
        assert session.ttl == 6 and session.remaining > 0 and session.state == ("active", None)
        remaining = [session.remaining]

        def renewed():
            remaining.append(session.remaining)
            return remaining[-1] > remaining[-2]

        until(renewed, "renewal")
        assert face.do(client.get("worker")).lease == session.lease
        assert session.state.loss is None
        assert f"lease {session.lease:x}, " in repr(session)
        with pytest.raises(keystead.DeadlineExceeded):
            face.do(session.lost(timeout="10ms"))
    assert session.state == ("lost", "revoked") and repr(session).endswith(", closed>")
    assert face.do(session.lost()) == "revoked"
    assert face.do(client.get("worker")) is None
    with pytest.raises(keystead.LeaseNotFound):
        face.do(session.put("worker", "here"))


def test_a_session_that_somebody_revokes_is_told(face, client, other):
    with pytest.raises(keystead.SessionLost), face.entered(client.session(6)) as session:
        other.revoke(session.lease)
        assert face.do(session.lost(timeout=60)) in ("revoked", "expired", "forgotten")


def test_a_callback_hears_of_a_loss(keystead_member):
    heard = threading.Event()
    with keystead.Client(keystead_member.endpoint) as client:
        session = client.session(10)
        with pytest.raises(TypeError):
            session.on_lost("loss")
        session.on_lost(lambda loss: heard.set() if loss == "revoked" else None)
        assert not heard.wait(0.05)
        session.close()
        assert heard.wait(60)


def test_a_lock_has_one_holder(face, client, other):
    with face.entered(client.lock("x")) as guard:
        assert guard.held and guard.state == ("active", None) and guard.lease > 0
        assert guard.key.startswith(b"x/")
        assert repr(guard.key) in repr(guard) and f"fencing token {guard.fencing_token}, " in repr(guard)
        guard.check()
        assert other.try_lock("x") is None
        with pytest.raises(keystead.LockTimeout) as failed:
            other.lock("x").lock(timeout="50ms")
        assert isinstance(failed.value, TimeoutError)
        with pytest.raises(keystead.LockTimeout), other.lock("x", timeout="50ms"):
            raise AssertionError("the block ran without the lock")
        with pytest.raises(keystead.DeadlineExceeded):
            face.do(guard.lost(timeout="10ms"))
        first = guard.fencing_token
    assert not guard.held
    with other.lock("x") as theirs:
        assert theirs.fencing_token > first
        assert face.do(client.try_lock("x")) is None
        assert face.do(client.lock("x").try_lock()) is None
    mine = face.do(client.try_lock("x", ttl="5s"))
    face.do(mine.unlock())
    face.do(mine.unlock())
    assert repr(mine).endswith(", released>")
    with pytest.raises(keystead.LockLost):
        mine.check()


def test_a_wait_that_is_given_up_leaves_nothing_behind(face, client, other):
    with other.lock("x"):
        with pytest.raises(keystead.LockTimeout, match=r'^timed out after 50ms waiting for "x"$'):
            face.do(client.lock("x", timeout=0.05).lock())
        until(lambda: len(other.range(prefix="x/")) == 1, "waiter's key removed")
        # A timeout of 0 does not wait, so it must leave no key in the queue.
        with pytest.raises(keystead.LockTimeout):
            face.do(client.lock("x", timeout=0).lock())
    with face.entered(client.lock("x", timeout=0)) as guard:
        assert guard.held
    assert len(other.range(prefix="x/")) == 0


def test_a_guarded_write_needs_the_lock(face, client, other):
    with pytest.raises(keystead.LockLost), face.entered(client.lock("x")) as guard:
        face.do(guard.put("data", "mine"))
        done = face.do(guard.txn(when=[Key("data").value == "mine"], then=[Put("data", "still"), Get("data")]))
        assert done.succeeded
        other.delete(guard.key)
        with pytest.raises(keystead.LockLost) as failed:
            face.do(guard.put("data", "stolen"))
        assert failed.value.outcome is keystead.Outcome.NOT_APPLIED
        assert not guard.held and face.do(guard.lost()) == "revoked"
    assert other.get("data").value == b"still"


def test_a_stale_unlock_harms_nobody(face, client, other):
    guard = face.do(client.lock("x").lock())
    other.delete(guard.key)
    theirs = other.lock("x").lock()
    with pytest.raises(keystead.LockLost):
        face.do(guard.unlock())
    theirs.put("data", "theirs")
    theirs.unlock()


def test_an_exception_of_the_body_takes_precedence_over_a_failed_release(face, client, other):
    with pytest.raises(ZeroDivisionError), face.entered(client.lock("x")) as guard:
        other.delete(guard.key)
        raise ZeroDivisionError
    with pytest.raises(ZeroDivisionError), face.entered(client.lock("x")):
        raise ZeroDivisionError
    other.try_lock("x").unlock()


async def test_a_body_is_cancelled_when_its_lock_is_lost(member, prefix, other):
    async with keystead.AsyncClient(member.endpoint, namespace=prefix) as client:
        with pytest.raises(keystead.LockLost):
            async with client.lock("x", ttl=6) as guard:
                other.revoke(guard.lease)
                await asyncio.sleep(60)
        assert asyncio.current_task().cancelling() == 0
        with pytest.raises(keystead.SessionLost):
            async with client.session(6) as session:
                other.revoke(session.lease)
                await asyncio.sleep(60)
        # If the body itself releases the lock, it is not cancelled.
        async with client.lock("y") as guard:
            await guard.unlock()
            await asyncio.sleep(0.05)

        # If another task cancels the body, it gets CancelledError and not LockLost.
        async def hold(entered):
            async with client.lock("z"):
                entered.set()
                await asyncio.sleep(60)

        entered = asyncio.Event()
        holder = asyncio.create_task(hold(entered))
        await entered.wait()
        holder.cancel()
        with pytest.raises(asyncio.CancelledError):
            await holder
        await (await client.try_lock("z")).unlock()


async def test_a_cancelled_wait_leaves_nothing_behind(member, prefix, other):
    async with keystead.AsyncClient(member.endpoint, namespace=prefix) as client:
        with other.lock("x"):
            waiting = asyncio.ensure_future(client.lock("x").lock())
            while len(await client.range(prefix="x/")) < 2:
                await asyncio.sleep(0.01)
            waiting.cancel()
            with pytest.raises(asyncio.CancelledError):
                await waiting
            while len(await client.range(prefix="x/")) > 1:
                await asyncio.sleep(0.01)


def test_many_threads_can_use_one_lock_object(member, prefix):
    with keystead.Client(member.endpoint, namespace=prefix) as client:
        lock, inside, most = client.lock("x"), [], []

        def work():
            for _ in range(5):
                with lock:
                    inside.append(1)
                    most.append(len(inside))
                    inside.pop()

        threads = [threading.Thread(target=work) for _ in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert most == [1] * 20


async def test_many_tasks_can_use_one_lock_object(member, prefix):
    async with keystead.AsyncClient(member.endpoint, namespace=prefix) as client:
        lock, inside, most = client.lock("x"), [], []

        async def work():
            for _ in range(5):
                async with lock:
                    inside.append(1)
                    most.append(len(inside))
                    await asyncio.sleep(0)
                    inside.pop()

        await asyncio.gather(*(work() for _ in range(4)))
        assert most == [1] * 20


def test_a_holder_that_is_frozen_is_told_before_it_writes(member, prefix, other):
    """The process is stopped (SIGSTOP) for longer than the TTL. The guard then reports the loss before anything is
    sent, and the guarded write is refused.
    """
    import signal
    import subprocess
    import sys

    program = """
import sys, time, keystead
client = keystead.Client(sys.argv[1], namespace=sys.argv[2])
guard = client.lock("x", ttl=5).lock()
print("held", guard.fencing_token, flush=True)
sys.stdin.readline()
print(guard.held, guard.state.loss, flush=True)
try:
    guard.put("data", "stale")
except keystead.LockLost:
    print("refused", flush=True)
"""
    holder = subprocess.Popen(
        [sys.executable, "-c", program, member.endpoint, prefix],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    try:
        token = int(holder.stdout.readline().split()[1])
        holder.send_signal(signal.SIGSTOP)
        with other.lock("x", timeout=60) as guard:
            assert guard.fencing_token > token
            guard.put("data", "fresh")
            holder.send_signal(signal.SIGCONT)
            out, _ = holder.communicate("\n", timeout=60)
        held, loss = out.splitlines()[0].split()
        assert held == "False" and loss in ("paused", "expired", "revoked", "forgotten")
        assert "refused" in out
        assert other.get("data").value == b"fresh"
    finally:
        holder.kill()


def test_an_election_has_one_leader(face, client, other):
    election = client.election("e")
    assert face.do(election.leader()) is None
    observer = election.observe()
    assert face.do(observer.next()).kind == "no_leader"
    with face.entered(election.campaign("me")) as leadership:
        assert face.do(observer.next()).value == b"me"
        assert leadership.held and leadership.term == leadership.fencing_token
        face.do(leadership.proclaim("me, again"))
        told = face.take(observer, 1)[0]
        assert told.kind == "leader" and told.value == b"me, again" and told.kv.create_revision == leadership.term
        assert face.do(election.leader()).value == b"me, again"
        face.do(leadership.put("plan", "mine"))
        with pytest.raises(keystead.LockTimeout):
            other.election("e").campaign("they", timeout="50ms")
        with pytest.raises(keystead.DeadlineExceeded):
            face.do(observer.next(timeout="10ms"))
    theirs = other.election("e").campaign("they")
    assert theirs.term > leadership.term
    theirs.resign()
    with pytest.raises(keystead.LockLost):
        face.do(leadership.proclaim("me?"))
    mine = face.do(election.campaign("me"))
    face.do(mine.resign())


def test_a_leadership_is_guarded_like_a_lock(face, client, other):
    with pytest.raises(keystead.LockLost), face.entered(client.election("e").campaign("me")) as leadership:
        leadership.check()
        assert leadership.state.loss is None and leadership.lease > 0 and leadership.key.startswith(b"e/")
        assert face.do(leadership.txn(then=[Put("data", "mine")])).succeeded
        other.delete(leadership.key)
        with pytest.raises(keystead.LockLost):
            face.do(leadership.txn(then=[Put("data", "stolen")]))
        assert face.do(leadership.lost()) == "revoked"
    assert other.get("data").value == b"mine"


def test_a_candidate_whose_lease_ends_never_leads(face, client, other):
    with other.lock("x"):
        session = face.do(client.session(6))
        lock = client.lock("x", session=session, timeout=60)
        if face.name == "sync":
            failures = []

            def wait():
                try:
                    lock.lock()
                except keystead.KeysteadError as failed:
                    failures.append(failed)

            waiting = threading.Thread(target=wait)
            waiting.start()
            until(lambda: len(other.range(prefix="x/")) == 2, "second in the queue")
            other.revoke(session.lease)
            waiting.join(60)
            assert isinstance(failures[0], keystead.LeaseNotFound | keystead.LockLost)
        else:

            async def wait():
                waiting = asyncio.ensure_future(lock.lock())
                while len(await client.range(prefix="x/")) < 2:
                    await asyncio.sleep(0.01)
                other.revoke(session.lease)
                with pytest.raises((keystead.LeaseNotFound, keystead.LockLost)):
                    await waiting

            face.do(wait())


def test_readers_share_what_writers_have_alone(face, client, other):
    rwlock, theirs = client.rwlock("rw"), other.rwlock("rw")
    with face.entered(rwlock.read()) as reader:
        beside = theirs.try_read()
        assert beside is not None and reader.held
        beside.unlock()
        assert theirs.try_write() is None
        with pytest.raises(keystead.LockTimeout):
            theirs.write(timeout="50ms")
        with pytest.raises(keystead.LockTimeout):
            theirs.write(timeout=0)
        theirs.read(timeout=0).unlock()
    with face.entered(rwlock.write(timeout=60)), pytest.raises(keystead.LockTimeout):
        theirs.read(timeout="50ms")
    with face.entered(rwlock.write(timeout=0)):
        pass
    face.do(face.do(rwlock.try_write()).unlock())


def test_a_semaphore_has_so_many_permits(face, client, other):
    semaphore, theirs = client.semaphore("s", 2), other.semaphore("s", 2)
    with face.entered(semaphore.acquire()), theirs.acquire(timeout=60):
        assert face.do(semaphore.try_acquire()) is None
        with pytest.raises(keystead.LockTimeout):
            face.do(semaphore.acquire(timeout="50ms"))
        with pytest.raises(keystead.LockTimeout):
            face.do(semaphore.acquire(timeout=0))
    permit = face.do(semaphore.acquire(timeout=0))
    face.do(permit.unlock())


def test_a_barrier_holds_everybody_up(face, client, other):
    barrier = client.barrier("b")
    face.do(barrier.wait())
    assert other.barrier("b").hold() and not face.do(barrier.hold())
    with pytest.raises(keystead.DeadlineExceeded):
        face.do(barrier.wait(timeout="50ms"))
    with pytest.raises(keystead.DeadlineExceeded):
        face.do(barrier.wait(timeout=0))
    assert face.do(barrier.release()) and not other.barrier("b").release()
    face.do(barrier.wait(timeout=60))
    face.do(barrier.wait(timeout=0))


def test_an_item_goes_to_one_taker(face, client, other):
    queue = client.queue("q")
    for item in ("1", b"2"):
        face.do(queue.enqueue(item))
    assert other.queue("q").dequeue() == b"1" and face.do(queue.dequeue(timeout=60)) == b"2"
    with pytest.raises(keystead.DeadlineExceeded):
        face.do(queue.dequeue(timeout="50ms"))
    with pytest.raises(keystead.DeadlineExceeded):
        face.do(queue.dequeue(timeout=0))
    face.do(queue.enqueue("3"))
    assert face.do(queue.dequeue(timeout=0)) == b"3"


def test_a_claimed_item_returns_unless_it_is_acknowledged(face, client, other):
    other.queue("q").enqueue("1")
    with face.entered(client.queue("q").claim()) as item:
        assert item.value == b"1" and item.held
        with pytest.raises(keystead.DeadlineExceeded):
            other.queue("q").claim(timeout=0)
    with face.entered(client.queue("q").claim(timeout=0, ttl=60)) as again:
        face.do(again.ack())
    with pytest.raises(keystead.LockLost):
        face.do(item.ack())
    assert other.range(prefix="").count == 0


def test_a_failing_item_is_retried_and_becomes_a_dead_letter(face, client, other):
    queue = client.queue("q")
    for value in ("slow", "bad"):
        other.queue("q").enqueue(value)
    with face.entered(queue.claim()) as item:
        face.do(item.retry("1h"))
    for delivery in (1, 2):
        with face.entered(queue.claim(max_attempts=2, dead_letter="failed")) as item:
            assert (item.value, item.deliveries) == (b"bad", delivery)
            face.do(item.retry())
    assert face.do(queue.length()) == 1
    with other.queue("failed").claim(timeout=0) as dead:
        assert (dead.id, dead.value, dead.deliveries) == (item.id, b"bad", 1)
    with pytest.raises(ValueError, match="attempts"):
        other.queue("q").claim(max_attempts=0)


def test_a_cancelled_claim_is_no_attempt(other):
    async def cancel_after_the_claim():
        claim = asyncio.ensure_future(other.aio.queue("q").claim())
        await asyncio.sleep(0)
        # This blocks the loop, so the item cannot reach the task.
        until(lambda: other.locks("#claims/q/"), "the claim")
        claim.cancel()
        await asyncio.wait([claim])

    other.queue("q").enqueue("item")
    asyncio.run(cancel_after_the_claim())
    for delivery in (1, 2):
        with other.queue("q").claim() as item:
            assert item.deliveries == delivery


def test_a_nested_read_behind_a_writer_raises_deadlock(other):
    def is_queued():
        return other.range(prefix="x/write/").count

    async def read():
        async with other.aio.rwlock("x").read():
            async with other.aio.rwlock("x").read():
                writer = asyncio.ensure_future(other.aio.rwlock("x").write())
            await asyncio.to_thread(until, is_queued, "the writer")
            with pytest.raises(keystead.Deadlock, match="behind a queued writer"):
                await other.aio.rwlock("x").read()
            with pytest.raises(keystead.Deadlock, match="behind a queued writer"):
                other.rwlock("x").read()
        await (await writer).unlock()

    asyncio.run(read())


def test_a_lock_is_acquired_and_released(face, client, other):
    lock = client.lock("x")
    assert face.do(lock.acquire()) is True
    assert other.try_lock("x") is None
    face.do(lock.release())
    with other.lock("x", timeout=0):
        assert face.do(lock.acquire(blocking=False)) is False
        assert face.do(lock.acquire(timeout="10ms")) is False
        assert face.do(client.lock("x", timeout="10ms").acquire()) is False
    with pytest.raises(RuntimeError, match="not acquired"):
        lock.release()
    with pytest.raises(ValueError, match="blocking=False"):
        lock.acquire(blocking=False, timeout=1)
    with pytest.raises(TypeError, match="timeout="):
        lock.acquire("5s")
    assert face.do(lock.acquire(timeout=-1))
    other.delete(prefix="x/")
    with pytest.raises(keystead.LockLost):
        face.do(lock.release())


async def test_a_lock_decorates_a_function(other):
    def names(suffix):
        return [lock.name + suffix for lock in other.locks()]

    async def async_names(suffix):
        return names(suffix)

    def generator():
        yield

    assert other.lock("x")(names)(b"!") == await other.aio.lock("x")(async_names)(b"!") == [b"x!"]
    assert other.locks() == []
    for client, wrong in [(other, async_names), (other.aio, names), (other, generator)]:
        with pytest.raises(TypeError):
            client.lock("x")(wrong)


def test_a_key_with_a_ttl_has_a_lease_of_its_own(face, client, other):
    before = set(other.leases())
    face.do(client.put("k", "v", ttl="10m", if_missing=True))
    with pytest.raises(keystead.CompareFailed):
        face.do(client.put("k", "w", ttl="10m", if_missing=True))
    for wrong in [{"ttl": 0}, {"ttl": 60, "lease": 1}, {"ttl": 60, "if_mod_revision": -1}]:
        with pytest.raises(ValueError):
            client.put("k", "w", **wrong)
    assert set(other.leases()) - before == {other.get("k").lease}
    face.do(client.put("short", "v", ttl=3))
    until(lambda: other.get("short") is None, "expiry")
    assert other.get("k").value == b"v"


def test_a_lock_tells_who_has_acquired_it(other):
    lock = other.lock("x")
    with other.lock("xy"):
        assert not lock.locked() and not lock.owned()
    assert lock.acquire()
    assert other.lock("x").locked() and lock.owned() and not other.lock("x").owned()
    lock.guard.put("k", "v")

    async def elsewhere():
        assert not lock.owned()
        shared = other.aio.lock("y")
        assert await shared.acquire() and await shared.locked() and shared.owned()
        await shared.guard.put("k", "w")
        await shared.release()

    asyncio.run(elsewhere())
    other.delete(lock.guard.key)
    lock.guard.lost(60)
    assert not lock.owned()
    with pytest.raises(keystead.LockLost):
        lock.release()
    with pytest.raises(RuntimeError, match="has not acquired"):
        _ = lock.guard


def test_a_lease_is_used_by_its_id(face, client, other):
    assert other.lease(60, id=4711).id == 4711
    with pytest.raises(keystead.FailedPrecondition):
        face.do(client.lease(60, id=4711))
    other.put("k", "v", lease=4711)
    assert face.do(client.keep_alive(4711)) == 60
    assert face.do(client.time_to_live(4711, keys=True)).keys == [b"k"]
    assert face.do(client.time_to_live(other.get("k"))).granted == 60
    face.do(client.revoke(4711))
    assert face.do(client.time_to_live(4711)).remaining is None
    with pytest.raises(keystead.LeaseNotFound):
        face.do(client.keep_alive(4711))


WAITS = {
    "lock": lambda client: client.lock("x").lock(),
    "own session": lambda client: client.lock("x", session=client.session()).lock(),
    "writer": lambda client: client.rwlock("x").write(),
    "semaphore": lambda client: client.semaphore("x", 1).acquire(),
    "election": lambda client: client.election("x").campaign("me"),
}


@pytest.mark.parametrize("wait", WAITS.values(), ids=WAITS)
def test_a_waiter_whose_client_is_closed_gets_closed(wait, member, prefix, other):
    with wait(other), ThreadPoolExecutor() as pool:
        with keystead.Client(member.endpoint, namespace=prefix) as client:
            waiting = pool.submit(wait, client)
            until(lambda: other.range(prefix="x/").count == 2, "waiter")
        assert isinstance(waiting.exception(), keystead.Closed)


def test_a_semaphore_is_entered_like_a_lock(face, client):
    semaphore = client.semaphore("s", 2, timeout=0)
    with face.entered(semaphore) as first:
        with face.entered(semaphore) as second, pytest.raises(keystead.LockTimeout), face.entered(semaphore):
            pass
        assert first.held and not second.held
    assert not first.held


def test_threads_that_share_a_semaphore_each_release_their_own_permit(other):
    semaphore = other.semaphore("s", 3)

    def work(_):
        with semaphore as guard:
            guard.put("k", "v")
        return guard.held

    with ThreadPoolExecutor(6) as pool:
        assert not any(pool.map(work, range(24)))
    assert semaphore(lambda: other.range(prefix="s/").count)() == 1
