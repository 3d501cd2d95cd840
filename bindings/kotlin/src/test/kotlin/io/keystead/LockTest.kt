package io.keystead

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.async
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancel
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.produceIn
import kotlinx.coroutines.launch
import kotlinx.coroutines.runInterruptible
import kotlinx.coroutines.withContext
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertNotNull
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Assertions.fail
import org.junit.jupiter.api.Test
import java.lang.ref.WeakReference
import java.time.Instant
import java.util.concurrent.CountDownLatch
import kotlin.time.Duration
import kotlin.time.Duration.Companion.hours
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

class LockTest(kind: Kind) : Scenarios(kind) {
    private suspend fun keys(prefix: String) = other.range(Keys.prefix(prefix)).kvs.size

    @Test
    fun a_body_cannot_wait_for_its_own_lock() = scenario {
        val lock = client.lock("x")
        failure(ErrorKind.FAILED_PRECONDITION) { lock.withLock { lock.withLock { } } }
        lock.withLock { guard ->
            client.namespace("inner/").lock("x").withLock { }
            guard.unlock()
            lock.withLock { }
        }
    }

    @Test
    fun a_cancelled_coroutine_still_releases() = scenario {
        val guard = client.lock("x").lock()
        val lost = async { guard.lost() }
        val registration = client.register("api", Endpoint("10.0.0.1:80"))
        val session = client.session().apply { put("ephemeral", "v") }
        launch {
            cancel()
            runCatching { guard.unlock() }
            runCatching { registration.withdraw() }
            runCatching { session.shutdown() }
        }.join()
        lost.await()
        until { client.range(Keys.all).count == 0L }
        until { registration.state.value == RegistrationState.Withdrawn && session.state.value is SessionState.Lost }
    }

    @Test
    fun a_lease_is_used_by_its_id() = scenario {
        val id = LeaseId(4711)
        assertEquals(id, other.lease(60.seconds, id).id)
        failure(ErrorKind.FAILED_PRECONDITION) { client.lease(60.seconds, id) }
        other.put("k", "v", lease = id)
        assertEquals(60.seconds, client.keepAlive(id))
        assertEquals(listOf(Bytes("k")), client.timeToLive(id, keys = true).keys)
        client.revoke(id)
        failure(ErrorKind.LEASE_NOT_FOUND) { client.keepAlive(id) }
    }

    @Test
    fun a_waiter_whose_client_is_closed_gets_closed() = scenario {
        other.lock("x").lock().closing()
        launch { failure(ErrorKind.CLOSED) { client.lock("x").lock() } }
        until { other.range(Keys.prefix("x/")).kvs.size == 2 }
        client.close()
    }

    @Test
    fun a_loss_interrupts_work_although_its_dispatcher_has_no_free_thread() = scenario {
        val guard = client.lock("x").lock()
        failure(ErrorKind.LOCK_LOST) {
            guard.hold {
                launch(Dispatchers.Default) { other.delete(Keys.one(guard.key)) }
                runInterruptible { Thread.sleep(60_000).also { fail<Unit>("it was not interrupted") } }
            }
        }
    }

    @Test
    fun a_lease_ends_by_itself() = scenario {
        val lease = client.lease(60.seconds)
        client.put("k", "v", lease = lease.id)
        assertEquals(lease.id, client.get("k")!!.lease)
        assertTrue(lease.id in client.leases())
        val left = lease.timeToLive(keys = true)
        assertTrue(left.remaining!! <= 60.seconds && left.granted == 60.seconds && left.keys.size == 1)
        assertEquals(60.seconds, lease.keepAlive())
        lease.revoke()
        assertNull(client.get("k"))
        assertNull(lease.timeToLive().remaining)
    }

    @Test
    fun a_session_keeps_what_is_attached_to_it() = scenario {
        val session = client.session(6.seconds)
        session.put("worker", "here")
        assertEquals(session.lease, client.get("worker")!!.lease)
        assertTrue(session.ttl == 6.seconds && session.remaining > Duration.ZERO)
        assertEquals(SessionState.Active, session.state.value)
        session.shutdown()
        assertEquals(Loss.REVOKED, session.lost())
        assertNull(client.get("worker"))
        failure(ErrorKind.CLOSED) { session.put("worker", "here") }
    }

