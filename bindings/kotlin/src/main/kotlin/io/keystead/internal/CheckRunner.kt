package io.keystead.internal

import io.keystead.KeysteadException
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeoutOrNull

/**
 * Runs the function of a health check whenever the native client says that a run is due, until the registration ends. The native client
 * keeps the time, so runs also fail while the function ignores its cancellation.
 */
internal class CheckRunner(open: Request, private val passes: suspend () -> Boolean) {
    private val handle: Handle = Handle(open.now { this.handle }, "check")

    val number: Long get() = handle.number

    // Undispatched, so that the handle is closed even if the job is cancelled at once.
    private val job = Callbacks.launch(start = CoroutineStart.UNDISPATCHED) { handle.use { respondToRuns() } }

    fun cancel() = job.cancel()

    private suspend fun respondToRuns() {
        while (true) {
            val timeout = try {
                Request("Check.next").long(number).await { optional { duration() } } ?: return
            } catch (_: KeysteadException) {
                // The last client was closed.
                return
            }
            withTimeoutOrNull(timeout) {
                val reason = failure()
                Request("Check.respond").long(number).optional(reason) { text(it) }.now { }
            }
        }
    }

    /** Calls the function. Returns the reason if it has failed, which may be a timeout or a cancellation of its own. */
    private suspend fun failure(): String? {
        val result = runCatching { passes() }
        currentCoroutineContext().ensureActive()
        return result.fold({ passed -> if (passed) null else "the check returned false" }, Throwable::toString)
    }
}
