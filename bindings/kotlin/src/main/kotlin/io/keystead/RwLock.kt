package io.keystead

import io.keystead.internal.Request
import kotlin.time.Duration

/** A reader-writer lock by name. Use [Guard.hold] to run a function with it. */
public class RwLock internal constructor(private val client: Client, public val name: String, private val owner: Owner) {
    /**
     * Waits for the lock and takes it for reading, which other readers may do at the same time.
     *
     * @param timeout how long to wait; zero tries once
     * @throws LockTimeoutException if a writer held it all the time
     */
    public suspend fun read(timeout: Duration = Duration.INFINITE): Guard =
        request("RwLock.read").limit(timeout).guard(client, leak())

    /** Takes the lock for reading if no writer holds it. */
    public suspend fun tryRead(): Guard? = request("RwLock.tryRead").guardIfFree(client, leak())

    /**
     * Waits for the lock and takes it for writing.
     *
     * @param timeout how long to wait; zero tries once
     * @throws LockTimeoutException if it was not free in time
     */
    public suspend fun write(timeout: Duration = Duration.INFINITE): Guard =
        request("RwLock.write").limit(timeout).guard(client, leak())

    /** Takes the lock for writing if it is free. */
    public suspend fun tryWrite(): Guard? = request("RwLock.tryWrite").guardIfFree(client, leak())

    override fun toString(): String = "RwLock $name"

    private fun leak() = client.guardLeak("the lock \"$name\"")

    private fun request(method: String): Request = owner.write(client.request(method).text(name))
}
