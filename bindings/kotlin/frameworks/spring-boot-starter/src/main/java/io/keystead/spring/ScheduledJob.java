package io.keystead.spring;

import io.keystead.Tick;
import io.keystead.blocking.Client;
import java.time.Duration;
import java.time.Instant;

/** The job of one method with {@link OncePerTick}. */
final class ScheduledJob {
    private final String name;
    private final boolean retry;
    private final Schedule schedule;
    private final PendingTicks pending;

    ScheduledJob(String name, OncePerTick options, Schedule schedule) {
        this.name = name;
        this.retry = options.retry();
        this.schedule = schedule;
        this.pending = new PendingTicks(name, schedule, options.catchUp(), Instant.now());
    }

    /**
     * Runs {@code method} for each tick that is due and that no other instance has run. Throws the first failure. A run that fails does not
     * hold up later ticks, and a tick that cannot be started stays pending.
     */
    void runDueTicks(Client client, Runnable method) {
        RuntimeException first = null;
        for (var tick : pending.due(Instant.now())) {
            try {
                run(client, tick, method);
            } catch (RuntimeException failure) {
                if (first == null) first = failure;
                if (first != failure) first.addSuppressed(failure);
                if (!pending.isSettled(tick)) break;
            }
        }
        if (first != null) throw first;
    }

    private void run(Client client, Instant tick, Runnable method) {
        var period = Duration.between(tick, schedule.after(tick));
        client.job(name, period, retry).run(Tick.scheduled(tick), run -> {
            pending.settle(tick);
            new CurrentTick(tick, run).during(method);
        });
        pending.settle(tick);
    }
}
