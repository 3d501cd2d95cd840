package io.keystead

import io.keystead.internal.Request
import io.keystead.internal.now
import kotlin.time.Duration

/**
 * The schedule of a [PeriodicJob] as a cron expression, with daylight saving time as in Vixie cron.
 *
 * This is not Spring's dialect: if both day fields are restricted, either may match. For a `@Scheduled` method, use `@OncePerTick`.
 *
 * @param expression the five fields of a crontab line, six fields that begin with seconds, or a name such as `@daily`
 * @param zone an IANA name such as `Europe/Berlin`, or null for this host's time zone
 * @throws KeysteadException of the kind [ErrorKind.INVALID_ARGUMENT] if the expression or the zone is invalid
 */
public data class Cron @JvmOverloads constructor(val expression: String, val zone: String? = null) {
    init {
        Request("Job.checkSchedule").schedule(null, this).now { }
    }
}

internal fun Request.schedule(every: Duration?, cron: Cron?): Request =
    optional(every) { duration(it) }.optional(cron?.expression) { text(it) }.optional(cron?.zone) { text(it) }
