package io.keystead.spring;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.Collections;
import java.util.List;

/** The ticks of one job that this instance has neither run nor seen another instance run. */
final class PendingTicks {
    /** Half of the ticks that a job's record remembers. It refuses older ones. */
    static final int MOST = 32;

    /** A scheduler's timer drifts from the clock, so it may fire a tenth of the period early, and this much at most. */
    private static final Duration MOST_EARLY = Duration.ofMinutes(5);

    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final String job;
    private final Schedule schedule;
    private final boolean catchUp;

    /** All ticks up to this time are settled. */
    private Instant settled;

    /** Ticks before the scheduler's first call passed while the application was starting. */
    private boolean called;

    PendingTicks(String job, Schedule schedule, boolean catchUp, Instant start) {
        this.job = job;
        this.schedule = schedule;
        this.catchUp = catchUp;
        this.settled = schedule.origin(start);
    }

    /** The ticks to run now, the oldest first. */
    synchronized List<Instant> due(Instant now) {
        boolean isFirst = !called;
        called = true;
        var due = new ArrayDeque<Instant>();
        long dropped = 0;
        var last = settled;
        for (var tick = schedule.after(last); isDue(last, tick, now); tick = schedule.after(last)) {
            due.add(tick);
            last = tick;
            if (due.size() > (catchUp && !isFirst ? MOST : 1)) {
                settled = due.remove();
                dropped++;
            }
        }
        if (!isFirst && dropped > 0) {
            LOG.log(Level.WARNING, "The job \"" + job + "\" is behind its schedule: this instance skips " + dropped + " ticks up to " + settled);
        }
        return List.copyOf(due);
    }

    synchronized void settle(Instant tick) {
        if (tick.isAfter(settled)) settled = tick;
    }

    synchronized boolean isSettled(Instant tick) {
        return !tick.isAfter(settled);
    }

    private static boolean isDue(Instant previous, Instant tick, Instant now) {
        if (tick.equals(Instant.MAX)) return false;
        var early = Collections.min(List.of(Duration.between(previous, tick).dividedBy(10), MOST_EARLY));
        return !tick.minus(early).isAfter(now);
    }
}
