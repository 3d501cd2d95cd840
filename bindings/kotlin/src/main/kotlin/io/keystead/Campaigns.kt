package io.keystead

import io.keystead.internal.Log
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.delay
import kotlinx.coroutines.ensureActive
import kotlin.time.Duration.Companion.seconds

/** The loop of [Election.keepLeading]. */
internal class Campaigns(private val client: Client, private val election: Election, private val owner: Owner) {
    suspend fun run(value: String, body: suspend CoroutineScope.(Leadership) -> Unit): Nothing {
        while (true) {
            campaign(value)?.let { lead(it, body) }
            delay(PAUSE)
        }
    }

    /** Null after a failure that may pass. */
    private suspend fun campaign(value: String): Leadership? = try {
        election.campaign(value)
    } catch (failure: KeysteadException) {
        checkOpen()
        val passes = if (failure.kind == ErrorKind.LEASE_NOT_FOUND) owner.replacesLostSession else failure.kind in PASSING
        if (!passes) throw failure
        Log.warn("The campaign for \"${election.name}\" failed, and begins again: ${failure.message}")
        null
    }

    private suspend fun lead(leadership: Leadership, body: suspend CoroutineScope.(Leadership) -> Unit) {
        try {
            holding(leadership, body = body)
        } catch (failure: Exception) {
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

    private companion object {
        /** Keeps a leader whose work ends at once from flooding the cluster and the log. */
        val PAUSE = 1.seconds

        /** Failures of a campaign that pass without a change to the application or its permissions. */
        val PASSING = setOf(
            ErrorKind.UNAVAILABLE,
            ErrorKind.DEADLINE_EXCEEDED,
            ErrorKind.CANCELLED,
            ErrorKind.NOT_LEADER,
            ErrorKind.NO_SPACE,
            ErrorKind.TOO_MANY_REQUESTS,
            ErrorKind.COMPACTED,
            ErrorKind.FUTURE_REVISION,
            ErrorKind.LOCK_LOST,
        )
    }
}
