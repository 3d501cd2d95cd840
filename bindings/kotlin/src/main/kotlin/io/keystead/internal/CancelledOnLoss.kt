package io.keystead.internal

import io.keystead.LockLostException
import io.keystead.Loss
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Job
import kotlinx.coroutines.ThreadContextElement
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.job
import kotlinx.coroutines.launch
import kotlinx.coroutines.withContext
import kotlin.coroutines.CoroutineContext
import kotlin.math.abs

/**
 * Runs [body]. After a loss, cancels it, waits for its end and throws [LockLostException]. [current] returns the cause of a loss now,
 * and [lost] waits for one.
 */
internal suspend fun <T> cancelledOnLoss(
    what: String,
    current: () -> Loss?,
    lost: suspend () -> Loss?,
    body: suspend CoroutineScope.() -> T,
): T = coroutineScope {
    // Its failure cancels this scope at once.
    val holding = Job(coroutineContext.job)
    fun fail(loss: Loss?) {
        if (loss != null) holding.completeExceptionally(LockLostException("$what was lost: ${loss.name.lowercase()}"))
    }

    // Not on the caller's dispatcher, whose threads may all be blocked, even by the body.
    val watching = launch(LossSignals, CoroutineStart.UNDISPATCHED) { fail(lost()) }
    // Another thread may be releasing the guard, which then cannot report its state.
    val result = withContext(BeforeResuming { fail(runCatching(current).getOrNull()) }, body)
    holding.complete()
    watching.cancel()
    result
}

/** Runs [check] before a coroutine resumes: after a pause of the process, its timer may fire before the loss is reported. */
private class BeforeResuming(private val check: () -> Unit) : ThreadContextElement<Unit> {
    /** Each has its own, so that an inner block does not replace the check of an outer one. */
    override val key = object : CoroutineContext.Key<BeforeResuming> {}

    /** By the wall clock, which also advances while the machine is suspended. */
    @Volatile
    private var checkedMillis = System.currentTimeMillis()

    override fun updateThreadContext(context: CoroutineContext) {
        val now = System.currentTimeMillis()
        if (abs(now - checkedMillis) >= INTERVAL_MILLIS) {
            check()
            checkedMillis = now
        }
    }

    override fun restoreThreadContext(context: CoroutineContext, oldState: Unit) = Unit

    private companion object {
        /** Spares a busy coroutine the native call. It is below the safety margin of every lease. */
        const val INTERVAL_MILLIS = 50
    }
}
