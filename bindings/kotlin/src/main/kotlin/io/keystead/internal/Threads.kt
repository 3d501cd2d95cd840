package io.keystead.internal

import java.util.concurrent.TimeUnit.NANOSECONDS
import java.util.concurrent.TimeUnit.SECONDS
import java.util.concurrent.atomic.AtomicInteger
import java.util.concurrent.locks.ReentrantLock
import kotlin.concurrent.withLock

/** The threads of the library. They run while a client is open or a call is under way, so that its class loader can be collected later. */
internal object Threads {
    private val lock = ReentrantLock()
    private val changed = lock.newCondition()
    private var clients = 0
    private var running = false

    /** The loops that were started last. */
    private var loops = emptyList<Loop>()

    /** Open clients and running calls. Only a change from or to zero takes [lock]. */
    private val users = AtomicInteger()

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

    /** Waits until the threads have ended, for about a second at most. Returns at once if a client is open. */
    fun awaitEnd() {
        val deadline = System.nanoTime() + SECONDS.toNanos(1)
        val ending = lock.withLock {
            while (clients == 0 && running) if (changed.awaitNanos(deadline - System.nanoTime()) <= 0) return
            if (running) return
            loops
        }
        ending.forEach { NANOSECONDS.timedJoin(it.thread, deadline - System.nanoTime()) }
        Workers.awaitEnd()
    }

    private fun startOrStop() {
        val needed = users.get() > 0
        if (needed != running) if (needed) start() else stop()
        running = needed
        changed.signalAll()
    }

    private fun start() {
        val steps = listOf("log" to Log::takeRecord, "cleaner" to Handle::closeUnreachable)
        loops = steps.mapIndexed { index, (name, step) -> Loop("keystead-$name", loops.getOrNull(index)?.thread, step) }
        loops.forEach { it.thread.start() }
        Workers.startPolling(Calls::takeReplies)
    }

    private fun stop() {
        loops.forEach { it.stopped = true }
        Workers.stopPolling()
        // This wakes the log's loop, too.
        stopRuntime()
        Request("Threads.wakeReplies").now { }
        Handle.wakeCleaner()
    }

    private fun stopRuntime() = Request("Threads.stopRuntime").now { }

    /** Repeats a blocking step until it is stopped. It begins after its predecessor has ended, so that steps keep their order. */
    private class Loop(name: String, private var predecessor: Thread?, step: () -> Unit) {
        @Volatile
        var stopped = false

        val thread = Daemon(name) {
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
