package io.keystead

import io.keystead.internal.Request
import kotlinx.coroutines.CoroutineScope
import kotlin.time.Duration

/** A semaphore by name. */
public class Semaphore internal constructor(
    private val client: Client,
    public val name: String,
    public val permits: Int,
    private val owner: Owner,
) {
    /**
     * Waits for a permit and takes it.
     *
     * @param timeout how long to wait; zero tries once
     * @throws LockTimeoutException if no permit was free in time
     */
    public suspend fun acquire(timeout: Duration = Duration.INFINITE): Guard =
        request("Semaphore.acquire").limit(timeout).guard(client, leak())

    /** Takes a permit if one is free. */
    public suspend fun tryAcquire(): Guard? = request("Semaphore.tryAcquire").guardIfFree(client, leak())

    /** Runs [body] with a permit, as [Guard.hold] does. */
    public suspend fun <T> withPermit(timeout: Duration = Duration.INFINITE, body: suspend CoroutineScope.(Guard) -> T): T =
        acquire(timeout).hold(body)

    override fun toString(): String = "Semaphore $name"

    private fun leak() = client.guardLeak("a permit of \"$name\"")

    private fun request(method: String): Request = owner.write(client.request(method).text(name)).long(permits.toLong())
}
