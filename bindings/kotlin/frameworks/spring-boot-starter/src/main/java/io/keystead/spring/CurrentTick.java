package io.keystead.spring;

import io.keystead.blocking.JobRun;
import java.time.Instant;

/**
 * What a method with {@link OncePerTick} is running for.
 *
 * @param time when the run was due
 * @param run takes the output to record, and reports whether this instance still has the run to itself
 */
public record CurrentTick(Instant time, JobRun run) {
    private static final ThreadLocal<CurrentTick> CURRENT = new ThreadLocal<>();

    /**
     * The tick of this thread.
     *
     * @throws IllegalStateException outside a method with {@link OncePerTick}
     */
    public static CurrentTick get() {
        var tick = CURRENT.get();
        if (tick == null) throw new IllegalStateException("This thread is not running a method with @OncePerTick");
        return tick;
    }

    void during(Runnable work) {
        CURRENT.set(this);
        try {
            work.run();
        } finally {
            CURRENT.remove();
        }
    }
}