    @Test
    fun a_session_without_a_reference_lasts_until_its_client_is_closed() = scenario {
        suspend fun announce() = WeakReference(other.session(LONG).apply { put("worker", "here") })
        val session = announce()
        client.get("worker")
        System.gc()
        assertEquals(client.get("worker")!!.lease, session.get()!!.lease)
        other.shutdown()
        until {
            System.gc()
            session.get() == null
        }
    }

    @Test
    fun a_session_that_somebody_revokes_is_told() = scenario {
        val session = client.session(6.seconds).closing()
        other.revoke(session.lease)
        assertEquals(SessionState.Lost(session.lost()), session.state.first { it is SessionState.Lost })
    }

    @Test
    fun a_lock_has_one_holder() = scenario {
        var first = 0L
        client.lock("x").withLock { guard ->
            guard.check()
            assertTrue(guard.held && "${guard.key}".startsWith("x/") && guard.lease.id > 0)
            assertNull(other.tryLock("x"))
            failure(ErrorKind.LOCK_TIMEOUT) { other.lock("x").lock(50.milliseconds) }
            first = guard.fencingToken
        }
        val guard = client.tryLock("x", ttl = 5.seconds)!!
        assertTrue(guard.fencingToken > first)
        guard.unlock()
        guard.unlock()
        failure(ErrorKind.LOCK_LOST) { guard.check() }
        // A closed guard releases in the background.
        other.lock("x").lock().close()
        client.lock("x").lock().unlock()
    }

    @Test
    fun a_lock_says_who_holds_it_and_who_waits() = scenario {
        client.lock("locks/x").withLock { guard ->
            val waiting = launch { other.lock("locks/x").lock() }
            until { other.locks("locks/").single().waiters.size == 1 }
            val queue = other.locks("locks/").single()
            val holder = queue.holders.single()
            assertEquals("locks/x", queue.name)
            assertEquals(LockClient(holder.process, guard.key, guard.lease, guard.fencingToken), holder)
            assertEquals(ProcessHandle.current().pid(), holder.process!!.pid)
            assertTrue(holder.process!!.since <= Instant.now() && holder.process!!.host.isNotEmpty())
            assertEquals(holder.process!!.pid, queue.waiters.single().process?.pid)
            waiting.cancelAndJoin()
        }
        // The key of a candidate has no room for its process.
        other.election("e").lead("me") { assertNull(client.locks("e").single().holders.single().process) }
    }

    @Test
    fun a_job_runs_once_in_a_period() = scenario {
        val (mine, theirs) = client.job("report", 1.hours) to other.job("report", 1.hours, retry = true)
        val rows = mine.run {
            it.output = "42 rows"
            assertNull(theirs.start())
            val status = other.jobs("rep").single()
            assertEquals(JobStatus("report", status.process, 1.hours, JobState.RUNNING, null, null, ""), status)
            assertEquals(ProcessHandle.current().pid(), status.process.pid)
            42
        }
        assertEquals(42, rows)
        val succeeded = client.jobs().single()
        assertEquals(listOf(JobState.FINISHED, 0, "42 rows"), listOf(succeeded.state, succeeded.exitCode, succeeded.output))
        assertNull(theirs.run { fail<Unit>("it has run in this period") })
    }

    @Test
    fun a_cron_job_records_the_times_that_it_skips() = scenario {
        val job = client.job("report", Cron("0 13 * * *", "Europe/Berlin")).withTtl(30.seconds)
        val noon = Instant.parse("2026-01-05T12:00:00Z")
        assertEquals(1, job.run(Tick.fired(noon)) { 1 })
        assertNull(job.start(Tick.fired(noon.plusSeconds(70))))
        assertEquals(2, job.run(Tick.fired(noon.plusSeconds(2 * 86_400))) { 2 })
        val status = other.jobs().single()
        assertEquals("0 13 * * * (Europe/Berlin)" to listOf(noon.plusSeconds(86_400)), status.cron to status.skipped)
        assertEquals(ErrorKind.INVALID_ARGUMENT, (runCatching { Cron("0 24 * * *") }.exceptionOrNull() as KeysteadException).kind)
    }

