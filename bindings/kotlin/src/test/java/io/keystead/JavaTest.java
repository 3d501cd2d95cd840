package io.keystead;

import static io.keystead.async.Txn.each;
import static io.keystead.async.Txn.key;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.async.Client;
import io.keystead.async.Delete;
import io.keystead.async.Get;
import io.keystead.async.Guard;
import io.keystead.async.Owner;
import io.keystead.async.Put;
import io.keystead.async.Txn;
import io.keystead.junit.KeysteadExtension;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** What a Java program can do, and how it looks there. The scenarios in Kotlin prove what the calls do. */
@ExtendWith(KeysteadExtension.class)
class JavaTest {
    private static final Duration SHORT = Duration.ofMillis(50);

    private static <T> T await(CompletableFuture<T> future) throws Exception {
        return future.get(60, TimeUnit.SECONDS);
    }

    private static <T> T take(BlockingQueue<T> queue) throws InterruptedException {
        return queue.poll(60, TimeUnit.SECONDS);
    }

    private static <T extends KeysteadException> T failure(Class<T> type, CompletableFuture<?> future) {
        var failed = assertThrows(ExecutionException.class, () -> await(future));
        return assertInstanceOf(type, failed.getCause());
    }

    private static String text(KeyValue kv) {
        return kv.getValue().toString();
    }

    @Test
    void keys_are_written_and_read(Client client) throws Exception {
        assertNull(await(client.get("k")));
        long revision = await(client.put("k", "1")).getRevision();
        assertEquals(revision, await(client.get("k")).getModRevision());
        var written = await(client.put(new Put("k", "2").prevKv(), Condition.modRevision(revision)));
        assertEquals("1", text(written.getPrevKv()));
        var refused = client.put(new Put("k", "3"), Condition.modRevision(revision));
        assertEquals("2", text(failure(CompareFailedException.class, refused).getCurrent()));
        assertEquals("1", text(await(client.range(Keys.one("k"), options -> options.setRevision(revision))).getKvs().get(0)));
        var seen = new ArrayList<String>();
        await(client.scan(Keys.prefix("k"), options -> options.setPage(1), kv -> seen.add(text(kv))));
        assertEquals(List.of("2"), seen);
        await(client.update("k", now -> text(now) + "0"));
        assertEquals("20", text(await(client.delete(new Delete("k").prevKv())).getPrevKvs().get(0)));
        assertEquals(0, await(client.delete(Keys.getAll())).getDeleted());
        await(client.compact(revision));
    }

    @Test
    void a_transaction_runs_one_of_its_branches(Client client) throws Exception {
        var claim = new Txn().whenAll(key("owner").missing()).then(new Put("owner", "me")).otherwise(new Get("owner"));
        assertTrue(await(client.txn(claim, true)).getSucceeded());
        var second = await(client.txn(claim));
        assertFalse(second.getSucceeded());
        assertEquals("me", text(((RangeResult) second.getResults().get(0)).getKvs().get(0)));
        var checks = new Txn()
            .whenAll(key("owner").value().eq(new Bytes("me")), key("owner").modRevision().greater(0L), each(Keys.prefix("own")).lease().eq(0L))
            .then(new Txn().then(new Delete("owner")));
        assertTrue(await(client.txn(checks)).getSucceeded());
        int runs = await(client.stm(stm -> {
            stm.put("sum", "1");
            return stm.get("owner").thenCombine(stm.get("sum"), (owner, sum) -> owner == null ? sum.getSize() : 0);
        }));
        assertEquals(1, runs);
        assertEquals("1", text(await(client.get("sum"))));
    }

