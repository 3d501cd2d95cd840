package io.keystead.spring;

import static io.keystead.spring.Applications.until;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.JobState;
import io.keystead.KeysteadException;
import io.keystead.Server;
import io.keystead.Tick;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.BeanCreationException;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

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

    /** Without a scheduler, the test makes its calls. */
    static class Cleaner {
        @Scheduled(fixedRateString = "${rate:1h}")
        @OncePerTick(value = "${job:cleanup}", ttl = "1m")
        void clean() {}
    }

    static class Orders extends Cleaner {}

    static class Invoices extends Cleaner {}

    private static void runTick(Client client, Duration every, Instant tick) {
        assertTrue(client.job("cleanup", every).run(Tick.scheduled(tick), run -> {}));
    }

    @Test
    void two_beans_never_share_a_job(Server server, Client client) {
        var failure = assertThrows(BeanCreationException.class, () -> Applications.of(server).sources(Orders.class, Invoices.class).run());
        assertTrue(failure.getMessage().contains("would share the job \"cleanup\""), failure::getMessage);
        try (var application = Applications.of(server, "job=cleanup/{bean}").sources(Orders.class, Invoices.class).run()) {
            application.getBeansOfType(Cleaner.class).values().forEach(Cleaner::clean);
        }
        var names = client.jobs().stream().map(job -> job.getName()).toList();
        assertEquals(List.of("cleanup/oncePerTickTest.Invoices", "cleanup/oncePerTickTest.Orders"), names);
    }

    @Test
    void ticks_that_passed_without_an_instance_are_recorded_as_skipped(Server server, Client client) {
        var last = Instant.now().truncatedTo(ChronoUnit.HOURS).minus(Duration.ofHours(3));
        runTick(client, Duration.ofHours(1), last);
        try (var application = Applications.of(server).sources(Cleaner.class).run()) {
            application.getBean(Cleaner.class).clean();
        }
        assertEquals(List.of(last.plusSeconds(3600), last.plusSeconds(7200)), client.jobs().get(0).getSkipped().subList(0, 2));
    }

    @Test
    void a_tick_that_is_too_old_is_reported_once_and_does_not_stop_the_job(Server server, Client client) {
        for (int second = 0; second < 65; second++) runTick(client, Duration.ofSeconds(1), Instant.ofEpochSecond(1_700_000_000L + second));
        // The current tick of this rate is in 2019, and the next in 2068.
        try (var application = Applications.of(server, "rate=18000d").sources(Cleaner.class).run()) {
            assertThrows(KeysteadException.class, application.getBean(Cleaner.class)::clean);
            application.getBean(Cleaner.class).clean();
        }
    }

    @EnableScheduling
    static class Billing {
        static final CompletableFuture<Void> BEGUN = new CompletableFuture<>();
        static final CompletableFuture<Void> DESTROYING = new CompletableFuture<>();
        static final CompletableFuture<Boolean> HELD = new CompletableFuture<>();

        @Bean
        @SuppressWarnings("serial")
        static ThreadPoolTaskScheduler taskScheduler() {
            var scheduler = new ThreadPoolTaskScheduler() {
                @Override
                public void destroy() {
                    DESTROYING.complete(null);
                    super.destroy();
                }
            };
            scheduler.setWaitForTasksToCompleteOnShutdown(true);
            scheduler.setAwaitTerminationSeconds(60);
            return scheduler;
        }

        @Scheduled(fixedRate = 3_600_000)
        @OncePerTick("billing")
        void bill() {
            BEGUN.complete(null);
            DESTROYING.join();
            HELD.complete(CurrentTick.get().run().getHeld());
        }
    }

    @Test
    void a_method_keeps_its_run_while_the_scheduler_waits_for_it_at_shutdown(Server server, Client client) {
        try (var application = Applications.of(server).sources(Billing.class).run()) {
            Billing.BEGUN.join();
        }
        assertTrue(Billing.HELD.join());
        assertEquals(JobState.FINISHED, client.jobs().get(0).getState());
    }

    @Test
    void shutdown_ends_the_wait_for_another_instance(Server server, Client client) throws Exception {
        try (var earlier = client.job("cleanup", Duration.ofHours(1)).start(Tick.scheduled(Instant.EPOCH))) {
            CompletableFuture<Boolean> interrupted;
            try (var application = Applications.of(server).sources(Cleaner.class).run()) {
                interrupted = CompletableFuture.supplyAsync(() -> {
                    application.getBean(Cleaner.class).clean();
                    return Thread.interrupted();
                });
                until(() -> client.get("__jobs/cleanup").getValue().toString().contains("waiting"));
            }
            assertFalse(interrupted.join());
        }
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