    @Test
    fun each_tick_of_a_job_runs_once() = scenario {
        val job = client.job("report", 1.hours)
        val noon = Instant.parse("2026-01-05T12:00:00Z")
        assertEquals(noon, job.run(Tick.fired(noon.plusSeconds(3000))) { it.tick })
        assertNull(job.start(Tick.scheduled(noon)))
        assertEquals(2, job.run(Tick.fired(noon, java.time.Duration.ofMinutes(30))) { 2 })
        assertNull(job.start(Tick.scheduled(noon.minusSeconds(1800))))
        assertEquals(3, job.run(Tick.clock()) { 3 })
    }

    @Test
    fun a_job_that_failed_or_died_can_run_again() = scenario {
        val job = client.job("report", 1.hours, retry = true)
        val thrown = runCatching {
            job.run<Unit> {
                it.output = "begun"
                throw NumberFormatException("no rows")
            }
        }
        assertTrue(thrown.exceptionOrNull() is NumberFormatException)
        val failed = client.jobs().single()
        assertEquals(1 to "begun\njava.lang.NumberFormatException: no rows", failed.exitCode to failed.output)
        job.run { it.finish(exitCode = 3) }
        assertEquals(3, client.jobs().single().exitCode)
        // A cancelled run has failed, too.
        val running = CompletableDeferred<Unit>()
        val cancelled = launch {
            job.run<Unit> {
                running.complete(Unit)
                awaitCancellation()
            }
        }
        running.await()
        cancelled.cancelAndJoin()
        assertEquals(1, client.jobs().single().exitCode)
        // A run that is closed without a result has died.
        val run = job.start()!!
        run.close()
        until { client.jobs().single().state == JobState.DIED }
        failure(ErrorKind.CLOSED) { run.finish() }
        job.start()!!.use { it.finish(exitCode = 3) }
        assertEquals(3, client.jobs().single().exitCode)
    }

    @Test
    fun a_wait_that_is_given_up_leaves_nothing_behind() = scenario {
        other.lock("x").withLock {
            failure(ErrorKind.LOCK_TIMEOUT) { client.lock("x").lock(50.milliseconds) }
            failure(ErrorKind.LOCK_TIMEOUT) { client.lock("x").lock(Duration.ZERO) }
            val waiting = launch { client.lock("x").lock() }
            until { keys("x/") == 2 }
            waiting.cancelAndJoin()
            until { keys("x/") == 1 }
        }
    }

    @Test
    fun a_guarded_write_needs_the_lock() = scenario {
        val guard = client.lock("x").lock().closing()
        guard.put("data", "mine")
        assertTrue(guard.txn { whenAll(key("data").value eq "mine"); then { put("data", "still") } }.succeeded)
        other.delete(Keys.one(guard.key))
        assertEquals(Outcome.NOT_APPLIED, failure(ErrorKind.LOCK_LOST) { guard.put("data", "stolen") }.outcome)
        assertEquals(Loss.REVOKED, guard.lost())
        assertFalse(guard.held)
        assertEquals("still", "${other.get("data")?.value}")
    }

    @Test
    fun a_body_is_cancelled_when_its_lock_is_lost() = scenario {
        failure(ErrorKind.LOCK_LOST) {
            client.lock("x", ttl = 6.seconds).withLock { guard ->
                other.revoke(guard.lease)
                awaitCancellation()
            }
        }
        // The body's own exception is thrown, and the lock released.
        val thrown = runCatching { client.lock("y").withLock<Unit> { throw NumberFormatException() } }
        assertTrue(thrown.exceptionOrNull() is NumberFormatException)
        client.lock("y").withLock { it.unlock() }
        assertNotNull(other.tryLock("y"))
    }

    @Test
    fun a_holder_is_told_when_its_key_is_deleted() = scenario {
        val guards = listOf(client.rwLock("rw").read(), client.semaphore("s", 2).acquire(), client.election("e").campaign("me"))
        failure(ErrorKind.LOCK_LOST) {
            client.lock("x").withLock {
                other.delete(Keys.all)
                awaitCancellation()
            }
        }
        guards.forEach { guard -> guard.use { assertEquals(Loss.REVOKED to false, it.lost() to it.held) } }
    }

    @Test
    fun a_run_is_told_when_it_is_lost() = scenario {
        failure(ErrorKind.LOCK_LOST) {
            client.job("lost", 1.hours).run<Unit> { run ->
                assertTrue(run.held)
                other.delete("__jobs/lost")
                awaitCancellation()
            }
        }
        // A call that waits for the loss does not keep a closed run alive.
        val run = client.job("closed", 1.hours).start()!!
        val lost = async(start = CoroutineStart.UNDISPATCHED) { run.lost() }
        client.get("k")
        run.close()
        assertEquals(Loss.REVOKED to false, lost.await() to run.held)
        until { client.jobs("closed").single().state == JobState.DIED }
    }

