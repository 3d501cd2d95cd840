package io.keystead.async

import io.keystead.Bytes
import io.keystead.Loss
import io.keystead.PutResult
import io.keystead.SessionState
import io.keystead.TxnResult
import java.util.concurrent.CompletableFuture
import java.util.concurrent.CompletionStage
import java.util.function.Function

/** A held lock. Keep a reference to it: the lock of an unreachable guard is released. */
public open class Guard internal constructor(private val guard: io.keystead.Guard) : AutoCloseable {
    /** A number that is higher for each later holder. Another system can refuse writes with a lower one. */
    public val fencingToken: Long get() = guard.fencingToken

    /** The key that represents the lock. */
    public val key: Bytes get() = guard.key

    /** The lease that [key] is attached to. */
    public val lease: Long get() = guard.lease.id

    /** Whether the lock is held, according to the local clock. */
    public val state: SessionState get() = guard.state

    /** Whether the lock is held, according to the local clock. */
    public val held: Boolean get() = guard.held

    /** Throws [io.keystead.LockLostException] if the lock is no longer held, according to the local clock. */
    public fun check(): Unit = guard.check()

    /** Writes a key if the lock is still held, atomically. Otherwise fails with [io.keystead.LockLostException]. */
    public fun put(key: String, value: String): CompletableFuture<PutResult> = put(Put(key, value))

    /** Writes a key if the lock is still held, as the method above. */
    public fun put(put: Put): CompletableFuture<PutResult> = future { put.run(guard) }

    /** Runs a transaction if the lock is still held, atomically. Otherwise fails with [io.keystead.LockLostException]. */
    public fun txn(txn: Txn): CompletableFuture<TxnResult> = future { guard.txn(txn::build) }

    /** Releases the lock. Fails with [io.keystead.LockLostException] if it had been lost. Releasing it again does nothing. */
    public fun unlock(): CompletableFuture<Void?> = done { guard.unlock() }

    /**
     * Runs [body] and releases the lock when its stage has completed, and no earlier: cancelling the returned future, or its timeout, does
     * not reach the stage.
     *
     * If the lock is lost, the stage is cancelled, which does not stop its work. That should check [held], and [close] the guard when it
     * has stopped. Until then, or until its grace period ends, a lock that an operator takes away is not handed over.
     */
    public fun <T> hold(body: Function<Guard, CompletionStage<T>>): CompletableFuture<T> = future { guard.holdFor { body.apply(this) } }

    /** Releases the lock in the background. */
    override fun close(): Unit = guard.close()

    // From here on, bindings/generate writes the code.

    /** Waits until the lock is lost or released, and returns why. The wait counts as a reference to this guard. */
    public fun lost(): CompletableFuture<Loss> = future { guard.lost() }
}
