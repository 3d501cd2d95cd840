package io.keystead

import io.keystead.internal.Connection
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.released
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.withContext
import kotlin.time.Duration

/**
 * A job by name, which runs once in each period, on whichever host starts it first. `keystead once` shares the jobs.
 *
 * ```
 * client.job("report", 1.hours).run {
 *     it.output = "42 rows"
 * }
 * ```
 */
public class PeriodicJob internal constructor(
    private val client: Client,
    public val name: String,
    private val every: Duration,
    private val retry: Boolean,
) {
    /**
     * Runs [body] and records how it ended, unless the job runs already or has run in this period; then returns null.
     *
     * An exception of [body] is recorded as the exit code 1, and thrown. For another exit code, [body] calls [JobRun.finish].
     */
    public suspend fun <T> run(body: suspend CoroutineScope.(JobRun) -> T): T? = start()?.use { run ->
        val result = try {
            coroutineScope { body(run) }
        } catch (failure: Throwable) {
            run.output += if (run.output.isEmpty() || run.output.endsWith("\n")) "$failure" else "\n$failure"
            withContext(NonCancellable) { runCatching { run.finishIfOpen(exitCode = 1) } }.onFailure(failure::addSuppressed)
            throw failure
        }
        withContext(NonCancellable) { run.finishIfOpen(exitCode = 0) }
        result
    }

    /**
     * Starts a run, which the caller must finish. Null if the job runs already or has run in this period.
     *
     * If the period ends soon, this waits for that, for five minutes at most.
     */
    public suspend fun start(): JobRun? {
        val leak = client.connection.leak("the run of the job \"$name\"", "The run counts as died now.")
        return client.request("Job.start").text(name).duration(every).flag(retry).await { optional { JobRun(this, leak) } }
    }

    override fun toString(): String = "PeriodicJob $name"
}

/** A run of a job, which this process has to itself. Keep a reference to it: an unreachable run counts as died. */
public class JobRun internal constructor(reply: Reply, leak: Connection.Leak) : AutoCloseable {
    private val handle = Handle(reply.handle, "run", leak::warn)

    /** The output to record. Its last 4 KiB are kept. */
    @Volatile
    public var output: String = ""

    /** Records that the run has ended, with its [output] and an exit code, 0 for success. */
    public suspend fun finish(exitCode: Int = 0) {
        Request("Job.finish").long(handle.get()).long(exitCode.toLong()).text(output).released(handle::close)
    }

    internal suspend fun finishIfOpen(exitCode: Int) {
        if (!handle.isClosed) finish(exitCode)
    }

    /** Ends the run. If it was not finished, it counts as died. */
    override fun close(): Unit = handle.close()
}

/** The state of a run. */
public enum class JobState {
    /** The process runs. */
    RUNNING,

    /** The process recorded its result. */
    FINISHED,

    /** The process ended without a result, or has been cut off from the servers for a minute. */
    DIED,
}

/**
 * A job and its last run, which began a period of length [every].
 *
 * [exitCode] is 0 for success. It and [took] are null unless the run has finished. [output] has the last 4 KiB.
 */
public data class JobStatus(
    val name: String,
    val process: ClientProcess,
    val every: Duration,
    val state: JobState,
    val exitCode: Int?,
    val took: Duration?,
    val output: String,
) {
    internal companion object {
        fun read(reply: Reply): JobStatus {
            val (name, process, every) = Triple(reply.text(), ClientProcess.read(reply), reply.duration())
            val state = JobState.valueOf(reply.text().uppercase())
            if (state != JobState.FINISHED) return JobStatus(name, process, every, state, null, null, "")
            return JobStatus(name, process, every, state, reply.long().toInt(), reply.duration(), reply.text())
        }
    }
}