    @Test
    void a_lock_has_one_holder(Client client, Server server) throws Exception {
        try (var other = new Client(List.of(server.getEndpoint()), options -> options.setDeadline(Duration.ofSeconds(60)))) {
            assertEquals(Duration.ofSeconds(60), other.getDeadline());
            Guard guard = await(client.lock("x").lock(Duration.ofSeconds(60)));
            assertTrue(guard.getHeld() && guard.getFencingToken() > 0 && guard.getLease() > 0);
            assertNull(await(other.tryLock("x")));
            failure(LockTimeoutException.class, other.lock("x").lock(SHORT));
            // A cancelled future leaves the queue, or the lock would stay taken.
            other.lock("x").lock().cancel(true);
            await(guard.put("data", "mine"));
            assertTrue(await(guard.txn(new Txn().then(new Get("data")))).getSucceeded());
            await(guard.unlock());
            assertEquals(Loss.REVOKED, await(guard.lost()));
            failure(LockLostException.class, guard.put("data", "late"));
            assertEquals("done", await(client.lock("x", Owner.ttl(Duration.ofSeconds(5))).withLock(held -> completedFuture("done"))));
            assertEquals("done", await(other.rwLock("rw").write().thenCompose(held -> held.hold(same -> completedFuture("done")))));
            assertEquals("done", await(other.semaphore("s", 1).withPermit(held -> completedFuture("done"))));
        }
    }

    @Test
    void a_job_runs_once_in_a_period(Client client) throws Exception {
        var hour = Duration.ofHours(1);
        var run = await(client.job("report", hour).start());
        run.setOutput("42 rows");
        await(run.finish());
        assertNull(await(client.job("report", hour).run(second -> completedFuture("done"))));
        var status = await(client.jobs()).get(0);
        assertEquals("42 rows", status.getOutput());
        assertEquals(List.of(JobState.FINISHED, 0, hour), List.of(status.getState(), status.getExitCode(), status.getEvery()));
        assertEquals("done", await(client.job("other", hour).run(first -> completedFuture("done"))));
        var guard = await(client.lock("x").lock());
        assertEquals(guard.getLease(), await(client.locks()).get(0).getHolders().get(0).getLease());
    }

    @Test
    void the_future_of_a_body_is_cancelled_when_its_lock_is_lost(Client client) throws Exception {
        var body = new CompletableFuture<Void>();
        var held = client.lock("x").withLock(guard -> {
            client.revoke(guard.getLease());
            return body;
        });
        failure(LockLostException.class, held);
        assertTrue(body.isCancelled());
    }

    @Test
    void an_election_has_one_leader(Client client) throws Exception {
        var election = client.election("e");
        var seen = new ArrayBlockingQueue<LeaderEvent>(10);
        var observing = election.observe(seen::add);
        assertInstanceOf(LeaderEvent.NoLeader.class, take(seen));
        var leadership = await(election.campaign("me"));
        assertEquals(leadership.getFencingToken(), leadership.getTerm());
        assertEquals("me", text(assertInstanceOf(LeaderEvent.Leader.class, take(seen)).getKv()));
        await(leadership.proclaim("still me"));
        assertEquals("still me", text(await(election.leader())));
        await(leadership.resign());
        assertTrue(observing.cancel(true));
        assertEquals("led", await(election.lead("me", leader -> completedFuture("led"))));
    }

    @Test
    void barriers_and_queues_coordinate(Client client) throws Exception {
        var barrier = client.barrier("b");
        assertTrue(await(barrier.hold()));
        assertEquals(ErrorKind.DEADLINE_EXCEEDED, failure(KeysteadException.class, barrier.await(SHORT)).getKind());
        var waiting = barrier.await();
        assertTrue(await(barrier.release()));
        await(waiting);
        await(client.queue("q").enqueue("1"));
        assertEquals("1", await(client.queue("q").dequeue()).toString());
    }

