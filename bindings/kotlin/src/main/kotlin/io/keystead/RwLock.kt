package io.keystead

import io.keystead.internal.Request
import io.keystead.internal.reportWaitOf
import kotlinx.coroutines.Job
import kotlin.coroutines.coroutineContext
import kotlin.time.Duration

/**
 * A reader-writer lock by name. Use [Guard.hold] to run a function with it.
 *
 * It is not reentrant: a second read waits behind any queued writer, which waits for the first. Without a timeout, such a call inside
 * [Guard.hold] fails with [ErrorKind.FAILED_PRECONDITION].
 */
public class RwLock internal constructor(private val client: Client, public val name: String, private val owner: Owner) {
    /**
     * Waits for the lock and takes it for reading, which other readers may do at the same time.
     *
     * @param timeout how long to wait; zero tries once
     * @throws LockTimeoutException if a writer held it all the time
     */
    public suspend fun read(timeout: Duration = Duration.INFINITE): Guard = readAs(coroutineContext[Job], timeout)

    /** Takes the lock for reading if no writer holds it. */
    public suspend fun tryRead(): Guard? = tryReadAs(coroutineContext[Job])

    /**
     * Waits for the lock and takes it for writing.
     *
     * @param timeout how long to wait; zero tries once
     * @throws LockTimeoutException if it was not free in time
     */
    public suspend fun write(timeout: Duration = Duration.INFINITE): Guard = writeAs(coroutineContext[Job], timeout)

    /** Takes the lock for writing if it is free. */
    public suspend fun tryWrite(): Guard? = tryWriteAs(coroutineContext[Job])

    override fun toString(): String = "RwLock $name"

    internal suspend fun readAs(caller: Any?, timeout: Duration) = take(request("RwLock.read"), caller, timeout) { tryReadAs(caller) }

    internal suspend fun writeAs(caller: Any?, timeout: Duration) = take(request("RwLock.write"), caller, timeout) { tryWriteAs(caller) }

    internal suspend fun tryReadAs(caller: Any?) = request("RwLock.tryRead").guardIfFree(client, leak())?.takenBy(caller)

    internal suspend fun tryWriteAs(caller: Any?) = request("RwLock.tryWrite").guardIfFree(client, leak())?.takenBy(caller)

    private suspend fun take(waiting: Request, caller: Any?, timeout: Duration, ifFree: suspend () -> Guard?): Guard {
        val leak = leak()
        val own = if (timeout.isInfinite()) client.connection.holders.sharedGuardOf(client.prefix + name, caller) else null
        if (own != null) {
            ifFree()?.let { return it }
            own.reportWaitOf(caller, leak.place)
        }
        return waiting.limit(timeout).guard(client, leak).takenBy(caller)
    }

    private fun Guard.takenBy(caller: Any?) = also { client.connection.holders.addShared(client.prefix + name, it, caller) }

    private fun leak() = client.guardLeak("the lock \"$name\"")

    private fun request(method: String): Request = owner.write(client.request(method).text(name))
}
