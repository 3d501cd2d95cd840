package io.keystead

import io.keystead.internal.Request
import java.time.Duration
import java.time.Instant
import kotlin.time.toKotlinDuration

/** The tick of a scheduler that a run of a [PeriodicJob] belongs to. Ticks are times in whole seconds. */
public class Tick private constructor(
    private val scheduled: Instant?,
    private val fired: Instant?,
    private val offset: Duration,
    internal val earlier: List<Instant> = emptyList(),
) {
    internal fun write(request: Request) {
        request.optional(scheduled) { long(it.toEpochMilli()) }.optional(fired) { long(it.toEpochMilli()) }
        request.duration(offset.toKotlinDuration())
    }

    override fun equals(other: Any?): Boolean = other is Tick && fields() == other.fields()

    override fun hashCode(): Int = fields().hashCode()

    private fun fields() = listOf(scheduled, fired, offset, earlier)

    override fun toString(): String = if (scheduled != null) "Tick at $scheduled" else "Tick of ${fired ?: "the clock"}, offset $offset"

    public companion object {
        /**
         * The tick that is due by this host's clock when the job starts.
         *
         * For a cron job that is the latest scheduled time, and there is no offset. Otherwise ticks are the multiples of the job's period
         * since 1970 in UTC, plus [offset], and a host that is early by a tenth of the period, and five minutes at most, gets the coming tick.
         */
        @JvmStatic
        @JvmOverloads
        public fun clock(offset: Duration = Duration.ZERO): Tick = Tick(null, null, offset)

        /** The tick that [clock] would have given at [time], for work that has waited in a queue since then. */
        @JvmStatic
        @JvmOverloads
        public fun fired(time: Instant, offset: Duration = Duration.ZERO): Tick = Tick(null, time, offset)

        /**
         * The tick at exactly [time], for a scheduler that reports when a run was due. It suits any schedule.
         *
         * @param earlier the scheduler's latest times before [time]. Those that were due since the job's last run and have not run are
         *   recorded as skipped. A cron job computes them itself.
         */
        @JvmStatic
        @JvmOverloads
        public fun scheduled(time: Instant, earlier: List<Instant> = emptyList()): Tick = Tick(time, null, Duration.ZERO, earlier.toList())
    }
}
