package io.keystead.async

import io.keystead.Bytes
import java.time.Duration
import java.util.concurrent.CompletableFuture

/** A queue by name. Each item goes to one consumer. */
public class Queue internal constructor(private val queue: io.keystead.Queue) {
    /** The queue's name. */
    public val name: String get() = queue.name

    /** Adds an item to the end of the queue. */
    public fun enqueue(item: Bytes): CompletableFuture<Void?> = done { queue.enqueue(item) }

    /** Adds an item to the end of the queue. */
    public fun enqueue(item: String): CompletableFuture<Void?> = enqueue(Bytes(item))

    /**
     * Takes the first item, and waits for one if the queue is empty. A cancelled future may lose the item that it is about to take; [timeout]
     * loses none.
     *
     * @param timeout how long to wait; zero does not wait. After it the future fails with [io.keystead.ErrorKind.DEADLINE_EXCEEDED].
     */
    @JvmOverloads
    public fun dequeue(timeout: Duration? = null): CompletableFuture<Bytes> =
        acquiring("an item of the queue \"$name\"") { queue.dequeue(timeout.limit()) }
}
