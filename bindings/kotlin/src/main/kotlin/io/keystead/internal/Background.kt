package io.keystead.internal

import io.keystead.ErrorKind
import io.keystead.KeysteadException
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive

/**
 * Runs [work], which the application started at [place] and whose result it may never look at. Logs its failure, unless the application has
 * cancelled or closed it.
 */
internal suspend fun loggingEnd(place: Place, work: suspend () -> Unit) {
    try {
        work()
    } catch (failure: Throwable) {
        currentCoroutineContext().ensureActive()
        val closed = failure is KeysteadException && failure.kind == ErrorKind.CLOSED
        if (!closed) Log.error("A failure has ended ${place.what}, which began at ${place.caller}.", failure)
        throw failure
    }
}
