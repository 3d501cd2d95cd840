package io.keystead.spring;

import static io.keystead.spring.Applications.until;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.Server;
import io.keystead.junit.KeysteadExtension;
import java.io.IOException;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.BeanCreationException;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/** Two applications in one JVM. {@code examples/spring-boot/check} has two processes, and kills one. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
@SuppressWarnings("try")
class OncePerTickTest {
    private static final List<Instant> RUNS = new CopyOnWriteArrayList<>();

    @EnableScheduling
    static class Report {
        @Scheduled(fixedRateString = "${rate}")
        @OncePerTick("report")
        void report() throws Exception {
            RUNS.add(CurrentTick.get().time());
            if (RUNS.size() == 1) throw new IOException("the disk is full");
            // Two more ticks pass meanwhile.
            if (RUNS.size() == 2) Thread.sleep(2200);
        }
    }

    @Test
    void each_tick_runs_once_although_one_run_fails_and_one_is_long(Server server) throws Exception {
        var rate = "rate=1s";
        try (var first = Applications.of(server, rate).sources(Report.class).run();
                var second = Applications.of(server, rate).sources(Report.class).run()) {
            until(() -> !RUNS.isEmpty());
            until(() -> LongStream.range(0, 5).mapToObj(RUNS.get(0)::plusSeconds).allMatch(RUNS::contains));
        }
        assertEquals(RUNS.stream().distinct().toList(), RUNS);
    }

    static class Final {
        @Scheduled(cron = "@daily")
        @OncePerTick("job")
        final void run() {}
    }

    static class Delayed {
        @Scheduled(fixedDelay = 1000)
        @OncePerTick("job")
        void run() {}
    }

    static class TooFast {
        @Scheduled(fixedRate = 1500)
        @OncePerTick("job")
        void run() {}
    }

    static class Unscheduled {
        @OncePerTick("job")
        void run() {}
    }

    @ParameterizedTest
    @ValueSource(classes = {Final.class, Delayed.class, TooFast.class, Unscheduled.class})
    void a_method_that_cannot_be_guarded_fails_the_start(Class<?> bean, Server server) {
        var failure = assertThrows(BeanCreationException.class, () -> Applications.of(server).sources(bean).run());
        assertTrue(failure.getMessage().contains("Cannot use @OncePerTick on"), failure::getMessage);
    }
}
