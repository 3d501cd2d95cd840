package io.keystead;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.async.Put;
import io.keystead.async.Txn;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** The client of {@code io.keystead.blocking}. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
@SuppressWarnings("try")
class BlockingTest {
    @Test
    void keys_are_written_and_read(Client client) throws Exception {
        assertNull(client.get("k"));
        client.put(new Put("k", "1"), Condition.modRevision(0));
        assertThrows(CompareFailedException.class, () -> client.put(new Put("k", "2"), Condition.modRevision(0)));
        var caller = Thread.currentThread();
        client.update("k", now -> {
            assertSame(caller, Thread.currentThread());
            return now.getValue() + "0";
        });
        assertTrue(client.namespace("n/").txn(new Txn().then(new Put("k", "inner"))).getSucceeded());
        var seen = new ArrayList<String>();
        client.scan(Keys.getAll(), options -> options.setPage(1), kv -> seen.add(kv.getKey() + "=" + kv.getValue()));
        assertEquals(List.of("k=10", "n/k=inner"), seen);
        assertEquals(1, client.delete("k").getDeleted());
        assertEquals(1, client.withOptions(Duration.ofMinutes(1)).range(Keys.getAll()).getCount());
        assertNull(client.async().get("k").get());
    }

    @Test
    void endpoints_are_checked_chosen_and_drained(Client client) {
        var hour = Duration.ofHours(1);
        var near = new Endpoint("near", "{\"zone\":\"a\"}");
        var broken = Check.blocking(() -> {
            throw new IOException("the disk is full");
        });
        try (var first = client.register("svc", near, Check.blocking(() -> true).timeout(hour), hour);
                var second = client.register("svc", new Endpoint("far"), hour);
                var third = client.register("svc", new Endpoint("broken"), broken.timeout(hour), hour);
                var below = client.register("svc/admin", new Endpoint("admin"), hour);
                var resolver = client.resolve("svc", options -> {
                    options.setExact(true);
                    options.setZone("a");
                    options.setAvoidFor(hour);
                })) {
            assertEquals("java.io.IOException: the disk is full", third.getFailure().getReason());
            assertEquals(1, client.services("svc").get(0).getFailing().size());
            assertEquals(2, resolver.getEndpoints().size());
            assertEquals(near, resolver.pick(Pick.WEIGHTED));
            resolver.reportFailure("near");
            assertEquals("far", resolver.pick().getAddress());
            first.drain(Duration.ofMillis(50));
            assertEquals(1, client.services("svc").get(0).getHealthy().size());
        }
        assertEquals(List.of(), client.services());
    }

    @Test
    void a_block_has_released_its_lock_when_it_ends(Client client) {
        try (var guard = client.lock("x").lock()) {
            guard.put("data", "mine");
            assertNull(client.tryLock("x"));
            assertThrows(LockTimeoutException.class, () -> client.lock("x").lock(Duration.ofMillis(50)));
        }
        try (var reader = client.rwLock("rw").read(); var permit = client.semaphore("s", 1).acquire()) {
            assertNull(client.rwLock("rw").tryWrite());
            assertNull(client.semaphore("s", 1).tryAcquire());
        }
        try (var writer = client.rwLock("rw").write(); var guard = client.tryLock("x")) {
            assertNotNull(guard);
            assertNull(client.rwLock("rw").tryRead());
        }
    }

    @Test
    void a_block_that_lost_its_lock_throws_at_its_end(Client client) {
        assertThrows(LockLostException.class, () -> client.lock("x").withLock(guard -> client.delete(Keys.one(guard.getKey()))));
    }

    @Test
    void another_thread_releases_a_lock_even_if_it_is_interrupted(Client client) {
        var guard = client.lock("x").lock();
        assertTrue(CompletableFuture.supplyAsync(() -> {
            Thread.currentThread().interrupt();
            guard.close();
            return Thread.interrupted();
        }).join());
        assertEquals(List.of(), client.locks());
    }

    @Test
    void an_interrupted_waiter_leaves_the_queue(Client client, Server server) throws Exception {
        try (var other = new Client(server.getEndpoint()); var guard = client.lock("x").lock()) {
            var waiting = new FutureTask<>(() -> {
                var failure = assertThrows(KeysteadException.class, () -> other.lock("x").lock());
                assertEquals(Outcome.NOT_APPLIED, assertThrows(KeysteadException.class, () -> other.put("k", "v")).getOutcome());
                return failure.getKind();
            });
            var thread = new Thread(waiting);
            thread.start();
            while (client.locks().get(0).getWaiters().isEmpty()) Thread.sleep(10);
            thread.interrupt();
            assertEquals(ErrorKind.INTERRUPTED, waiting.get());
            while (!client.locks().get(0).getWaiters().isEmpty()) Thread.sleep(10);
        }
    }

    @Test
    void an_interrupted_read_was_not_applied(Client client) throws Exception {
        try (var guard = client.lock("x").lock()) {
            var waiting = new FutureTask<>(() -> assertThrows(KeysteadException.class, guard::lost));
            var thread = new Thread(waiting);
            thread.start();
            while (thread.getState() != Thread.State.WAITING) Thread.sleep(10);
            thread.interrupt();
            assertEquals(Outcome.NOT_APPLIED, waiting.get().getOutcome());
        }
    }

    @Test
    void a_block_cannot_wait_for_its_own_lock(Client client) {
        var lock = client.lock("n/x");
        var failure = assertThrows(KeysteadException.class, () -> lock.withLock(guard -> client.namespace("n/").lock("x").lock()));
        assertEquals(ErrorKind.FAILED_PRECONDITION, failure.getKind());
        lock.lock().close();
    }

    @Test
    void a_view_with_a_namespace_contends_for_the_same_lock(Client client) {
        try (var guard = client.lock("n/x").lock()) {
            assertNull(client.namespace("n/").tryLock("x"));
        }
    }

    @Test
    void a_leader_resigns_at_the_end_of_its_block(Client client) {
        var election = client.election("e");
        try (var leadership = election.campaign("a")) {
            leadership.proclaim("b");
            assertEquals("b", election.leader().getValue().toString());
        }
        assertNull(election.leader());
    }

    @Test
    void a_registration_is_withdrawn_at_the_end_of_its_block(Client client, Server server) {
        var endpoint = new Endpoint("10.0.0.1:80", "null");
        try (var registration = client.register("api", endpoint); var resolver = client.resolve("api")) {
            assertInstanceOf(RegistrationState.Registered.class, registration.getState());
            assertEquals(List.of(endpoint), resolver.getEndpoints());
            registration.close();
            assertNull(client.get(registration.getKey()));
        }
        try (var other = new Client(server.getEndpoint()); var registration = other.register("api", endpoint)) {
            other.close();
            assertFalse(client.range(Keys.prefix("api")).getCount() > 0);
        }
    }
}
