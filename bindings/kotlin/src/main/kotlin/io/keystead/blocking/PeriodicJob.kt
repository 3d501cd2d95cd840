package io.keystead.blocking

import io.keystead.Loss
import io.keystead.Tick
import java.util.function.Consumer

/**
 * A job by name, which runs once in each period, on whichever host starts it first. `keystead once` shares the jobs.
 *
 * ```java
 * client.job("report", Duration.ofHours(1)).run(run -> run.setOutput("42 rows"));
 * ```
 */
public class PeriodicJob internal constructor(private val job: io.keystead.PeriodicJob) {
    /** The job's name. */
    public val name: String get() = job.name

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
     * If the period ends soon, this waits for that, for five minutes at most.
     */
    public fun start(): JobRun? = blocking { job.start() }?.let(::JobRun)

    /**
     * Starts the run of [tick], which the caller must finish. Null if that tick has run or is running.
     *
     * Each tick runs once, however late the one before was. While the run of another tick goes on, this waits for its end. If that takes
     * longer than a period and 70 s, it fails with [io.keystead.ErrorKind.DEADLINE_EXCEEDED].
     */
    public fun start(tick: Tick): JobRun? = blocking { job.start(tick) }?.let(::JobRun)

    private fun record(run: io.keystead.JobRun?, body: Consumer<JobRun>): Boolean {
        if (run != null) releasing { run.record { body.accept(JobRun(run)) } }
        return run != null
    }
}

/** A run of a job, which this process has to itself. Keep a reference to it: an unreachable run counts as died. */
public class JobRun internal constructor(private val run: io.keystead.JobRun) : AutoCloseable {
    /** The output to record. Its last 4 KiB are kept. */
    public var output: String by run::output

    /** Whether this process still has the run to itself, judged by the local clock. */
    public val held: Boolean get() = run.held

    /** Waits until the run is lost or has ended, and returns why. After a loss another process may start the job, so stop its work. */
    public fun lost(): Loss = blocking { run.lost() }

    /** Records that the run has ended, with its [output] and an exit code, 0 for success. It does so on an interrupted thread, too. */
    @JvmOverloads
    public fun finish(exitCode: Int = 0): Unit = releasing { run.finish(exitCode) }

    /** Ends the run. If it was not finished, it counts as died. */
    override fun close(): Unit = run.close()
}