    @Test
    fun an_outage_does_not_read_as_busy() = scenario {
        val server = kind.start().closing()
        val here = server.client().closing()
        server.kill()
        launch { failure(ErrorKind.UNAVAILABLE) { here.election("e").campaign("me", 50.milliseconds) } }
        failure(ErrorKind.UNAVAILABLE) { here.lock("x").lock(50.milliseconds) }
    }

    @Test
    fun a_cancelled_body_keeps_its_lock_until_its_thread_has_returned() = scenario {
        val (began, end) = CompletableDeferred<Guard>() to CountDownLatch(1)
        val holder = launch {
            client.lock("x").withLock { guard ->
                withContext(Dispatchers.IO) {
                    began.complete(guard)
                    end.await()
                }
            }
        }
        val guard = began.await()
        holder.cancel()
        repeat(3) { guard.put("data", "mine") }
        end.countDown()
        holder.join()
        assertEquals(0, keys("x/"))
    }

    @Test
    fun a_stale_unlock_harms_nobody() = scenario {
        val guard = client.lock("x").lock()
        other.delete(Keys.one(guard.key))
        val theirs = other.lock("x").lock()
        failure(ErrorKind.LOCK_LOST) { guard.unlock() }
        theirs.put("data", "theirs")
        theirs.unlock()
    }

    @Test
    fun an_election_has_one_leader() = scenario {
        val election = client.election("e")
        assertNull(election.leader())
        val observed = election.observe().produceIn(this)
        assertEquals(LeaderEvent.NoLeader, observed.receive())
        val term = election.lead("me") { leadership ->
            assertEquals("me", "${(observed.receive() as LeaderEvent.Leader).kv.value}")
            leadership.proclaim("me, again")
            assertEquals("me, again", "${(observed.receive() as LeaderEvent.Leader).kv.value}")
            assertEquals("me, again", "${election.leader()?.value}")
            failure(ErrorKind.LOCK_TIMEOUT) { other.election("e").campaign("they", 50.milliseconds) }
            leadership.put("plan", "mine")
            assertTrue(leadership.held)
            leadership.term
        }
        observed.cancel()
        val theirs = other.election("e").campaign("they")
        assertTrue(theirs.term > term && theirs.term == theirs.fencingToken)
        theirs.resign()
        failure(ErrorKind.LOCK_LOST) { theirs.proclaim("they?") }
    }

    @Test
    fun a_leadership_is_guarded_like_a_lock() = scenario {
        val leadership = client.election("e").campaign("me").closing()
        leadership.check()
        assertTrue(leadership.state == SessionState.Active && "${leadership.key}".startsWith("e/") && leadership.lease.id > 0)
        assertTrue(leadership.txn { then { put("data", "mine") } }.succeeded)
        other.delete(Keys.one(leadership.key))
        failure(ErrorKind.LOCK_LOST) { leadership.txn { then { put("data", "stolen") } } }
        assertEquals(Loss.REVOKED, leadership.lost())
    }

    @Test
    fun a_candidate_whose_lease_ends_never_leads() = scenario {
        other.lock("x").withLock {
            val session = client.session(6.seconds).closing()
            val waiting = launch {
                val lost = runCatching { client.lock("x", session).lock() }.exceptionOrNull() as KeysteadException
                assertTrue(lost.kind in listOf(ErrorKind.LEASE_NOT_FOUND, ErrorKind.LOCK_LOST), "$lost")
            }
            until { keys("x/") == 2 }
            other.revoke(session.lease)
            waiting.join()
        }
    }

    @Test
    fun readers_share_what_writers_have_alone() = scenario {
        val (mine, theirs) = client.rwLock("rw") to other.rwLock("rw")
        mine.read().hold {
            theirs.tryRead()!!.unlock()
            assertNull(theirs.tryWrite())
            failure(ErrorKind.LOCK_TIMEOUT) { theirs.write(50.milliseconds) }
        }
        mine.write().hold { failure(ErrorKind.LOCK_TIMEOUT) { theirs.read(Duration.ZERO) } }
        theirs.tryWrite()!!.unlock()
    }

