package io.keystead.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import org.junit.jupiter.api.Test;

class PendingTicksTest {
    private static final Schedule HOURLY = Schedule.cron("0 0 * * * *", "UTC");

    private static Instant at(String time) {
        return Instant.parse("2026-03-29T" + time + "Z");
    }

    private static PendingTicks started(Schedule schedule, boolean catchUp) {
        return new PendingTicks("job", schedule, catchUp, at("00:10:00"));
    }

    @Test
    void a_call_that_is_early_or_late_gets_its_own_tick() {
        var pending = started(HOURLY, true);
        assertEquals(List.of(), pending.due(at("00:30:00")));
        assertEquals(List.of(at("01:00:00")), pending.due(at("00:59:59")));
        pending.settle(at("01:00:00"));
        assertEquals(List.of(at("02:00:00")), pending.due(at("02:50:00")));
    }

    @Test
    void missed_ticks_come_with_the_next_call_up_to_a_limit() {
        var pending = started(HOURLY, true);
        assertEquals(List.of(at("02:00:00")), pending.due(at("02:00:00")));
        assertEquals(List.of(at("02:00:00"), at("03:00:00"), at("04:00:00")), pending.due(at("04:00:00")));
        var later = at("04:00:00").plus(Duration.ofDays(9));
        var due = pending.due(later);
        assertEquals(PendingTicks.MOST, due.size());
        assertEquals(later, due.get(due.size() - 1));
    }

    @Test
    void without_catching_up_only_the_latest_tick_is_due() {
        var pending = started(HOURLY, false);
        pending.due(at("01:00:00"));
        assertEquals(List.of(at("04:00:00")), pending.due(at("04:00:00")));
    }

    @Test
    void a_tick_that_follows_closely_is_not_run_early() {
        var pending = started(Schedule.cron("0 0,1 9 * * *", "Europe/Berlin"), true);
        assertEquals(List.of(at("07:00:00")), pending.due(at("07:00:00")));
    }

    @Test
    void a_fixed_rate_begins_with_the_period_of_the_start() {
        assertEquals(List.of(at("00:00:00")), started(Schedule.fixedRate(Duration.ofHours(1)), true).due(at("00:10:05")));
    }

    @Test
    void a_schedule_lists_its_earlier_ticks() {
        var irregular = Schedule.cron("0,1 0 9 * * *", "UTC");
        var yesterday = at("09:00:01").minus(Duration.ofDays(1));
        assertEquals(List.of(at("09:00:00"), yesterday, yesterday.minusSeconds(1)), irregular.before(at("09:00:01"), 3));
        assertEquals(List.of(at("08:00:00")), Schedule.fixedRate(Duration.ofHours(1)).before(at("09:00:00"), 1));
        assertEquals(55, Schedule.cron("@yearly", "UTC").before(Instant.parse("2026-01-01T00:00:00Z"), 64).size());
    }

    @Test
    void an_expression_means_what_spring_says() {
        assertNextTicks("0 0 9 13 * FRI", "2026-11-13", "2027-08-13");
        assertNextTicks("0 0 9 L-3 * *", "2026-04-27", "2026-05-28");
    }

    private static void assertNextTicks(String expression, String firstDay, String secondDay) {
        var schedule = Schedule.cron(expression, "UTC");
        var first = Instant.parse(firstDay + "T09:00:00Z");
        assertEquals(List.of(first), started(schedule, true).due(first));
        assertEquals(List.of(first), schedule.before(Instant.parse(secondDay + "T09:00:00Z"), 1));
    }

    @Test
    void a_disabled_schedule_has_no_ticks() {
        assertEquals(List.of(), started(Schedule.cron("-", ""), true).due(at("09:00:00")));
    }
}
