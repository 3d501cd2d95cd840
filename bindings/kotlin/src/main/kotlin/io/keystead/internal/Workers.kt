package io.keystead.internal

import kotlinx.coroutines.CoroutineDispatcher
import java.util.concurrent.Executor
import java.util.concurrent.SynchronousQueue
import java.util.concurrent.ThreadPoolExecutor
import java.util.concurrent.TimeUnit.MILLISECONDS
import java.util.concurrent.TimeUnit.SECONDS
import java.util.concurrent.locks.LockSupport
import kotlin.coroutines.CoroutineContext

/**
 * The thread pool that receives replies and runs the application's callbacks, which may block.
 *
 * Waking a thread costs more than most callbacks, so one worker normally does everything: it polls for replies, runs the tasks that they
 * have queued, and polls again. A watchdog adds workers when a task or the poll has waited for a whole tick. A worker retires when there
 * is no task and another one polls.
 *
 * The pool has no maximum size, because blocked tasks must never stop the poll. [Callbacks] limits those of the Java client.
 */
internal object Workers : CoroutineDispatcher(), Executor {
    /** A task that blocks delays the others by one or two ticks. Each tick wakes the watchdog. */
    private const val TICK_NANOS = 1_000_000L

    /** Limits the surplus threads when a series of blocking tasks ends. */
    private const val MAX_ADDED_PER_TICK = 32
    private const val IDLE_SECONDS = 60L

    /** A worker that has not exited after this time is running a callback. */
    private const val EXIT_MILLIS = 100

    private val threads = ThreadPoolExecutor(0, Int.MAX_VALUE, 1, MILLISECONDS, SynchronousQueue(), ::Worker)

    private class Worker(task: Runnable) : Daemon("keystead-callback", task)

    private val onWorker get() = Thread.currentThread() is Worker

    /** Bounded by the calls and coroutines under way. Its monitor guards all variables below. */
    private val tasks = ArrayDeque<Runnable>()
    private var tasksBegun = 0L

    private var poll: Runnable? = null
    private var pollsBegun = 0L
    private var polling = false
    private val pollWaits get() = poll != null && !polling

    /** Workers that were added, but have not been scheduled yet. While there are any, more would not help. */
    private var starting = 0
    private var watched = false

    /** Whether this thread is a worker that has more tasks to run. */
    val hasBacklog: Boolean get() = onWorker && synchronized(tasks) { tasks.isNotEmpty() }

    /** Repeats [poll] on one worker at a time. It may wait, but must not run code of the application. */
    fun startPolling(poll: Runnable) {
        threads.setKeepAliveTime(IDLE_SECONDS, SECONDS)
        addWork { this.poll = poll }
    }

    /** The caller must wake the current poll. Tasks still run afterwards, but idle threads exit at once. */
    fun stopPolling() {
        synchronized(tasks) { poll = null }
        threads.setKeepAliveTime(1, MILLISECONDS)
    }

    /** Waits briefly until the other threads have exited after [stopPolling]. */
    fun awaitEnd() {
        val own = if (onWorker) 1 else 0
        repeat(EXIT_MILLIS) { if (threads.poolSize > own) Thread.sleep(1) else return }
    }

    override fun dispatch(context: CoroutineContext, block: Runnable) = execute(block)

    override fun execute(task: Runnable) = addWork { tasks.addLast(task) }

    /** Replaces this thread if it is a worker, without waiting for the watchdog. */
    fun beforeBlocking() {
        if (onWorker) addWorkers(1)
    }

    private inline fun addWork(add: () -> Unit) {
        val wasWatched = synchronized(tasks) {
            add()
            watched.also { watched = true }
        }
        if (!onWorker) addWorkers(1)
        if (!wasWatched && !spawn { watch() }) synchronized(tasks) { watched = false }
    }

    /** Returns how many were needed. */
    private fun addWorkers(max: Int): Int {
        val count = synchronized(tasks) {
            if (starting > 0) return 0
            starting = minOf(max, tasks.size + if (pollWaits) 1 else 0)
            starting
        }
        repeat(count) { if (!spawn { work() }) synchronized(tasks) { starting-- } }
        return count
    }

    /** Returns false if the system refuses another thread. The next task or tick tries again. */
    private inline fun spawn(crossinline body: () -> Unit) = try {
        threads.execute { body() }
        true
    } catch (_: OutOfMemoryError) {
        false
    }

    private fun work() {
        synchronized(tasks) { starting-- }
        var polls = false
        while (true) {
            val next = synchronized(tasks) {
                if (polls) polling = false
                polls = tasks.isEmpty()
                if (polls) beginPoll() else tasks.removeFirstOrNull().also { tasksBegun++ }
            } ?: return
            reportingFailure { next.run() }
            // An interrupt that was meant for one task must not reach the next.
            Thread.interrupted()
        }
    }

    private fun beginPoll(): Runnable? {
        if (!pollWaits) return null
        polling = true
        pollsBegun++
        return poll
    }

    /** Runs until a tick passes without work, so an idle client wakes no thread. */
    private fun watch() {
        var added = 0
        while (true) {
            val tasksBefore: Long
            val tasksDue: Long
            val pollsDue: Long
            synchronized(tasks) {
                tasksBefore = tasksBegun
                tasksDue = tasksBegun + tasks.size
                pollsDue = pollsBegun + if (pollWaits) 1 else 0
            }

            Thread.interrupted()
            LockSupport.parkNanos(TICK_NANOS)

            val wanted = synchronized(tasks) {
                watched = tasksBegun > tasksBefore || tasks.isNotEmpty() || pollWaits
                when {
                    !watched -> return
                    tasksBegun >= tasksDue && pollsBegun >= pollsDue -> 0
                    // Each new worker has blocked in its first task, so the next tasks probably block too.
                    tasksBegun - tasksBefore <= added -> (2 * added).coerceIn(1, MAX_ADDED_PER_TICK)
                    else -> 1
                }
            }
            added = addWorkers(wanted)
        }
    }
}
