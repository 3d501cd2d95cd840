package io.keystead.async

import io.keystead.Bytes
import java.time.Duration
import java.util.concurrent.CompletableFuture
import kotlin.time.toJavaDuration

/** A lease that ends by itself, unless [keepAlive] is called in time. A [Session] keeps its lease alive. */
public class Lease internal constructor(private val lease: io.keystead.Lease) {
    /** The lease's id. */
    public val id: Long get() = lease.id.id

    /** The TTL that the server granted. */
    public val ttl: Duration get() = lease.ttl.toJavaDuration()

    /** Renews the lease once, and returns its new TTL. */
    public fun keepAlive(): CompletableFuture<Duration> = future { lease.keepAlive().toJavaDuration() }

    /** Reads how long the lease lasts and, with [keys], which keys are attached to it. */
    @JvmOverloads
    public fun timeToLive(keys: Boolean = false): CompletableFuture<TimeToLive> = future { lease.timeToLive(keys).forJava() }

    // From here on, bindings/generate writes the code.

    /** Revokes the lease and deletes the keys that are attached to it. */
    public fun revoke(): CompletableFuture<Void?> = done { lease.revoke() }
}

/** How long a lease lasts. [remaining] is null if it has ended. */
public data class TimeToLive(val remaining: Duration?, val granted: Duration, val keys: List<Bytes>)

internal fun io.keystead.TimeToLive.forJava() = TimeToLive(remaining?.toJavaDuration(), granted.toJavaDuration(), keys)
