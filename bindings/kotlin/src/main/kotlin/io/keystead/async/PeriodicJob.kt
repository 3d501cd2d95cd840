package io.keystead.async

import io.keystead.ClientProcess
import io.keystead.JobState
import io.keystead.Loss
import io.keystead.Tick
import kotlinx.coroutines.future.await
import java.time.Duration
import java.time.Instant
import java.util.concurrent.CompletableFuture
import java.util.concurrent.CompletionStage
import java.util.function.Function
import kotlin.time.toJavaDuration
import kotlin.time.toKotlinDuration

/** A job that all hosts start and one of them runs, for each scheduled time or in each period. `keystead once` shares the jobs. */
public class PeriodicJob internal constructor(private val job: io.keystead.PeriodicJob) {
    /** The job's name. */
    public val name: String get() = job.name

    /** The same job, whose run outlives a process that was killed or cut off by [ttl] instead of 10 s. */
    public fun withTtl(ttl: Duration): PeriodicJob = PeriodicJob(job.withTtl(ttl.toKotlinDuration()))

    /**
     * Runs [body] and records how its future completed, unless the job runs already or has run in this period; then the result is null.
     *
     * An exception is recorded as the exit code 1. The run lasts until the body's future has completed, also if the returned one is
     * cancelled or times out. If the run is lost, the body's future is cancelled.
     */
    public fun <T> run(body: Function<JobRun, CompletionStage<T>>): CompletableFuture<T?> = future { job.start()?.let { record(it, body) } }

    /** Like [run] for the run of [tick]. The result is null if that tick has run or is running. See [start] for the rules. */
    public fun <T> run(tick: Tick, body: Function<JobRun, CompletionStage<T>>): CompletableFuture<T?> =
        future { job.start(tick)?.let { record(it, body) } }

    private suspend fun <T> record(run: io.keystead.JobRun, body: Function<JobRun, CompletionStage<T>>): T =
        outlastingCancellation(run.place) { run.record { body.apply(JobRun(run)).await() } }

    /**
     * Starts a run, which the caller must finish. The result is null if the job runs already or has run in this period.
     *
     * A cron job starts the tick of this host's clock. Otherwise, if the period ends soon, this waits for that, for five minutes at most.
     */
    public fun start(): CompletableFuture<JobRun?> = acquiring("the run of the job \"$name\"") { job.start()?.let(::JobRun) }

    /**
     * Starts the run of [tick], which the caller must finish. The result is null if that tick has run or is running.
     *
     * It waits for the runs of earlier ticks and through an outage: for the time between this tick and the next, plus 70 s. Then it fails
     * with [io.keystead.ErrorKind.DEADLINE_EXCEEDED] or [io.keystead.ErrorKind.UNAVAILABLE], and the tick is skipped.
     */
    public fun start(tick: Tick): CompletableFuture<JobRun?> = acquiring("the run of the job \"$name\"") { job.start(tick)?.let(::JobRun) }
}

/** A run of a job, which this process has to itself. Keep a reference to it: an unreachable run counts as died. */
public class JobRun internal constructor(private val run: io.keystead.JobRun) : AutoCloseable {
    /** The scheduled time that this run is for. Null for a job with a period that was started without a tick. */
    public val tick: Instant? get() = run.tick

    /** The output to record. Its last 4 KiB are kept. */
    public var output: String by run::output

    /** Whether this process still has the run to itself, according to the local clock. */
    public val held: Boolean get() = run.held

    /** Ends the run. If it was not finished, it counts as died. */
    override fun close(): Unit = run.close()

    // From here on, bindings/generate writes the code.

    /** Waits until the run is lost or has ended, and returns why. After a loss another process may start the job, so stop its work. */
    public fun lost(): CompletableFuture<Loss> = future { run.lost() }

    /** Records that the run has ended, with its [output] and an exit code, 0 for success. */
    @JvmOverloads
    public fun finish(exitCode: Int = 0): CompletableFuture<Void?> = done { run.finish(exitCode) }
}

/**
 * A job and its last run, which began a period of length [every]. For a cron job that is the time from its tick to the next.
 *
 * [exitCode] is 0 for success. It and [took] are null unless the run has finished. [output] has the last 4 KiB. [cron] is the cron
 * expression with its time zone. [skipped] has the latest 64 scheduled times that did not run, the oldest first.
 */
public data class JobStatus @JvmOverloads constructor(
    val name: String,
    val process: ClientProcess,
    val every: Duration,
    val state: JobState,
    val exitCode: Int?,
    val took: Duration?,
    val output: String,
    val cron: String? = null,
    val skipped: List<Instant> = emptyList(),
) {
    internal constructor(from: io.keystead.JobStatus) : this(
        from.name,
        from.process,
        from.every.toJavaDuration(),
        from.state,
        from.exitCode,
        from.took?.toJavaDuration(),
        from.output,
        from.cron,
        from.skipped,
    )
}
