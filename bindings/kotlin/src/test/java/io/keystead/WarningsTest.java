package io.keystead;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import host.Mistakes;
import io.keystead.async.Client;
import io.keystead.async.Guard;
import io.keystead.async.Owner;
import io.keystead.junit.KeysteadExtension;
import java.io.IOException;
import java.lang.ref.Reference;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** What the client logs. Without another framework, {@code System.Logger} writes to {@code java.util.logging}. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class WarningsTest {
    private final Logger logger = Logger.getLogger("io.keystead");
    private final List<LogRecord> records = new CopyOnWriteArrayList<>();
    private final Handler handler = new Handler() {
        @Override
        public void publish(LogRecord record) {
            records.add(record);
        }

        @Override
        public void flush() {}

        @Override
        public void close() {}
    };

    @BeforeEach
    void listen() {
        logger.setUseParentHandlers(false);
        logger.setLevel(Level.FINE);
        logger.addHandler(handler);
    }

    @AfterEach
    void stopListening() {
        logger.removeHandler(handler);
        logger.setLevel(null);
        logger.setUseParentHandlers(true);
    }

    private List<LogRecord> logged(String part) {
        return records.stream().filter(record -> record.getMessage().contains(part)).toList();
    }

    private LogRecord awaitRecord(String part) throws InterruptedException {
        while (logged(part).isEmpty()) {
            System.gc();
            Thread.sleep(20);
        }
        return logged(part).get(0);
    }

    @Test
    void records_of_the_native_client_reach_the_logger(Server server) throws Exception {
        try (var client = new Client(server.getEndpoint())) {
            client.get("k").get();
            assertEquals(Level.FINE, awaitRecord("connected endpoint=").getLevel());
        }
    }

    @Test
    void a_result_that_is_not_kept_is_reported_with_its_place(Client client) throws Exception {
        client.lock("kept").lock().get().unlock().get();
        Mistakes.keepNothing(client);
        for (var name : List.of("lock", "try", "rw", "permit", "election", "resolver", "job")) {
            var warning = awaitRecord("\"dropped/" + name + "\", which it acquired at host.Mistakes.keepNothing(Mistakes.java:");
            assertEquals(Level.WARNING, warning.getLevel());
            assertTrue(warning.getThrown().getStackTrace().length > 0);
        }
        assertEquals(List.of(), logged("\"kept\""));
        while (!client.locks("dropped/").get().isEmpty()) Thread.sleep(10);
        assertEquals(1, client.services("kept/").get().get(0).getHealthy().size());
        assertEquals(1, client.range(Keys.one("ephemeral")).get().getCount());
    }

    @Test
    void a_lock_that_arrives_after_get_gave_up_is_reported(Client client) throws Exception {
        var held = client.lock("late").lock().get();
        var abandoned = Mistakes.giveUpOnLock(client, "late");
        held.unlock().get();
        var warning = awaitRecord("the lock \"late\" after get() gave up");
        assertTrue(warning.getMessage().contains("host.Mistakes.giveUpOnLock"), warning.getMessage());
        // A program that asks again still gets the lock.
        ((Guard) abandoned.get()).unlock().get();
    }

    @Test
    void an_item_that_arrives_after_get_gave_up_is_reported(Client client) throws Exception {
        var abandoned = Mistakes.giveUpOnItem(client, "items");
        client.queue("items").enqueue("one").get();
        awaitRecord("an item of the queue \"items\" after get() gave up");
        Reference.reachabilityFence(abandoned);
    }

    @Test
    void a_future_that_is_cancelled_or_used_later_is_not_reported(Client client) throws Exception {
        var held = client.lock("patient").lock().get();
        Mistakes.giveUpOnLock(client, "patient").cancel(true);
        var used = Mistakes.giveUpOnLock(client, "patient").thenCompose(guard -> ((Guard) guard).unlock());
        held.unlock().get();
        used.get();
        client.lock("patient").lock().get().unlock().get();
        assertEquals(List.of(), logged("\"patient\""));
    }

    @Test
    void a_listener_that_throws_is_reported_and_gets_later_events(Client client) throws Exception {
        var limits = new LinkedBlockingQueue<Integer>();
        try (var watch = client.openWatch(Keys.one("limit")).get()) {
            Mistakes.parseEachValue(watch, limits);
            client.put("limit", "many").get();
            client.put("limit", "3").get();
            assertEquals(3, limits.take());
        }
        var error = awaitRecord("The listener that was added at host.Mistakes.parseEachValue");
        assertInstanceOf(NumberFormatException.class, error.getThrown());
    }

    @Test
    void a_subscription_that_fails_is_reported(Client client) throws Exception {
        client.put("k", "1").get();
        client.compact(client.put("k", "2").get().getRevision()).get();
        var watching = client.watch(Keys.one("k"), options -> {
            options.setStartRevision(1);
            options.setOnGap(OnGap.FAIL);
        }, event -> {});
        var failure = assertThrows(ExecutionException.class, watching::get).getCause();
        assertEquals(failure.getMessage(), awaitRecord("A failure has ended the subscription").getThrown().getMessage());
    }

    @Test
    void a_subscription_that_the_program_ends_is_not_reported(Client client) throws Exception {
        var started = new CountDownLatch(3);
        var cancelled = client.watch(Keys.one("k"), options -> options.setStateFirst(true), event -> started.countDown());
        var closed = client.watch(Keys.one("k"), options -> options.setStateFirst(true), event -> started.countDown());
        var observing = client.election("e").observe(event -> started.countDown());
        started.await();
        cancelled.cancel(true);
        client.close();
        CompletableFuture.allOf(closed, observing).exceptionally(failure -> null).get();
        assertEquals(List.of(), logged("the subscription"));
    }

    @Test
    void the_listener_of_a_scan_fails_its_future(Client client) throws Exception {
        client.put("k", "many").get();
        var scan = client.scan(Keys.getAll(), kv -> Integer.parseInt(kv.getValue().toString()));
        assertInstanceOf(NumberFormatException.class, assertThrows(ExecutionException.class, scan::get).getCause());
    }

    @Test
    void a_leader_that_fails_is_reported_and_leads_again(io.keystead.blocking.Client client) throws Exception {
        var terms = new CountDownLatch(2);
        var candidacy = client.election("failing").keepLeading("me", leadership -> {
            terms.countDown();
            throw new IOException("the disk is full");
        });
        try (candidacy) {
            terms.await();
        }
        assertInstanceOf(IOException.class, awaitRecord("The work of the leader of \"failing\" failed").getThrown());
    }

    @Test
    void a_configuration_reports_a_failure_that_has_ended_its_updates(io.keystead.blocking.Client client) throws Exception {
        client.put("k", "1");
        try (var config = client.config("k", value -> Integer.parseInt(value.toString()))) {
            logger.setFilter(record -> {
                if (record.getMessage().contains("keeping the current value")) throw new NoClassDefFoundError("planted");
                return true;
            });
            client.put("k", "many");
            while (config.getError() == null) Thread.sleep(10);
            assertInstanceOf(NoClassDefFoundError.class, config.getError().getCause());
        } finally {
            logger.setFilter(null);
        }
    }

    @Test
    void a_candidacy_that_cannot_continue_is_reported(io.keystead.blocking.Client client) throws Exception {
        try (var session = client.async().session().get()) {
            var election = client.election("own", Owner.session(session));
            var candidacy = election.keepLeading("me", leadership -> client.async().revoke(leadership.getLease()).get());
            awaitRecord("A failure has ended the candidacy for \"own\"");
            while (candidacy.getActive()) Thread.sleep(10);
        }
    }

    @Test
    void a_thread_that_waits_for_its_own_guard_is_warned(io.keystead.blocking.Client client) throws Exception {
        var guard = client.lock("again").lock();
        var released = new FutureTask<>(() -> {
            try (guard) {
                return awaitRecord("already holds the lock \"again\"");
            }
        });
        new Thread(released).start();
        client.lock("again").lock().close();
        released.get();
    }
}
