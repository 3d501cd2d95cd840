package io.keystead

import io.keystead.internal.await
import io.keystead.internal.done
import kotlin.time.Duration

/** A queue by name. Each item goes to one consumer. */
public class Queue internal constructor(private val client: Client, public val name: String) {
    /** Adds an item to the end of the queue. */
    public suspend fun enqueue(item: Bytes): Unit = request("Queue.enqueue").bytes(item).done()

    /** Adds an item to the end of the queue. */
    public suspend fun enqueue(item: String): Unit = enqueue(Bytes(item))

    /**
     * Takes the first item, and waits for one if the queue is empty.
     *
     * A cancelled coroutine may lose the item that it is about to take; [timeout] loses none.
     *
     * @param timeout how long to wait; zero does not wait. After it the call fails with [ErrorKind.DEADLINE_EXCEEDED].
     */
    public suspend fun dequeue(timeout: Duration = Duration.INFINITE): Bytes = request("Queue.dequeue").limit(timeout).await { bytes() }

    override fun toString(): String = "Queue $name"

    private fun request(method: String) = client.request(method).text(name)
}
