package io.keystead.blocking

import io.keystead.async.LeaderTask
import io.keystead.internal.Callbacks
import io.keystead.internal.Place
import io.keystead.internal.loggingEnd
import kotlinx.coroutines.launch
import kotlinx.coroutines.runInterruptible

/** A candidate that campaigns again after each term; see [Election.keepLeading]. It continues without a reference to it. */
public class Candidacy internal constructor(election: io.keystead.Election, value: String, task: LeaderTask<Leadership>) : AutoCloseable {
    private val place = Place("the candidacy for \"${election.name}\"")

    @Volatile
    private var term: Term? = null

    private val job = Callbacks.launch {
        // The log has the failure.
        runCatching { loggingEnd(place) { election.keepLeading(value) { runInterruptible { lead(Leadership(it), task) } } } }
    }

    /** Whether the task runs and its leadership is held, according to the local clock. */
    public val leading: Boolean get() = term?.leadership?.held == true

    /** Whether it still leads or campaigns. False after it or its client was closed, and after a failure that the log names. */
    public val active: Boolean get() = job.isActive

    /** Interrupts the task, without waiting. The candidate resigns when it has returned. */
    public fun stop(): Unit = job.cancel()

    /**
     * Interrupts the task, waits until it has returned, and resigns. An interrupt ends that wait. The task itself may close its candidacy,
     * which does not wait.
     */
    override fun close() {
        stop()
        if (term?.thread !== Thread.currentThread() && !Thread.currentThread().isInterrupted) blocking { job.join() }
    }

    private fun lead(leadership: Leadership, task: LeaderTask<Leadership>) {
        term = Term(leadership, Thread.currentThread())
        try {
            task.lead(leadership)
        } finally {
            term = null
        }
    }

    private class Term(val leadership: Leadership, val thread: Thread)
}
