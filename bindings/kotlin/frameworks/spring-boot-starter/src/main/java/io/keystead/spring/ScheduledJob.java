package io.keystead.spring;

import io.keystead.ErrorKind;
import io.keystead.KeysteadException;
import io.keystead.Tick;
import io.keystead.blocking.Client;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;

/** The job of one method with {@link OncePerTick}, in one bean. */
final class ScheduledJob {
    /** As many skipped ticks as a job's record keeps. */
    private static final int EARLIER_TICKS = 64;

    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final String name;
    private final boolean retry;

    /** Null for the client's default. */
    private final Duration ttl;

    private final Schedule schedule;
    private final PendingTicks pending;

    ScheduledJob(String name, OncePerTick options, Duration ttl, Schedule schedule) {
        this.name = name;
        this.retry = options.retry();
        this.ttl = ttl;
        this.schedule = schedule;
        this.pending = new PendingTicks(name, schedule, options.catchUp(), Instant.now());
    }

    /**
     * Runs {@code method} for each tick that is due and that no other instance has run. Throws the first failure. A run that fails does not
     * hold up later ticks, and a tick that cannot be started yet stays pending.
     */
    void runDueTicks(Client client, JobLifecycle lifecycle, Runnable method) {
        RuntimeException first = null;
        for (var tick : pending.due(Instant.now())) {
            try {
                run(client, lifecycle, tick, method);
            } catch (RuntimeException failure) {
                if (first == null) first = failure;
                if (first != failure) first.addSuppressed(failure);
                // The tick is older than those that the job remembers, as after a change to a slower rate. It will never start.
                if (failure instanceof KeysteadException refusal && refusal.getKind() == ErrorKind.INVALID_ARGUMENT) pending.settle(tick);
            }
            if (!pending.isSettled(tick)) break;
        }
        if (first != null) throw first;
    }

    private void run(Client client, JobLifecycle lifecycle, Instant tick, Runnable method) {
        var job = client.job(name, Duration.between(tick, schedule.after(tick)), retry);
        var scheduled = Tick.scheduled(tick, schedule.before(tick, EARLIER_TICKS));
        boolean decided = lifecycle.run(ttl == null ? job : job.withTtl(ttl), scheduled, run -> {
            pending.settle(tick);
            new CurrentTick(tick, run).during(method);
        });
        if (decided) {
            pending.settle(tick);
        } else {
            LOG.log(Level.INFO, "This instance is stopping, and leaves the tick " + tick + " of the job \"" + name + "\" to the others");
        }
    }
}
