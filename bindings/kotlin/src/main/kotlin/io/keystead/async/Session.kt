package io.keystead.async

import io.keystead.Bytes
import io.keystead.Loss
import io.keystead.PutResult
import io.keystead.SessionState
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.function.Consumer
import kotlin.time.toJavaDuration

/** A lease that the client keeps alive until the session or its client is closed. */
public class Session internal constructor(internal val session: io.keystead.Session) : AutoCloseable {
    /** The session's lease. */
    public val lease: Long get() = session.lease.id

    /** The TTL that the server granted. */
    public val ttl: Duration get() = session.ttl.toJavaDuration()

    /** Whether the session is valid. */
    public val state: SessionState get() = session.state.value

    /** How long the session stays valid if no further renewal succeeds. */
    public val remaining: Duration get() = session.remaining.toJavaDuration()

    /** Passes the state and its changes to [listener], until the session has ended or the future is cancelled. */
    public fun follow(listener: Consumer<SessionState>): CompletableFuture<Void?> =
        session.state.upTo { it is SessionState.Lost }.each(listener)

    /** Writes a key that is deleted when the session ends. */
    public fun put(key: String, value: String): CompletableFuture<PutResult> = put(Bytes(key), Bytes(value))

    /** Writes a key that is deleted when the session ends. */
    public fun put(key: Bytes, value: Bytes): CompletableFuture<PutResult> = future { session.put(key, value) }

    /** Closes the session like [shutdown], but in the background. Its keys are deleted, and the guards that use it are lost. */
    override fun close(): Unit = session.close()

    // From here on, bindings/generate writes the code.

    /** Waits until the session is lost or closed, and returns why. */
    public fun lost(): CompletableFuture<Loss> = future { session.lost() }

    /** Closes the session and deletes the keys that are attached to it. */
    public fun shutdown(): CompletableFuture<Void?> = done { session.shutdown() }
}
