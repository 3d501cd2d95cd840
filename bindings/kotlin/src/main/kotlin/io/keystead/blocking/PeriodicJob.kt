package io.keystead.blocking

import io.keystead.Loss
import io.keystead.Tick
import java.time.Duration
import java.time.Instant
import java.util.function.Consumer
import kotlin.time.toKotlinDuration

/**
 * A job that all hosts start and one of them runs, for each scheduled time or in each period. `keystead once` shares the jobs.
 *
 * ```java
 * client.job("report", new Cron("0 3 * * *", "Europe/Berlin")).run(run -> run.setOutput("42 rows"));
 * ```
 */
public class PeriodicJob internal constructor(private val job: io.keystead.PeriodicJob) {
    /** The job's name. */
    public val name: String get() = job.name

    /** The same job, whose run outlives a process that was killed or cut off by [ttl] instead of 10 s. */
    public fun withTtl(ttl: Duration): PeriodicJob = PeriodicJob(job.withTtl(ttl.toKotlinDuration()))

    /**
     * Runs [body] on this thread and records how it ended. Returns false if the job runs already or has run in this period.
     *
     * An exception of [body] is recorded as the exit code 1, and thrown. A loss does not interrupt [body], so long work should check
     * [JobRun.held].
     */
    public fun run(body: Consumer<JobRun>): Boolean = record(blocking { job.start() }, body)

    /** Like [run] for the run of [tick]. Returns false if that tick has run or is running. See [start] for the rules. */
    public fun run(tick: Tick, body: Consumer<JobRun>): Boolean = record(blocking { job.start(tick) }, body)

    /**
     * Starts a run, which the caller must finish. Null if the job runs already or has run in this period.
     *
     * A cron job starts the tick of this host's clock. Otherwise, if the period ends soon, this waits for that, for five minutes at most.
     */
    public fun start(): JobRun? = blocking { job.start() }?.let(::JobRun)

    /**
     * Starts the run of [tick], which the caller must finish. Null if that tick has run or is running.
     *
     * It waits for the runs of earlier ticks and through an outage: for the time between this tick and the next, plus 70 s. Then it fails
     * with [io.keystead.ErrorKind.DEADLINE_EXCEEDED] or [io.keystead.ErrorKind.UNAVAILABLE], and the tick is skipped.
     */
    public fun start(tick: Tick): JobRun? = blocking { job.start(tick) }?.let(::JobRun)

    private fun record(run: io.keystead.JobRun?, body: Consumer<JobRun>): Boolean {
        if (run != null) releasing { run.recordResult { body.accept(JobRun(run)) } }
        return run != null
    }
}

/** A run of a job, which this process has to itself. Keep a reference to it: an unreachable run counts as died. */
public class JobRun internal constructor(private val run: io.keystead.JobRun) : AutoCloseable {
    /** The scheduled time that this run is for. Null for a job with a period that was started without a tick. */
    public val tick: Instant? get() = run.tick

    /** The output to record. Its last 4 KiB are kept. */
    public var output: String by run::output

    /** Whether this process still has the run to itself, according to the local clock. */
    public val held: Boolean get() = run.held

    /** Waits until the run is lost or has ended, and returns why. After a loss another process may start the job, so stop its work. */
    public fun lost(): Loss = reading { run.lost() }

    /** Records that the run has ended, with its [output] and an exit code, 0 for success. It does so on an interrupted thread, too. */
    @JvmOverloads
    public fun finish(exitCode: Int = 0): Unit = releasing { run.finish(exitCode) }

    /** Ends the run. If it was not finished, it counts as died. */
    override fun close(): Unit = run.close()
}
