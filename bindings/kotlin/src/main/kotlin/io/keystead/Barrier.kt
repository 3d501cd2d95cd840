package io.keystead

import io.keystead.internal.await
import io.keystead.internal.done
import kotlin.time.Duration

/** A barrier by name. It is open until a client holds it. */
public class Barrier internal constructor(private val client: Client, public val name: String) {
    /** Closes the barrier, so that others wait. True if it was open. */
    public suspend fun hold(): Boolean = request("Barrier.hold").await { flag() }

    /** Opens the barrier and lets all waiters continue. True if it was closed. */
    public suspend fun release(): Boolean = request("Barrier.release").await { flag() }

    /**
     * Waits until the barrier is released, even if it is held again at once.
     *
     * @param timeout how long to wait; zero only checks. After it the call fails with [ErrorKind.DEADLINE_EXCEEDED], or with
     * [ErrorKind.UNAVAILABLE] if the cluster did not respond.
     */
    public suspend fun wait(timeout: Duration = Duration.INFINITE): Unit = request("Barrier.wait").limit(timeout).done()

    override fun toString(): String = "Barrier $name"

    private fun request(method: String) = client.request(method).text(name)
}
