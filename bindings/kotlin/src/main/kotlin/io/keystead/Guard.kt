package io.keystead

import io.keystead.internal.Calls
import io.keystead.internal.Connection
import io.keystead.internal.Handle
import io.keystead.internal.Holders
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.cancelledOnLoss
import io.keystead.internal.now
import io.keystead.internal.released
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.delay
import kotlinx.coroutines.job
import kotlinx.coroutines.withContext
import java.lang.ref.Reference
import kotlin.time.Duration.Companion.seconds

/** A held lock. Keep a reference to it: the lock of an unreachable guard is released, with a warning in the log. */
public open class Guard internal constructor(private val client: Client, reply: Reply, leak: Connection.Leak) : AutoCloseable {
    private val handle = handleOfLock(reply.handle, leak)
    internal val place = leak.place

    /** Set for a [Lock] and an [RwLock]; see [Holders]. */
    internal var claim: Holders.Claim? = null

    /** The coroutine or the thread that runs a block, at whose end the lock is released. */
    @Volatile
    internal var block: Any? = null

    /** Set before the release begins, because [lost] returns then. */
    @Volatile
    internal var released = false
        private set

    /** A number that is higher for each later holder. Another system can refuse writes with a lower one. */
    public val fencingToken: Long = reply.long()

    /** The key that represents the lock. */
    public val key: Bytes = reply.bytes()

    /** The lease that [key] is attached to. */
    @get:JvmName("getLease")
    public val lease: LeaseId = reply.lease()

    /** Whether the lock is held, according to the local clock. */
    public val state: SessionState
        get() = if (released) SessionState.Lost(Loss.REVOKED) else request("Guard.state").now { SessionState.read(this) }

    /** Whether the lock is held, according to the local clock. */
    public val held: Boolean get() = state !is SessionState.Lost

    /**
     * Fails if the lock is no longer held, according to the local clock.
     *
     * @throws LockLostException
     */
    public fun check(): Unit = request("Guard.check").now { }

    /** Waits until the lock is lost or released, and returns why. The wait counts as a reference to this guard. */
    public suspend fun lost(): Loss = try {
        if (released) Loss.REVOKED else request("Guard.lost").limit(null).await { Loss.read(this) }
    } finally {
        Reference.reachabilityFence(this)
    }

    /**
     * Writes a key if the lock is still held, atomically. The other arguments are those of [Client.put].
     *
     * @throws LockLostException if it is not; nothing was written
     */
    public suspend fun put(
        key: Bytes,
        value: Bytes?,
        lease: LeaseId? = null,
        prevKv: Boolean = false,
        keepLease: Boolean = false,
    ): PutResult = Put(key, value, lease, prevKv, keepLease).write(request("Guard.put")).await { PutResult.read(this) }

    /** Writes a key if the lock is still held, as the function above. */
    public suspend fun put(key: String, value: String, lease: LeaseId? = null, prevKv: Boolean = false): PutResult =
        put(Bytes(key), Bytes(value), lease, prevKv)

    /**
     * Runs a transaction if the lock is still held, atomically. See [Client.txn].
     *
     * @throws LockLostException if it is not; neither branch ran
     */
    public suspend fun txn(build: Txn.() -> Unit): TxnResult =
        Txn().apply(build).write(request("Guard.txn")).await { TxnResult.read(this) }

    /**
     * Releases the lock, even if the coroutine is cancelled. Releasing it again does nothing.
     *
     * @throws LockLostException if it had been lost before
     */
    public suspend fun unlock() {
        end(lastRequest("Guard.release") ?: return)
    }

    internal suspend fun end(request: Request) {
        try {
            request.released()
        } finally {
            handle.close()
        }
    }

    /** Releases the lock in the background. */
    override fun close() {
        // Closing the handle would not be enough while a call uses the lock.
        lastRequest("Guard.release")?.let { Calls.start(it) {} }
        handle.close()
    }

    /** Closes a lost guard after the server has removed its key, so that closing it hands nothing over. */
    internal suspend fun closeWhenRemoved() = use { while (!released && mayHaveKey()) delay(1.seconds) }

    private suspend fun mayHaveKey() = try {
        client.get(key)?.createRevision?.number == fencingToken
    } catch (failure: KeysteadException) {
        failure.retryable
    }

    /** The request that ends the guard. Null if there has been one. */
    @Synchronized
    internal fun lastRequest(method: String): Request? = if (released) null else request(method).also { released = true }

    /**
     * Runs [body] and then releases the lock. If the lock is lost, [body] is cancelled.
     *
     * @throws LockLostException if the lock was lost before [body] ended
     */
    public suspend fun <T> hold(body: suspend CoroutineScope.(Guard) -> T): T = holding(this, body = body)

    internal fun request(method: String): Request {
        if (released) throw LockLostException("it was released")
        return Request(method).long(handle.get())
    }
}

/** Must not refer to the guard. A lock that was lost before needs no warning. */
private fun handleOfLock(number: Long, leak: Connection.Leak) = Handle(number, "lock") {
    if (Request("Guard.state").long(number).now { SessionState.read(this) } !is SessionState.Lost) leak.warn()
}

/** Runs a call that takes a lock. */
internal suspend fun Request.guard(client: Client, leak: Connection.Leak): Guard = await { Guard(client, this, leak) }

/** Runs a call that takes a lock if it is free. */
internal suspend fun Request.guardIfFree(client: Client, leak: Connection.Leak): Guard? = await { optional { Guard(client, this, leak) } }

/** The warning for a guard of [what] that the application does not keep. */
internal fun Client.guardLeak(what: String) = connection.leak(what, "It is released now, and the program continues without it.")

/** Runs [body] and then releases the lock. [afterFailure] takes the place of that release if the body fails or the lock is lost. */
internal suspend fun <G : Guard, T> holding(
    guard: G,
    afterFailure: suspend () -> Unit = { guard.unlock() },
    body: suspend CoroutineScope.(G) -> T,
): T {
    val result = try {
        val current = { (guard.state as? SessionState.Lost)?.cause.takeUnless { guard.released } }
        cancelledOnLoss("the lock", current, { guard.lost().takeUnless { guard.released } }) {
            guard.block = coroutineContext.job
            body(guard)
        }
    } catch (failure: Throwable) {
        // The body's failure says more than that of the release.
        withContext(NonCancellable) { runCatching { afterFailure() } }
        throw failure
    }
    withContext(NonCancellable) { guard.unlock() }
    return result
}
