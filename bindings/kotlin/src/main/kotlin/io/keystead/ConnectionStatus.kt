package io.keystead

import io.keystead.internal.Reply
import java.time.Instant

/** The state of a client's connection, and counts that only increase. */
public data class ConnectionStatus(
    /** False before the first connection, and while every endpoint is unreachable or has no quorum. */
    val connected: Boolean,
    /** Since when the client has been connected, or the cluster unavailable. */
    val since: Instant,
    /** Why the cluster is unavailable; null while connected. */
    val cause: String?,
    /** The endpoint of the latest connection; null before the first. */
    val endpoint: String?,
    /** The requests that have ended, without retries, watches and lease renewals. */
    val calls: Long,
    /** The calls that ended with an error. */
    val failures: Long,
    /** The connections that replaced a lost one. */
    val reconnections: Long,
    /** The sessions that ended although the application had not closed them. */
    val lostSessions: Long,
) {
    internal companion object {
        fun read(reply: Reply) = with(reply) {
            ConnectionStatus(
                flag(),
                Instant.ofEpochSecond(long()),
                optional {
                    text()
                },
                optional { text() },
                long(),
                long(),
                long(),
                long(),
            )
        }
    }
}