    @Test
    void watches_and_caches_tell_of_changes(Client client) throws Exception {
        try (var watch = await(client.openWatch(Keys.one("k"))); var cache = await(client.cache(Keys.prefix("k")))) {
            long revision = await(client.put("k", "v")).getRevision();
            var changes = assertInstanceOf(WatchEvent.Changes.class, await(watch.nextBatch()).get(0));
            assertEquals("v", changes.getChanges().get(0).getValue().toString());
            assertTrue(watch.lag().getRevision() >= revision && !watch.lag().getStaleness().isNegative());
            var reading = watch.nextBatch();
            assertTrue(await(watch.requestProgress()) >= revision);
            assertInstanceOf(WatchEvent.Progress.class, await(reading).get(0));
            await(cache.reach(revision));
            assertEquals("v", text(cache.get("k")));
            var events = new ArrayBlockingQueue<WatchEvent>(10);
            var watching = client.watch(Keys.one("k"), options -> options.setStartRevision(revision), events::add);
            assertEquals(revision, assertInstanceOf(WatchEvent.Changes.class, take(events)).getRevision());
            watching.cancel(true);
            var news = new ArrayBlockingQueue<CacheEvent>(10);
            cache.subscribe(news::add);
            assertInstanceOf(CacheEvent.State.class, take(news));
        }
    }

    @Test
    void sessions_and_leases_keep_their_keys(Client client) throws Exception {
        try (var session = await(client.session(Duration.ofSeconds(5)))) {
            assertEquals(Duration.ofSeconds(5), session.getTtl());
            await(session.put("worker", "here"));
            assertEquals(session.getLease(), await(client.get("worker")).getLeaseId());
            await(client.lock("x", Owner.session(session)).lock());
            var states = new ArrayBlockingQueue<SessionState>(10);
            session.follow(states::add);
            assertInstanceOf(SessionState.Active.class, take(states));
            await(session.shutdown());
            assertInstanceOf(SessionState.Lost.class, take(states));
            assertNull(await(client.get("worker")));
        }
        var lease = await(client.lease(Duration.ofMinutes(1)));
        await(client.put(new Put("k", "v").lease(lease.getId())));
        assertTrue(await(client.leases()).contains(lease.getId()));
        assertEquals(Duration.ofMinutes(1), await(lease.keepAlive()));
        assertEquals(List.of(new Bytes("k")), await(lease.timeToLive(true)).getKeys());
        await(lease.revoke());
        assertNull(await(lease.timeToLive()).getRemaining());
    }

    @Test
    void services_are_registered_and_found(Client client) throws Exception {
        var endpoint = new Endpoint("10.0.0.1:80", "null");
        var registration = await(client.register("svc", endpoint, Duration.ofSeconds(5)));
        try (var resolver = await(client.resolve("svc"))) {
            assertEquals(endpoint, resolver.pick());
            var seen = new ArrayBlockingQueue<List<Endpoint>>(10);
            resolver.follow(seen::add);
            assertEquals(List.of(endpoint), take(seen));
            await(registration.withdraw());
            assertEquals(List.of(), take(seen));
        }
    }

    @Test
    void a_checked_endpoint_is_followed_and_drained(Client client) throws Exception {
        var healthy = new AtomicBoolean();
        var check = Check.blocking(healthy::get).interval(SHORT).timeout(Duration.ofHours(1));
        var registration = await(client.register("svc", new Endpoint("10.0.0.1:80"), check, Duration.ofHours(1)));
        var states = new ArrayBlockingQueue<RegistrationState>(10);
        registration.follow(states::add);
        assertInstanceOf(RegistrationState.Failing.class, take(states));
        assertEquals(registration.getFailure(), await(client.services()).get(0).getFailing().get(0).getFailure());
        healthy.set(true);
        assertInstanceOf(RegistrationState.Registered.class, take(states));
        await(registration.drain(SHORT));
        assertInstanceOf(RegistrationState.Withdrawn.class, take(states));
    }

    @Test
    void operators_have_their_methods(Client client, @TempDir Path directory) throws Exception {
        var status = await(client.getMaintenance().status());
        assertEquals(status.getLeader(), await(client.getCluster().members()).get(0).getId());
        var saved = await(client.getMaintenance().saveSnapshot(directory.resolve("snapshot")));
        assertEquals(Files.size(directory.resolve("snapshot")), saved.getSizeBytes());
        await(client.getAuth().addRole("reader"));
        await(client.getAuth().grantPermission("reader", Access.READ, Keys.prefix("open/")));
        assertEquals(Access.READ, await(client.getAuth().role("reader")).get(0).getAccess());
        await(client.getAuth().deleteRole("reader"));
    }
}
