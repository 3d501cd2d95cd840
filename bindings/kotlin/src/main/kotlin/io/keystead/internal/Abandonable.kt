package io.keystead.internal

import java.util.concurrent.CompletableFuture
import java.util.concurrent.TimeUnit
import java.util.concurrent.TimeoutException
import java.util.concurrent.atomic.AtomicInteger

/**
 * A future that knows whether any code still waits for it. A `get` that times out or is interrupted does not cancel a future, so its result
 * may arrive with no reader.
 */
internal abstract class Abandonable<T> : CompletableFuture<T>() {
    /** The threads that wait for the result or have read it, and the stages that depend on it. */
    private val readers = AtomicInteger()

    @Volatile
    private var gaveUp = false

    /** Whether a `get` gave up, and no code has waited for the result since. */
    val isAbandoned: Boolean get() = gaveUp && readers.get() == 0

    /** Runs on the thread whose `get` gave up. */
    protected abstract fun onGiveUp()

    override fun get(): T = read { super.get() }

    override fun get(timeout: Long, unit: TimeUnit): T = read { super.get(timeout, unit) }

    override fun join(): T = read { super.join() }

    override fun getNow(valueIfAbsent: T): T = if (isDone) join() else valueIfAbsent

    override fun <U> newIncompleteFuture(): CompletableFuture<U> = CompletableFuture<U>().also { readers.incrementAndGet() }

    /** Runs [action] when the future has ended in any way. It does not count as a reader. */
    fun <U> onEnd(action: (T?, Throwable?) -> U): CompletableFuture<U> = handle(action).also { readers.decrementAndGet() }

    private inline fun read(get: () -> T): T {
        readers.incrementAndGet()
        try {
            return get()
        } catch (failure: Exception) {
            if (failure is TimeoutException || failure is InterruptedException) {
                gaveUp = true
                readers.decrementAndGet()
                onGiveUp()
            }
            throw failure
        }
    }
}
