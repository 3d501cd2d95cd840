package io.keystead.internal

import java.util.concurrent.SynchronousQueue
import java.util.concurrent.ThreadPoolExecutor
import java.util.concurrent.TimeUnit.MILLISECONDS
import java.util.concurrent.TimeUnit.NANOSECONDS
import java.util.concurrent.TimeUnit.SECONDS
import java.util.concurrent.atomic.AtomicInteger
import java.util.concurrent.locks.ReentrantLock
import kotlin.concurrent.withLock

/** The threads of the library. They run while a client is open or a call is under way, so that its class loader can be collected later. */
internal object Threads {
    private const val IDLE_SECONDS = 60L

    private val lock = ReentrantLock()
    private val changed = lock.newCondition()
    private var clients = 0
    private var running = false

    /** The workers that were started last. */
    private var workers = emptyList<Worker>()

    /** Open clients and running calls. Only a change from or to zero takes [lock]. */
    private val users = AtomicInteger()

    /** Completes the futures of the Java client, which bounds the number of its threads. */
    val callbacks = ThreadPoolExecutor(0, Int.MAX_VALUE, IDLE_SECONDS, SECONDS, SynchronousQueue()) { task: Runnable ->
        daemon("keystead-callback", task)
    }

    fun clientOpened() {
        Library.load()
        lock.withLock {
            clients++
            users.incrementAndGet()
            startOrStop()
        }
    }

    fun clientClosed() = lock.withLock {
        // This fails the calls that still wait, such as those that follow a registration.
        if (--clients == 0) stopRuntime()
        release()
    }

    /** Keeps the threads running until [release]. */
    fun retain() {
        if (users.getAndIncrement() == 0) lock.withLock(::startOrStop)
    }

    fun release() {
        if (users.decrementAndGet() == 0) lock.withLock(::startOrStop)
    }

    /** Waits until the threads have ended, for a second at most. Returns at once if a client is open. */
    fun awaitEnd() {
        val deadline = System.nanoTime() + SECONDS.toNanos(1)
        val ending = lock.withLock {
            while (clients == 0 && running) if (changed.awaitNanos(deadline - System.nanoTime()) <= 0) return
            if (running) return
            workers
        }
        ending.forEach { NANOSECONDS.timedJoin(it.thread, deadline - System.nanoTime()) }
    }

    private fun startOrStop() {
        val needed = users.get() > 0
        if (needed != running) if (needed) start() else stop()
        running = needed
        changed.signalAll()
    }

    private fun start() {
        val steps = listOf("replies" to Calls::takeReplies, "log" to Log::takeRecord, "cleaner" to Handle::closeUnreachable)
        workers = steps.mapIndexed { index, (name, step) -> Worker("keystead-$name", workers.getOrNull(index)?.thread, step) }
        workers.forEach { it.thread.start() }
        callbacks.setKeepAliveTime(IDLE_SECONDS, SECONDS)
    }

    private fun stop() {
        workers.forEach { it.stopped = true }
        // This wakes the log's worker, too.
        stopRuntime()
        Request("Threads.wakeReplies").now { }
        Handle.wakeCleaner()
        callbacks.setKeepAliveTime(1, MILLISECONDS)
    }

    private fun stopRuntime() = Request("Threads.stopRuntime").now { }

    /** Repeats a blocking step until it is stopped. It begins after its predecessor has ended, so that steps keep their order. */
    private class Worker(name: String, private var predecessor: Thread?, step: () -> Unit) {
        @Volatile
        var stopped = false

        val thread = daemon(name) {
            while (!stopped || predecessor != null) {
                reportingFailure {
                    predecessor?.join()
                    predecessor = null
                    if (!stopped) step()
                }
            }
        }
    }
}

/** A thread that inherits nothing from the thread of the application that happens to create it. */
private fun daemon(name: String, task: Runnable) = Thread(null, task, name, 0, false).apply {
    isDaemon = true
    contextClassLoader = Threads::class.java.classLoader
}

/** Runs [work] on a thread of the library, which must survive its failure. */
internal inline fun reportingFailure(work: () -> Unit) {
    try {
        work()
    } catch (failure: Throwable) {
        Thread.currentThread().run { uncaughtExceptionHandler.uncaughtException(this, failure) }
    }
}
