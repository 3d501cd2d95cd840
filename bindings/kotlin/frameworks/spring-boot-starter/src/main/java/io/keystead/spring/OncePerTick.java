package io.keystead.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Runs a {@code @Scheduled} method once for each tick of its schedule, on whichever instance comes first. Runs never overlap, and a late
 * run cancels no other.
 *
 * <pre>{@code
 * @Scheduled(cron = "0 0 2 * * *", zone = "UTC")
 * @OncePerTick("report")
 * public void report() { ... }
 * }</pre>
 *
 * <p>The method needs one {@code @Scheduled}, with a cron expression or a fixed rate of whole seconds. It must return nothing, and be
 * neither final, private nor static. {@link CurrentTick} tells it which tick it runs for.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface OncePerTick {
    /**
     * The job's name, which no other method or bean of the application may have. It may contain property placeholders, and {@code {bean}}
     * for the name of the bean. {@code keystead once --list} shows it.
     */
    String value();

    /** Whether another instance runs a tick again whose run has failed or died. */
    boolean retry() default false;

    /** Whether ticks that passed during a long run or an outage are run with the next one. Otherwise only the latest tick runs. */
    boolean catchUp() default true;

    /** How long a run outlives an instance that was killed or cut off, such as {@code 1m}. By default 10 seconds. It may have placeholders. */
    String ttl() default "";
}
