// Holds a lock for a body that returns a stage. Cancelling a stage stops no work, so only its completion shows that the work has ended.
package io.keystead.async

import io.keystead.holding
import io.keystead.internal.Callbacks
import io.keystead.internal.Log
import io.keystead.internal.Place
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.Job
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.future.await
import kotlinx.coroutines.isActive
import kotlinx.coroutines.job
import kotlinx.coroutines.launch
import kotlinx.coroutines.withContext
import java.util.concurrent.CompletionStage

/**
 * Runs [body] and releases the lock when its stage has completed, even if the caller is cancelled.
 *
 * A loss cancels the stage, which hides the end of its work. So the lock is not released then: if an operator is taking it away, the work
 * has the whole grace period to stop.
 */
internal suspend fun <T> io.keystead.Guard.holdFor(body: () -> CompletionStage<T>): T = outlastingCancellation(place) {
    var mayStillWork = false
    holding(this, afterFailure = { if (mayStillWork) Callbacks.launch { closeWhenRemoved() } else unlock() }) {
        val stage = body()
        try {
            stage.await()
        } catch (cancelled: CancellationException) {
            mayStillWork = !isActive
            throw cancelled
        }
    }
}

/** Runs [block] to its end. Warns if the caller is cancelled meanwhile, because it may expect that to release what it took at [place]. */
internal suspend fun <T> outlastingCancellation(place: Place, block: suspend () -> T): T {
    val running = Job(currentCoroutineContext().job)
    running.invokeOnCompletion { cancellation ->
        if (cancellation != null) Log.warn("A future was cancelled or timed out, but keeps ${place.what} until its body completes.", place)
    }
    try {
        return withContext(NonCancellable) { block() }
    } finally {
        running.complete()
    }
}
