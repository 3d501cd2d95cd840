package io.keystead

import io.keystead.internal.Reply
import kotlin.time.Duration

/** A lease that ends by itself, unless [keepAlive] is called in time. A [Session] keeps its lease alive. */
public class Lease internal constructor(private val client: Client, reply: Reply) {
    /** The lease's id. */
    @get:JvmName("getId")
    public val id: LeaseId = reply.lease()

    /** The TTL that the server granted. */
    public val ttl: Duration = reply.duration()

    /** Renews the lease once, and returns its new TTL. */
    public suspend fun keepAlive(): Duration = client.keepAlive(id)

    /** Reads how long the lease lasts and, with [keys], which keys are attached to it. */
    public suspend fun timeToLive(keys: Boolean = false): TimeToLive = client.timeToLive(id, keys)

    /** Revokes the lease and deletes the keys that are attached to it. */
    public suspend fun revoke() {
        client.revoke(id)
    }
}

/** How long a lease lasts. [remaining] is null if it has ended. */
public data class TimeToLive(val remaining: Duration?, val granted: Duration, val keys: List<Bytes>) {
    internal companion object {
        fun read(reply: Reply) = TimeToLive(reply.optional { duration() }, reply.duration(), reply.list { bytes() })
    }
}
