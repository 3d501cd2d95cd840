package io.keystead;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.async.LeaderTask;
import io.keystead.blocking.Candidacy;
import io.keystead.blocking.Client;
import io.keystead.blocking.Leadership;
import io.keystead.junit.KeysteadExtension;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** Leaders that campaign again. {@code WarningsTest} has those that fail. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
@SuppressWarnings("try")
class CandidacyTest {
    private final BlockingQueue<String> events = new LinkedBlockingQueue<>();

    private <L> LeaderTask<L> untilInterrupted(String name) {
        return leadership -> {
            events.add(name + " leads");
            try {
                new CountDownLatch(1).await();
            } finally {
                events.add(name + " stops");
            }
        };
    }

    @Test
    void a_leader_that_loses_is_interrupted_and_leads_again(Client client) throws Exception {
        var election = client.election("e");
        try (var candidacy = election.keepLeading("a", untilInterrupted("a"))) {
            assertEquals("a leads", events.take());
            assertTrue(candidacy.getLeading());
            client.async().revoke(client.async().leases().get().get(0)).get();
            assertEquals("a stops", events.take());
            assertEquals("a leads", events.take());
        }
        assertEquals("a stops", events.poll());
        assertNull(election.leader());
    }

    @Test
    void a_candidate_is_stopped_without_waiting(Client client) throws Exception {
        var mayReturn = new CompletableFuture<Void>();
        try (var candidacy = client.election("e").keepLeading("a", leadership -> {
            events.add("a leads");
            mayReturn.join();
        })) {
            assertEquals("a leads", events.take());
            candidacy.stop();
            mayReturn.complete(null);
            assertFalse(candidacy.getActive());
        }
    }

    @Test
    void the_next_leader_starts_after_a_cancelled_one_has_stopped(Client client, Server server) throws Exception {
        var first = client.async().election("e").keepLeading("a", untilInterrupted("a"));
        assertEquals("a leads", events.take());
        try (var other = new Client(server.getEndpoint()); var second = other.election("e").keepLeading("b", untilInterrupted("b"))) {
            while (client.locks("e").get(0).getWaiters().isEmpty()) Thread.sleep(10);
            assertFalse(second.getLeading());
            first.cancel(true);
            assertEquals("a stops", events.take());
            assertEquals("b leads", events.take());
        }
    }

    @Test
    void a_candidate_outlasts_an_outage(Server server) throws Exception {
        server.stop();
        try (var client = new Client(server.getEndpoint()).withOptions(Duration.ofSeconds(1));
                var candidacy = client.election("e").keepLeading("a", untilInterrupted("a"))) {
            // This call fails no earlier than the first campaign.
            assertTrue(client.async().get("k").handle((found, failure) -> failure != null).get());
            server.start();
            assertEquals("a leads", events.take());
        }
    }

    @Test
    void only_a_candidate_that_retries_refusals_outlasts_a_wrong_password() throws Exception {
        try (var server = new Server().start(); var operator = asRoot(server, "old"); var early = asRoot(server, "new")) {
            var auth = operator.async().getAuth();
            auth.addUser("root", "old").get();
            auth.addRole("root").get();
            auth.grantRole("root", "root").get();
            auth.enable().get();
            try (var patient = early.election("e").withRetryRefusals(true).keepLeading("a", untilInterrupted("a"));
                    var impatient = early.election("e").keepLeading("b", untilInterrupted("b"))) {
                while (impatient.getActive()) Thread.sleep(10);
                auth.changePassword("root", "new").get();
                assertEquals("a leads", events.take());
            }
        }
    }

    private static Client asRoot(Server server, String password) {
        return new Client(List.of(server.getEndpoint()), options -> {
            options.setUser("root");
            options.setPassword(password);
        });
    }

    @Test
    void a_task_that_returns_gets_another_term_and_may_close_its_candidacy(Client client) throws Exception {
        var started = new CompletableFuture<Candidacy>();
        var terms = new LinkedBlockingQueue<Long>();
        started.complete(client.election("e").keepLeading("a", (Leadership leadership) -> {
            terms.add(leadership.getTerm());
            if (terms.size() == 2) started.join().close();
        }));
        while (started.get().getActive()) Thread.sleep(10);
        started.get().close();
        assertTrue(terms.take() < terms.take());
        assertNull(client.election("e").leader());
    }

    @Test
    void closing_the_client_ends_its_candidacy(Client client) throws Exception {
        var candidacy = client.election("e").keepLeading("a", untilInterrupted("a"));
        assertEquals("a leads", events.take());
        client.close();
        assertEquals("a stops", events.take());
        while (candidacy.getActive()) Thread.sleep(10);
    }
}
