package io.keystead

import io.keystead.internal.Reply
import io.keystead.internal.reportWaitOf
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Job
import kotlin.coroutines.coroutineContext
import kotlin.time.Duration

/**
 * A lock by name. It is not reentrant. Go's `concurrency.Mutex` uses the same locks.
 *
 * ```
 * client.lock("locks/report").withLock { guard ->
 *     guard.put("report", "written by the lock holder")
 * }
 * ```
 */
public class Lock internal constructor(private val client: Client, public val name: String, private val owner: Owner) {
    /**
     * Waits for the lock and takes it. A cancelled coroutine leaves the queue.
     *
     * @param timeout how long to wait; zero tries once
     * @throws LockTimeoutException if another client still held the lock after [timeout]
     * @throws KeysteadException of the kind [ErrorKind.UNAVAILABLE] if the cluster did not respond
     */
    public suspend fun lock(timeout: Duration = Duration.INFINITE): Guard = lockAs(coroutineContext[Job], timeout)

    /** Takes the lock if it is free. */
    public suspend fun tryLock(): Guard? = tryLockAs(coroutineContext[Job])

    /** Runs [body] with the lock, as [Guard.hold] does. */
    public suspend fun <T> withLock(timeout: Duration = Duration.INFINITE, body: suspend CoroutineScope.(Guard) -> T): T =
        lock(timeout).hold(body)

    override fun toString(): String = "Lock $name"

    internal suspend fun lockAs(caller: Any?, timeout: Duration): Guard {
        val leak = leak()
        val own = if (timeout.isInfinite()) holders.guardOf(client.prefix + name, caller) else null
        if (own != null) {
            // Only the server knows whether that guard's key was deleted.
            tryLockAs(caller)?.let { return it }
            own.reportWaitOf(caller, leak.place)
        }
        return request("Lock.lock").limit(timeout).guard(client, leak).also { holders.add(client.prefix + name, it, caller) }
    }

    internal suspend fun tryLockAs(caller: Any?): Guard? =
        request("Lock.tryLock").guardIfFree(client, leak())?.also { holders.add(client.prefix + name, it, caller) }

    private val holders get() = client.connection.holders

    private fun leak() = client.guardLeak("the lock \"$name\"")

    private fun request(method: String) = owner.write(client.request(method).text(name))
}

/**
 * A held lock, which may also be a semaphore, a reader-writer lock or an election. [waiters] are in the order in which they get it.
 */
public data class LockQueue(val name: String, val holders: List<LockClient>, val waiters: List<LockClient>) {
    internal companion object {
        fun read(reply: Reply) = LockQueue(reply.text(), reply.list { LockClient.read(this) }, reply.list { LockClient.read(this) })
    }
}

/**
 * A client that holds a lock or waits for it. Deleting its [key] takes the lock away.
 *
 * [process] is null for users of Go's packages and for candidates of an election.
 */
public data class LockClient(
    val process: ClientProcess?,
    val key: Bytes,
    @get:JvmName("getLease") val lease: LeaseId,
    val fencingToken: Long,
) {
    public companion object {
        /** The constructor, for Java. */
        @JvmStatic
        public fun of(process: ClientProcess?, key: Bytes, lease: Long, fencingToken: Long): LockClient =
            LockClient(process, key, LeaseId(lease), fencingToken)

        @JvmName("read")
        internal fun read(reply: Reply) = of(reply.optional { ClientProcess.read(this) }, reply.bytes(), reply.long(), reply.long())
    }
}
