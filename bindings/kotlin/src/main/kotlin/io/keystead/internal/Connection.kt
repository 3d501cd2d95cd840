package io.keystead.internal

import java.util.concurrent.CompletableFuture
import java.util.concurrent.atomic.AtomicBoolean

/** What a client shares with its views. It keeps the library's threads running until it is closed. */
internal class Connection {
    private val open = AtomicBoolean(true)
    private val closed = CompletableFuture<Unit>()

    val holders = Holders()

    /** Closes the native client that has this handle, once. The future completes when its sessions have ended. */
    fun close(client: Long): CompletableFuture<Unit> {
        if (open.getAndSet(false)) {
            Calls.startInOrder(Request("Client.close").long(client)) {
                Threads.clientClosed()
                closed.complete(Unit)
            }
        }
        return closed.thenApplyAsync({}, Workers)
    }

    /**
     * Returns the warning for an object that the application asks for now, and may fail to keep. [consequence] says what happens to it
     * then.
     */
    fun leak(what: String, consequence: String) = Leak(Place(what), consequence)

    inner class Leak(val place: Place, private val consequence: String) {
        /** Says nothing after the client was closed, because that has ended the object already. */
        fun warn() {
            if (!open.get()) return
            val advice = "Keep a reference to it for as long as it is needed, and then close it."
            Log.warn("The program did not keep ${place.what}, which it acquired at ${place.caller}. $consequence $advice", place)
        }
    }

    companion object {
        /** Runs [open], whose reply has a new native client. */
        inline fun open(open: () -> Reply): Pair<Connection, Reply> {
            Threads.clientOpened()
            val reply = runCatching(open).onFailure { Threads.clientClosed() }.getOrThrow()
            return Connection() to reply
        }
    }
}