    @Test
    fun a_semaphore_has_so_many_permits() = scenario {
        val semaphore = client.semaphore("s", 2)
        semaphore.withPermit {
            other.semaphore("s", 2).withPermit {
                assertNull(semaphore.tryAcquire())
                failure(ErrorKind.LOCK_TIMEOUT) { semaphore.acquire(50.milliseconds) }
            }
        }
        semaphore.acquire(Duration.ZERO).unlock()
    }

    @Test
    fun a_barrier_holds_everybody_up() = scenario {
        val barrier = client.barrier("b")
        barrier.wait()
        assertTrue(other.barrier("b").hold() && !barrier.hold())
        failure(ErrorKind.DEADLINE_EXCEEDED) { barrier.wait(50.milliseconds) }
        assertTrue(barrier.release() && !barrier.release())
        barrier.wait(Duration.ZERO)
    }

    @Test
    fun an_item_goes_to_one_taker() = scenario {
        val queue = client.queue("q")
        queue.enqueue("1")
        queue.enqueue(Bytes("2"))
        assertEquals("1", "${other.queue("q").dequeue()}")
        assertEquals("2", "${queue.dequeue()}")
        failure(ErrorKind.DEADLINE_EXCEEDED) { queue.dequeue(50.milliseconds) }
    }

    @Test
    fun a_claimed_item_returns_unless_it_is_acknowledged() = scenario {
        client.queue("q").enqueue("1")
        val first = client.queue("q").claim()
        first.hold { failure(ErrorKind.DEADLINE_EXCEEDED) { other.queue("q").claim(0.seconds) } }
        val second = io.keystead.async.Client(other).queue("q").claim().get()
        assertEquals("1", "${second.value}")
        failure(ErrorKind.LOCK_LOST) { first.ack() }
        second.ack().get()
        failure(ErrorKind.DEADLINE_EXCEEDED) { client.queue("q").dequeue(0.seconds) }
    }

    @Test
    fun a_failing_item_is_retried_and_becomes_a_dead_letter() = scenario {
        val queue = client.queue("q")
        listOf("slow", "bad").forEach { queue.enqueue(it) }
        queue.claim().retry(3600.seconds)
        val first = queue.claim(Attempts(2, "failed"))
        first.retry()
        val futures = io.keystead.async.Client(other).queue("q")
        val second = futures.claim(null, io.keystead.async.Owner.SHARED, Attempts(2, "failed")).get()
        assertEquals(listOf(first.id to 1L, first.id to 2L), listOf(first.id to first.deliveries, second.id to second.deliveries))
        second.retry().get()
        assertEquals(1L, futures.length().get())
        assertEquals("bad", "${client.queue("failed").dequeue(0.seconds)}")
        failure(ErrorKind.LOCK_LOST) { first.retry() }
    }

    @Test
    fun a_cancelled_claim_is_no_attempt() = scenario {
        val futures = io.keystead.async.Client(client).queue("q")
        client.queue("q").enqueue("item")
        var deliveries = 0L
        for (micros in 0L..20_000 step 1000) {
            val claiming = futures.claim()
            java.util.concurrent.locks.LockSupport.parkNanos(micros * 1000)
            if (!claiming.cancel(false)) claiming.get().use { deliveries++ }
            client.queue("q").claim().use { assertEquals(++deliveries, it.deliveries) }
        }
    }

    @Test
    fun a_cancelled_dequeue_loses_no_item() = scenario {
        val queue = client.queue("q")
        val futures = io.keystead.async.Client(client).queue("q")
        for (micros in 0L..20_000 step 1000) {
            queue.enqueue("$micros")
            val taking = futures.dequeue()
            java.util.concurrent.locks.LockSupport.parkNanos(micros * 1000)
            assertEquals("$micros", "${if (taking.cancel(true)) queue.dequeue() else taking.get()}")
        }
    }

    @Test
    fun a_nested_read_behind_a_writer_fails() = scenario {
        val writer = client.rwLock("x").read().hold {
            client.rwLock("x").read().unlock()
            val writer = this@scenario.async { other.rwLock("x").write() }
            until { client.locks("x").single().waiters.isNotEmpty() }
            failure(ErrorKind.FAILED_PRECONDITION) { client.rwLock("x").read() }
            writer
        }
        writer.await().unlock()
    }
}
