package io.keystead;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.async.Client;
import io.keystead.async.Guard;
import io.keystead.junit.KeysteadExtension;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** A lock stays with work that goes on: when its future is given up, and when an operator takes the lock away. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class HoldingTest {
    /** Long enough for a release that must not happen. */
    private static final long RELEASE_MS = 200;

    /** A body whose stage the test completes. */
    private static final class Body<G> implements Function<G, CompletionStage<Void>> {
        final CompletableFuture<G> began = new CompletableFuture<>();
        final CompletableFuture<Void> stage = new CompletableFuture<>();

        @Override
        public CompletionStage<Void> apply(G held) {
            began.complete(held);
            return stage;
        }
    }

    private static void timeOut(CompletableFuture<?> future) {
        var failed = assertThrows(ExecutionException.class, () -> future.orTimeout(1, TimeUnit.MILLISECONDS).get());
        assertInstanceOf(TimeoutException.class, failed.getCause());
    }

    private static Process takeAway(Server server, String name) throws IOException {
        var command = List.of("target/keystead", "--endpoints", server.getEndpoint(), "lock", "--release", name, "--grace", "10m");
        return new ProcessBuilder(command).redirectErrorStream(true).start();
    }

    @Test
    void a_future_that_is_given_up_holds_until_its_body_has_ended(Client client) throws Exception {
        Body<Guard> locked = new Body<>(), permitted = new Body<>(), writing = new Body<>();
        var leading = new Body<io.keystead.async.Leadership>();
        var futures = List.of(
            client.lock("lock").withLock(locked),
            client.semaphore("semaphore", 1).withPermit(permitted),
            client.rwLock("rw").write().get().hold(writing),
            client.election("election").lead("me", leading));
        List<Body<?>> bodies = List.of(locked, permitted, writing, leading);
        bodies.forEach(body -> body.began.join());
        futures.subList(0, 2).forEach(HoldingTest::timeOut);
        futures.subList(2, 4).forEach(future -> future.cancel(true));
        Thread.sleep(RELEASE_MS);
        assertEquals(4, client.locks().get().size());
        bodies.forEach(body -> assertTrue(body.stage.complete(null)));
        while (!client.locks().get().isEmpty()) Thread.sleep(10);
    }

    @Test
    void a_job_that_is_given_up_runs_until_its_body_has_ended(Client client) throws Exception {
        var body = new Body<io.keystead.async.JobRun>();
        var future = client.job("report", Duration.ofHours(1)).run(body);
        var run = body.began.get();
        timeOut(future);
        Thread.sleep(RELEASE_MS);
        assertTrue(run.getHeld() && body.stage.complete(null));
        while (client.jobs().get().get(0).getState() == JobState.RUNNING) Thread.sleep(10);
        assertEquals(0, client.jobs().get().get(0).getExitCode());
    }

    @Test
    void a_lock_that_is_taken_away_stays_until_the_cancelled_body_closes_it(Client client, Server server) throws Exception {
        var body = new Body<Guard>();
        var future = client.lock("x").withLock(body);
        var guard = body.began.get();
        var operator = takeAway(server, "x");
        assertInstanceOf(LockLostException.class, assertThrows(ExecutionException.class, future::get).getCause());
        assertTrue(body.stage.isCancelled());
        Thread.sleep(RELEASE_MS);
        assertEquals(1, client.locks().get().size());
        guard.close();
        assertEquals(0, operator.waitFor());
    }

    @Test
    void a_blocked_holder_is_told_and_hands_over_when_it_closes(io.keystead.blocking.Client client, Server server) throws Exception {
        var guard = client.lock("x").lock();
        var operator = takeAway(server, "x");
        assertEquals(Loss.REVOKED, guard.lost());
        assertFalse(guard.getHeld() || client.locks().isEmpty());
        Thread.currentThread().interrupt();
        assertThrows(LockLostException.class, guard::close);
        assertTrue(Thread.interrupted());
        assertEquals(0, operator.waitFor());
    }
}
