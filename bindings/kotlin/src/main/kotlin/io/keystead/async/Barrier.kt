package io.keystead.async

import java.time.Duration
import java.util.concurrent.CompletableFuture

/** A barrier by name. It is open until a client holds it. */
public class Barrier internal constructor(private val barrier: io.keystead.Barrier) {
    /** The barrier's name. */
    public val name: String get() = barrier.name

    /**
     * Waits until the barrier is open.
     *
     * @param timeout how long to wait; zero only checks. After it the future fails with [io.keystead.ErrorKind.DEADLINE_EXCEEDED].
     */
    @JvmOverloads
    public fun await(timeout: Duration? = null): CompletableFuture<Void?> = done { barrier.wait(timeout.limit()) }

    // From here on, bindings/generate writes the code.

    /** Closes the barrier, so that others wait. True if it was open. */
    public fun hold(): CompletableFuture<Boolean> = future { barrier.hold() }

    /** Opens the barrier and lets all waiters continue. True if it was closed. */
    public fun release(): CompletableFuture<Boolean> = future { barrier.release() }
}
