package io.keystead

import io.keystead.internal.Connection
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.cancelledOnLoss
import io.keystead.internal.now
import io.keystead.internal.released
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.withContext
import java.time.Instant
import kotlin.time.Duration

/**
 * A job that all hosts start and one of them runs, for each scheduled time or in each period. `keystead once` shares the jobs.
 *
 * ```
 * client.job("report", Cron("0 3 * * *", "Europe/Berlin")).run {
 *     it.output = "42 rows"
 * }
 * ```
 */
public class PeriodicJob internal constructor(
    private val client: Client,
    public val name: String,
    private val every: Duration?,
    private val cron: Cron?,
    private val retry: Boolean,
    private val ttl: Duration? = null,
) {
    /** The same job, whose run outlives a process that was killed or cut off by [ttl] instead of 10 s. */
    public fun withTtl(ttl: Duration): PeriodicJob = PeriodicJob(client, name, every, cron, retry, ttl)

    /**
     * Runs [body] and records how it ended, unless the job runs already or has run in this period; then returns null.
     *
     * An exception of [body] is recorded as the exit code 1, and thrown. For another exit code, [body] calls [JobRun.finish].
     *
     * @throws LockLostException if the run was lost, which cancels [body]
     */
    public suspend fun <T> run(body: suspend CoroutineScope.(JobRun) -> T): T? = start()?.record(body)

    /** Like [run] for the run of [tick]. Returns null if that tick has run or is running. See [start] for the rules. */
    public suspend fun <T> run(tick: Tick, body: suspend CoroutineScope.(JobRun) -> T): T? = start(tick)?.record(body)

    /**
     * Starts a run, which the caller must finish. Null if the job runs already or has run in this period.
     *
     * A cron job starts the tick of this host's clock. Otherwise, if the period ends soon, this waits for that, for five minutes at most.
     */
    public suspend fun start(): JobRun? = claim(null)

    /**
     * Starts the run of [tick], which the caller must finish. Null if that tick has run or is running.
     *
     * It waits for the runs of earlier ticks and through an outage: for the time between this tick and the next, plus 70 s. Then it fails
     * with [ErrorKind.DEADLINE_EXCEEDED] or [ErrorKind.UNAVAILABLE], and the tick is skipped.
     */
    public suspend fun start(tick: Tick): JobRun? = claim(tick)

    private suspend fun claim(tick: Tick?): JobRun? {
        val leak = client.connection.leak("the run of the job \"$name\"", "The run counts as died now.")
        val request = client.request("Job.start").text(name).schedule(every, cron).flag(retry).optional(ttl) { duration(it) }
        request.optional(tick) { it.write(this) }.list(tick?.earlier.orEmpty()) { long(it.toEpochMilli()) }
        return request.await { optional { JobRun(this, leak) } }
    }

    override fun toString(): String = "PeriodicJob $name"
}

/** A run of a job, which this process has to itself. Keep a reference to it: an unreachable run counts as died. */
public class JobRun internal constructor(reply: Reply, leak: Connection.Leak) : AutoCloseable {
    private val handle = Handle(reply.handle, "run", leak::warn)
    internal val place = leak.place

    /** Set before the run is finished or closed, because [lost] returns then. */
    @Volatile
    private var ending = false

    /** The scheduled time that this run is for. Null for a job with a period that was started without a tick. */
    public val tick: Instant? = Request("JobRun.tick").long(handle.number).now { optional { Instant.ofEpochSecond(long()) } }

    /** The output to record. Its last 4 KiB are kept. */
    @Volatile
    public var output: String = ""

    /** Whether this process still has the run to itself, according to the local clock. */
    public val held: Boolean get() = !handle.isClosed && loss() == null

    private fun loss() = (Request("JobRun.state").long(handle.number).now { SessionState.read(this) } as? SessionState.Lost)?.cause

    /** Waits until the run is lost or has ended, and returns why. After a loss another process may start the job, so stop its work. */
    public suspend fun lost(): Loss =
        if (handle.isClosed) Loss.REVOKED else Request("JobRun.lost").long(handle.number).limit(null).await { Loss.read(this) }

    /** Records that the run has ended, with its [output] and an exit code, 0 for success. */
    public suspend fun finish(exitCode: Int = 0) {
        ending = true
        Request("JobRun.finish").long(handle.get()).long(exitCode.toLong()).text(output).released(handle::close)
    }

    /** Ends the run. If it was not finished, it counts as died. */
    override fun close() {
        ending = true
        // Closing the handle would not be enough while a call waits for the loss.
        if (!handle.isClosed) runCatching { Request("JobRun.close").long(handle.number).now { } }
        handle.close()
    }

    /** Runs [body], which a loss cancels, and records how it ended. */
    internal suspend fun <T> record(body: suspend CoroutineScope.(JobRun) -> T): T = recordResult {
        cancelledOnLoss("the run", { loss().takeUnless { ending } }, { runCatching { lost() }.getOrNull().takeUnless { ending } }) { body(this@JobRun) }
    }

    /** Runs [body] and records how it ended. */
    internal suspend fun <T> recordResult(body: suspend () -> T): T = use {
        val result = try {
            body()
        } catch (failure: Throwable) {
            output += if (output.isEmpty() || output.endsWith("\n")) "$failure" else "\n$failure"
            runCatching { finishIfOpen(exitCode = 1) }.onFailure(failure::addSuppressed)
            throw failure
        }
        finishIfOpen(exitCode = 0)
        result
    }

    private suspend fun finishIfOpen(exitCode: Int) = withContext(NonCancellable) { if (!handle.isClosed) finish(exitCode) }
}

/** The state of a run. */
public enum class JobState {
    /** The process runs. */
    RUNNING,

    /** The process recorded its result. */
    FINISHED,

    /** The process ended without a result, or has been cut off from the servers for the TTL. */
    DIED,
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
    internal companion object {
        fun read(reply: Reply): JobStatus {
            val (name, process, every) = Triple(reply.text(), ClientProcess.read(reply), reply.duration())
            val (cron, skipped) = reply.optional { text() } to reply.list { Instant.ofEpochSecond(long()) }
            val state = JobState.valueOf(reply.text().uppercase())
            if (state != JobState.FINISHED) return JobStatus(name, process, every, state, null, null, "", cron, skipped)
            return JobStatus(name, process, every, state, reply.long().toInt(), reply.duration(), reply.text(), cron, skipped)
        }
    }
}
