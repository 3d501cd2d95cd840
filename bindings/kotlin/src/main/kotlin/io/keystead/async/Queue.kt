package io.keystead.async

import io.keystead.Attempts
import io.keystead.Bytes
import java.time.Duration
import java.util.concurrent.CompletableFuture
import kotlin.time.toKotlinDuration

/** A queue by name. Each item goes to one consumer at a time. */
public class Queue internal constructor(private val queue: io.keystead.Queue) {
    /** The queue's name. */
    public val name: String get() = queue.name

    private val what get() = "an item of the queue \"$name\""

    /** Adds an item to the end of the queue. */
    public fun enqueue(item: Bytes): CompletableFuture<Void?> = done { queue.enqueue(item) }

    /** Adds an item to the end of the queue. */
    public fun enqueue(item: String): CompletableFuture<Void?> = enqueue(Bytes(item))

    /**
     * Claims the first available item, and waits if there is none. This is at-least-once delivery: the item returns to the queue unless it
     * is [acknowledged][ClaimedItem.ack].
     *
     * @param timeout how long to wait; zero does not wait. After it the future fails with [io.keystead.ErrorKind.DEADLINE_EXCEEDED], or
     * with [io.keystead.ErrorKind.UNAVAILABLE] if the cluster did not respond.
     */
    @JvmOverloads
    public fun claim(timeout: Duration? = null, owner: Owner = Owner.SHARED): CompletableFuture<ClaimedItem> =
        claiming { queue.claim(timeout.limit(), owner.session, owner.ttl) }

    /** The same, with a maximum of deliveries for each item. */
    public fun claim(timeout: Duration?, owner: Owner, attempts: Attempts): CompletableFuture<ClaimedItem> =
        claiming { queue.claim(attempts, timeout.limit(), owner.session, owner.ttl) }

    private fun claiming(claim: suspend () -> io.keystead.ClaimedItem): CompletableFuture<ClaimedItem> = delivering(what) { future ->
        val item = claim()
        if (!future.deliver(ClaimedItem(item))) item.use { it.setDelivered(false) }
    }

    /**
     * Removes the first available item, and waits if there is none. The item is lost if this process dies before it has processed it: see
     * [claim], also for [timeout]. Cancelling the future loses no item if the client stays open and reaches the cluster again.
     * [claim] has no such condition.
     */
    @JvmOverloads
    public fun dequeue(timeout: Duration? = null): CompletableFuture<Bytes> = delivering(what) { future ->
        queue.delivery(timeout.limit()).use { if (future.deliver(it.item)) it.accept() }
    }

    // From here on, bindings/generate writes the code.

    /** Counts the items, including those that are claimed or wait for a retry. */
    public fun length(): CompletableFuture<Long> = future { queue.length() }
}

/**
 * An item that this consumer has claimed. It stays in the queue, hidden from other consumers, until [ack]. It returns to its place if the
 * claim is lost, unlocked or closed before that.
 */
public class ClaimedItem internal constructor(private val item: io.keystead.ClaimedItem) : Guard(item) {
    /** The item, as it was enqueued. */
    public val value: Bytes get() = item.value

    /** The id of the item, which is the same in every delivery. */
    public val id: String get() = item.id

    /** How often the item has been delivered, including this time and to consumers that crashed. */
    public val deliveries: Long get() = item.deliveries

    /** Removes the item from the queue and ends the claim. Fails with [io.keystead.LockLostException] if the claim had ended before. */
    public fun ack(): CompletableFuture<Void?> = done { item.ack() }

    /**
     * Ends the claim after a failed attempt. The item returns to its place after at least [delay], or moves to the dead-letter queue if this
     * was the last of its [Attempts]. Fails as [ack] does.
     */
    @JvmOverloads
    public fun retry(delay: Duration = Duration.ZERO): CompletableFuture<Void?> = done { item.retry(delay.toKotlinDuration()) }
}
