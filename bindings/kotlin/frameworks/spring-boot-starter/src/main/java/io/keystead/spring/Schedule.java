package io.keystead.spring;

import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.List;
import java.util.function.UnaryOperator;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.support.CronExpression;
import org.springframework.util.StringUtils;
import org.springframework.util.StringValueResolver;

/** The ticks of a {@code @Scheduled} method. Spring does not tell a method when it was due, so every instance computes the same times. */
final class Schedule {
    private final UnaryOperator<Instant> next;

    /** How much older than the application its first tick may be. */
    private final Duration lookBack;

    private Schedule(UnaryOperator<Instant> next, Duration lookBack) {
        this.next = next;
        this.lookBack = lookBack;
    }

    /** Throws {@link IllegalArgumentException} if instances cannot agree on the ticks. */
    static Schedule of(Scheduled scheduled, StringValueResolver placeholders) {
        if (!scheduled.cron().isEmpty()) {
            return cron(placeholders.resolveStringValue(scheduled.cron()), placeholders.resolveStringValue(scheduled.zone()));
        }
        var unit = scheduled.timeUnit().toChronoUnit();
        if (!scheduled.fixedRateString().isEmpty()) {
            return fixedRate(DurationStyle.detectAndParse(placeholders.resolveStringValue(scheduled.fixedRateString()), unit));
        }
        if (scheduled.fixedRate() >= 0) return fixedRate(Duration.of(scheduled.fixedRate(), unit));
        throw new IllegalArgumentException("a delay has no ticks, so use cron or fixedRate");
    }

    static Schedule cron(String expression, String zoneName) {
        if (Scheduled.CRON_DISABLED.equals(expression)) return new Schedule(time -> Instant.MAX, Duration.ZERO);
        var cron = CronExpression.parse(expression);
        var zone = zoneName.isEmpty() ? ZoneId.systemDefault() : StringUtils.parseTimeZoneString(zoneName).toZoneId();
        return new Schedule(time -> {
            var next = cron.next(time.atZone(zone));
            return next == null ? Instant.MAX : next.toInstant();
        }, Duration.ZERO);
    }

    /** Each instance counts the rate from its own start, so the ticks are its multiples since 1970. */
    static Schedule fixedRate(Duration rate) {
        long seconds = rate.toSeconds();
        if (seconds < 1 || rate.toNanosPart() != 0) throw new IllegalArgumentException("the rate must be whole seconds, not " + rate);
        return new Schedule(time -> Instant.ofEpochSecond((time.getEpochSecond() / seconds + 1) * seconds), rate);
    }

    /** The first tick after {@code time}, or {@link Instant#MAX} if there is none. */
    Instant after(Instant time) {
        return next.apply(time);
    }

    /** The last {@code count} ticks before {@code tick} and after 1970, the latest first. */
    List<Instant> before(Instant tick, int count) {
        var ticks = new ArrayList<Instant>();
        for (var time = previous(tick); time != null && ticks.size() < count; time = previous(time)) ticks.add(time);
        return ticks;
    }

    /** Spring's cron expressions only search forward, so this bisects for the last second whose next tick is still before {@code tick}. */
    private Instant previous(Instant tick) {
        long near = 0;
        long far = 1;
        while (!after(tick.minusSeconds(far)).isBefore(tick)) {
            if (far >= tick.getEpochSecond()) return null;
            near = far;
            far = Math.min(2 * far, tick.getEpochSecond());
        }
        while (far - near > 1) {
            long middle = (near + far) / 2;
            if (after(tick.minusSeconds(middle)).isBefore(tick)) {
                far = middle;
            } else {
                near = middle;
            }
        }
        return after(tick.minusSeconds(far));
    }

    /** The time after which the ticks concern an application that started at {@code start}. */
    Instant origin(Instant start) {
        return start.minus(lookBack);
    }
}
