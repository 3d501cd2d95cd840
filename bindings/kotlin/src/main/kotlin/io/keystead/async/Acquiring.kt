package io.keystead.async

import io.keystead.internal.Log
import io.keystead.internal.Place
import java.util.concurrent.CompletableFuture
import java.util.concurrent.TimeUnit
import java.util.concurrent.TimeoutException
import java.util.concurrent.atomic.AtomicBoolean
import java.util.concurrent.atomic.AtomicInteger

/**
 * The future of a call that takes something for the application, such as a lock. A `get` that times out or is interrupted does not cancel a
 * future, and an application may well call it again. So the call continues, and this warns if its result arrives when no code waits for it.
 */
internal class Acquiring<T>(private val place: Place) : CompletableFuture<T>() {
    /** The threads that wait for the result or have read it, and the stages that depend on it. */
    private val readers = AtomicInteger()
    private val warned = AtomicBoolean()

    @Volatile
    private var gaveUp = false

    override fun get(): T = read { super.get() }

    override fun get(timeout: Long, unit: TimeUnit): T = read { super.get(timeout, unit) }

    override fun join(): T = read { super.join() }

    override fun <U> newIncompleteFuture(): CompletableFuture<U> = CompletableFuture<U>().also { readers.incrementAndGet() }

    /** Runs [action] when the future has ended in any way. It does not count as a reader. */
    fun onEnd(action: () -> Unit) {
        handle { _, _ -> action() }
        readers.decrementAndGet()
    }

    /** Completes the future. Closes the result if the future was cancelled while it arrived. */
    fun deliver(result: T) {
        if (complete(result)) warnIfAbandoned() else (result as? AutoCloseable)?.close()
    }

    private inline fun read(get: () -> T): T {
        readers.incrementAndGet()
        try {
            return get()
        } catch (failure: Exception) {
            if (failure is TimeoutException || failure is InterruptedException) {
                gaveUp = true
                readers.decrementAndGet()
                warnIfAbandoned()
            }
            throw failure
        }
    }

    private fun warnIfAbandoned() {
        val arrived = isDone && !isCompletedExceptionally && super.join() != null
        if (!gaveUp || readers.get() > 0 || !arrived || warned.getAndSet(true)) return
        Log.warn(
            "The client has taken ${place.what} after get() gave up waiting for it, and no code is using it. It was requested at " +
                "${place.caller}. A get() that times out does not end the call: cancel the future, or give the timeout to the call itself.",
            place,
        )
    }
}
