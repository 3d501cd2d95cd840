// Runs a suspending call on the thread that waits for it.
package io.keystead.blocking

import io.keystead.ErrorKind
import io.keystead.KeysteadException
import io.keystead.Outcome
import io.keystead.internal.Workers
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.launch
import java.util.concurrent.LinkedBlockingQueue
import kotlin.coroutines.CoroutineContext

/** Runs [call]. An interrupt cancels it, and the thread stays interrupted. */
internal fun <T> blocking(ifCancelled: Outcome = Outcome.UNKNOWN, call: suspend () -> T): T {
    if (Thread.currentThread().isInterrupted) throw interrupted(Outcome.NOT_APPLIED)
    return ThisThread().run(call, interruptible = true, ifCancelled)
}

/** Like [blocking], for a call that changes nothing in the store. */
internal fun <T> reading(call: suspend () -> T): T = blocking(Outcome.NOT_APPLIED, call)

/** Runs a call that releases something, also on an interrupted thread. The client's deadline limits it. */
internal fun releasing(call: suspend () -> Unit) = ThisThread().run(call, interruptible = false)

private fun interrupted(outcome: Outcome) = KeysteadException(ErrorKind.INTERRUPTED, "the thread was interrupted", outcome, code = 1)

/**
 * Runs the steps of one call. `runBlocking` would return from an interrupt before the call has cleaned up, and would leave a thread-local
 * object behind that keeps the class loader.
 */
private class ThisThread : CoroutineDispatcher() {
    /** A call is one coroutine, so this has one step at most. */
    private val steps = LinkedBlockingQueue<Runnable>()

    override fun dispatch(context: CoroutineContext, block: Runnable) {
        steps.add(block)
    }

    fun <T> run(call: suspend () -> T, interruptible: Boolean, ifCancelled: Outcome = Outcome.UNKNOWN): T {
        var result: Result<T>? = null
        var wasInterrupted = false
        val job = CoroutineScope(this).launch(start = CoroutineStart.UNDISPATCHED) { result = runCatching { call() } }
        while (true) {
            result?.let { ended ->
                if (wasInterrupted) Thread.currentThread().interrupt()
                return ended.getOrElse { throw if (wasInterrupted && it is CancellationException) interrupted(ifCancelled) else it }
            }
            Workers.beforeBlocking()
            try {
                steps.take().run()
            } catch (_: InterruptedException) {
                wasInterrupted = true
                if (interruptible) job.cancel()
            }
        }
    }
}
