package io.keystead.blocking

import io.keystead.Bytes
import io.keystead.Loss
import io.keystead.PutResult
import io.keystead.SessionState
import io.keystead.TxnResult
import io.keystead.async.Put
import io.keystead.async.Txn

/** A held lock, which any thread may use and close. Keep a reference to it: the lock of an unreachable guard is released. */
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

    /** Waits until the lock is lost or released, and returns why. */
    public fun lost(): Loss = reading { guard.lost() }

    /** Writes a key if the lock is still held, atomically. Otherwise throws [io.keystead.LockLostException]. */
    public fun put(key: String, value: String): PutResult = put(Put(key, value))

    /** Writes a key if the lock is still held, as the method above. */
    public fun put(put: Put): PutResult = blocking { put.run(guard) }

    /** Runs a transaction if the lock is still held, atomically. Otherwise throws [io.keystead.LockLostException]. */
    public fun txn(txn: Txn): TxnResult = blocking { guard.txn(txn::build) }

    /**
     * Releases the lock and waits for that, also on an interrupted thread. Throws [io.keystead.LockLostException] if it had been lost,
     * because a part of the work then ran without it. Closing it again does nothing.
     */
    override fun close(): Unit = releasing { guard.unlock() }
}
