package io.keystead

import io.keystead.internal.Connection
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.done
import io.keystead.internal.now
import kotlin.time.Duration

/** A queue by name. Each item goes to one consumer at a time. */
public class Queue internal constructor(private val client: Client, public val name: String) {
    /** Adds an item to the end of the queue. */
    public suspend fun enqueue(item: Bytes): Unit = request("Queue.enqueue").bytes(item).done()

    /** Adds an item to the end of the queue. */
    public suspend fun enqueue(item: String): Unit = enqueue(Bytes(item))

    /**
     * Claims the first available item, and waits if there is none. This is at-least-once delivery: the item returns to the queue unless it
     * is [acknowledged][ClaimedItem.ack]. [session] and [ttl] are those of [Client.lock].
     *
     * @param timeout how long to wait; zero does not wait. After it the call fails with [ErrorKind.DEADLINE_EXCEEDED], or with
     * [ErrorKind.UNAVAILABLE] if the cluster did not respond.
     */
    public suspend fun claim(timeout: Duration = Duration.INFINITE, session: Session? = null, ttl: Duration? = null): ClaimedItem =
        claim(null, timeout, Owner(session, ttl))

    /** The same, with a maximum of deliveries for each item. */
    public suspend fun claim(
        attempts: Attempts,
        timeout: Duration = Duration.INFINITE,
        session: Session? = null,
        ttl: Duration? = null,
    ): ClaimedItem = claim(attempts, timeout, Owner(session, ttl))

    private suspend fun claim(attempts: Attempts?, timeout: Duration, owner: Owner): ClaimedItem {
        val leak = client.guardLeak("the claim on an item of the queue \"$name\"")
        val request = owner.write(request("Queue.claim")).optional(attempts) { long(it.max.toLong()) }
        return request.optional(attempts?.deadLetter) { text(it) }.limit(timeout).await { ClaimedItem(client, this, leak) }
    }

    /** Counts the items, including those that are claimed or wait for a retry. */
    public suspend fun length(): Long = request("Queue.length").await { long() }

    /**
     * Removes the first available item, and waits if there is none. The item is lost if this process dies before it has processed it: see
     * [claim]. A cancelled coroutine loses no item if the client stays open and reaches the cluster again.
     * [claim] has no such condition.
     *
     * @param timeout as in [claim]. Prefer it to `withTimeout`, which may discard the result of a block that has returned.
     */
    public suspend fun dequeue(timeout: Duration = Duration.INFINITE): Bytes = delivery(timeout).use { it.accept() }

    override fun toString(): String = "Queue $name"

    internal suspend fun delivery(timeout: Duration) = request("Queue.dequeue").limit(timeout).await { Delivery(this) }

    private fun request(method: String) = client.request(method).text(name)
}

/**
 * After [max] deliveries, an item moves to the queue named [deadLetter]. By default that is `queues/#dead/jobs` for `queues/jobs`.
 */
public data class Attempts @JvmOverloads constructor(val max: Int, val deadLetter: String? = null)

/** A dequeued item on its way to the application. Closing it before [accept] returns the item to its queue. */
internal class Delivery(reply: Reply) : AutoCloseable {
    private val handle = Handle(reply.handle, "item")
    val item = reply.bytes()

    fun accept() = Request("Queue.accept").long(handle.get()).now { item }

    override fun close() = handle.close()
}

/**
 * An item that this consumer has claimed. It stays in the queue, hidden from other consumers, until [ack]. It returns to its place if the
 * claim is lost, unlocked or closed before that.
 */
public class ClaimedItem internal constructor(client: Client, reply: Reply, leak: Connection.Leak) : Guard(client, reply, leak) {
    /** The item, as it was enqueued. */
    public val value: Bytes = request("Guard.item").now { bytes() }

    /** The id of the item, which is the same in every delivery. */
    public val id: String = request("Guard.itemId").now { text() }

    /** How often the item has been delivered, including this time and to consumers that crashed. */
    public val deliveries: Long = request("Guard.deliveries").now { long() }

    init {
        setDelivered(true)
    }

    /**
     * Acknowledges the item, which removes it from the queue and ends the claim, even if the coroutine is cancelled.
     *
     * @throws LockLostException if the claim had ended before, so that another consumer may process the item too
     */
    public suspend fun ack(): Unit = end(lastRequest("Guard.ack") ?: throw ended())

    /**
     * Ends the claim after a failed attempt. The item returns to its place after at least [delay], or moves to the dead-letter queue if this
     * was the last of its [Attempts]. Fails as [ack] does.
     */
    public suspend fun retry(delay: Duration = Duration.ZERO): Unit = end(lastRequest("Guard.retry")?.duration(delay) ?: throw ended())

    /** The claim of an item that does not reach the application is not an attempt. */
    internal fun setDelivered(isDelivered: Boolean) = request("Guard.setDelivered").flag(isDelivered).now {}

    private fun ended() = LockLostException("it was released or acknowledged before")
}
