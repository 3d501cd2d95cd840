package io.keystead

import io.keystead.internal.Log
import io.keystead.internal.Request
import io.keystead.internal.now
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.delay
import kotlinx.coroutines.ensureActive
import kotlin.time.Duration

/** The loop of [Election.keepLeading]. */
internal class Campaigns(
    private val client: Client,
    private val election: Election,
    private val owner: Owner,
    private val retryRefusals: Boolean,
) {
    suspend fun run(value: String, body: suspend CoroutineScope.(Leadership) -> Unit): Nothing {
        while (true) delay(attempt(value, body))
    }

    /** Campaigns and leads once. Returns the pause before the next attempt, or throws to give up. */
    private suspend fun attempt(value: String, body: suspend CoroutineScope.(Leadership) -> Unit): Duration {
        val leadership = try {
            election.campaign(value)
        } catch (failure: KeysteadException) {
            return campaignFailed(failure)
        }
        lead(leadership, body)
        return checkNotNull(pauseAfter(null)) { "a candidate never gives up after a term" }
    }

    private fun campaignFailed(failure: KeysteadException): Duration {
        checkOpen()
        // A closed session is reported like any other that has ended, because only the end of the client goes unlogged.
        val cause = if (failure.kind == ErrorKind.CLOSED && owner.hasClosedSession) sessionClosed() else failure
        val pause = pauseAfter(cause) ?: throw cause
        Log.warn("The campaign for \"${election.name}\" failed, and begins again: ${cause.message}")
        return pause
    }

    private fun sessionClosed() = KeysteadException(ErrorKind.LEASE_NOT_FOUND, "the session was closed", code = 5)

    /** The native client decides. Null means to give up. */
    private fun pauseAfter(failure: KeysteadException?): Duration? = Request("Election.pauseAfter")
        .flag(owner.hasOwnSession)
        .flag(retryRefusals)
        .optional(failure) { long(it.kind.number).flag(it.retryable) }
        .now { optional { duration() } }

    private suspend fun lead(leadership: Leadership, body: suspend CoroutineScope.(Leadership) -> Unit) {
        try {
            holding(leadership, body = body)
        } catch (failure: Throwable) {
            // Another term would not help a JVM that has run out of memory.
            if (failure is VirtualMachineError) throw failure
            currentCoroutineContext().ensureActive()
            checkOpen()
            if (failure is LockLostException) {
                Log.warn("The leader of \"${election.name}\" has stopped its work, and campaigns again: ${failure.message}")
            } else {
                Log.error("The work of the leader of \"${election.name}\" failed. It has resigned, and campaigns again.", failure)
            }
        }
    }

    /** Closing the client ends its sessions, which must not be reported as a loss. */
    private fun checkOpen() {
        if (client.closed) throw KeysteadException.closed("client")
    }
}
