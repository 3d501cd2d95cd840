package io.keystead;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.time.Duration;
import java.time.Instant;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;

/** The jobs of {@code io.keystead.blocking}. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class BlockingJobTest {
    private static final Duration DAY = Duration.ofDays(1);

    @Test
    void a_job_runs_once_on_the_calling_thread(Client client) {
        var caller = Thread.currentThread();
        var job = client.job("report", DAY);
        assertTrue(job.run(run -> {
            assertSame(caller, Thread.currentThread());
            assertNull(job.start());
            run.setOutput("42 rows");
        }));
        assertFalse(job.run(run -> fail("it ran twice")));
        assertEquals("42 rows", client.jobs().get(0).getOutput());
    }

    @Test
    void each_tick_runs_once(Client client) {
        var job = client.job("report", DAY);
        var monday = Instant.parse("2026-01-05T02:00:00Z");
        assertTrue(job.run(Tick.scheduled(monday), run -> {}));
        assertNull(job.start(Tick.scheduled(monday)));
        assertTrue(job.run(Tick.scheduled(monday.plus(DAY)), run -> {}));
    }

    @Test
    void a_failure_is_recorded_on_an_interrupted_thread(Client client) {
        var job = client.job("report", DAY, true);
        assertThrows(IllegalStateException.class, () -> job.run(run -> {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("no rows");
        }));
        assertTrue(Thread.interrupted());
        assertEquals(1, client.jobs("report").get(0).getExitCode());
        try (var again = job.start()) {
            again.finish(3);
        }
        assertEquals(3, client.jobs("report").get(0).getExitCode());
    }

    @Test
    void a_run_that_was_lost_fails(Client client) {
        assertThrows(LockLostException.class, () -> client.job("report", DAY).run(run -> {
            client.delete("__jobs/report");
            run.lost();
            assertFalse(run.getHeld());
        }));
    }
}
